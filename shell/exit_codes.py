"""The program's exit codes are an interface on which scripts rely."""

SUCCESS = 0
USAGE = 1
"""An option is invalid, a file cannot be read or written, or a shell command was misused."""
NO_DATABASE = 2
"""The database cannot be opened or reached."""
SQL_ERROR = 3
TIMEOUT = 4
"""A statement exceeded `statement_timeout`, or a lock wait exceeded `lock_timeout`."""
BUG = 70
"""An internal error occurred outside a statement. This is EX_SOFTWARE of sysexits.h."""
INTERRUPTED = 130
"""The user pressed Ctrl-C. By shell convention this is 128 + SIGINT."""
BROKEN_PIPE = 141
"""The reader of the output went away. This is 128 + SIGPIPE, as for any Unix filter."""
