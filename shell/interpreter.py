r"""The interpreter is the core of the shell: it executes statements and commands in order, whatever their source.

`-c`, `-f`, standard input, `\i` and the prompt all go through it and behave alike. Each error is reported once, when it
occurs, with its source location, and the first error determines `exit_code`. `script.py` splits the text, `output.py`
prints, and `commands/` implements the commands.
"""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.errors import DataError, Error, QueryCanceledError, as_error
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import split_script
from duckraft.engine.types import Column, Row

from . import exit_codes, reconnection
from .exceptions import CommandError, Quit, StopScript
from .messages import describe_os_error
from .output import Output
from .reconnection import SessionObjects
from .runtime import run_cancellable
from .script import CommandLine, Item, Statement, parse
from .settings import Settings
from .source import Source
from .variables import Expanded, expand

if TYPE_CHECKING:
    from duckraft.engine.api import Database, Session
    from duckraft.proxy.client import RemoteDatabase, RemoteSession

SYNTAX_ERROR = "42601"
_TIMEOUT_SQLSTATES = ("57014", "55P03")
"""These SQLSTATEs report a canceled statement and a lock wait that timed out."""

_COPIES_STREAM = re.compile(r"\s*COPY\b(?:[^']|'[^']*')*?\b(?:FROM\s+STDIN|TO\s+STDOUT)\b", re.IGNORECASE)

MAX_NESTING = 16
"""Scripts may be nested this deep, so a script that includes itself fails without overflowing the stack."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A `Failure` is a reported error, with the SQL that was sent and its source location."""

    error: Error
    statement: str
    place: str


class Interpreter:
    """An `Interpreter` runs shell input in one session, with its settings and output streams.

    `place` is the database's directory or server URL, or None for an in-memory database. `changes` counts the
    statements that may have changed the schema. `last_error` is the latest statement error, and `next_input` prefills
    the next prompt.
    """

    def __init__(
        self,
        database: Database | RemoteDatabase,
        settings: Settings,
        output: Output,
        place: Path | str | None,
        commands: Callable[[Interpreter, str], None],
    ) -> None:
        self._commands = commands
        """This runs a backslash command, each of which in turn uses the interpreter."""
        self.database = database
        self.settings = settings
        self.session = self._new_session()
        self.output = output
        self.place = place
        self.exit_code = exit_codes.SUCCESS
        self.changes = 0
        self.last_error: Failure | None = None
        self.source = Source()
        self.next_input = ""
        self._session_objects = SessionObjects()
        self._last: Statement | None = None
        self._sent: tuple[Statement, Expanded] | None = None
        """This is the source statement that is running or ran last, with its expansion."""
        self._nesting = 0
        self._cancelled = threading.Event()

    def close(self) -> None:
        """Close the output file and the session."""
        try:
            self.output.close()
        finally:
            self.session.close()

    def _new_session(self) -> Session | RemoteSession:
        """Open a session restricted by the `safe` and `read_only` settings. Raises Error."""
        from duckraft.engine.api import Database

        if self.settings.safe and isinstance(self.database, Database):
            from duckraft.engine.api import Client

            # The engine treats this client as a user without file privileges.
            session: Session | RemoteSession = self.database.session(Client(protocol="shell"))
        else:
            session = self.database.session()
        if self.settings.read_only:
            session.execute("SET default_transaction_read_only = on").close()
        return session

    def connect(self, database: Database | RemoteDatabase, place: Path | str | None) -> None:
        """Switch to a new session on `database`, which the shell then owns and closes.

        If this raises Error, the previous session stays in use.
        """
        previous, self.database = self.database, database
        try:
            session = self._new_session()
        except BaseException:
            self.database = previous
            if database is not previous:
                database.close()
            raise
        self.session.close()
        self.session, self.place = session, place
        self._session_objects = SessionObjects()
        self.changes += 1
        if database is not previous:
            previous.close()

    def run_text(self, text: str, name: str = "", folder: Path | None = None) -> None:
        """Run all statements and commands in `text`. See `Source` for the other arguments. Raises StopScript, Quit."""
        self.run_items(parse(text), name, folder)

    def run_items(self, items: Iterable[Item], name: str = "", folder: Path | None = None) -> None:
        """Run parsed SQL statements and shell commands in order, as one script.

        Raises Quit, and StopScript after an error if `stop_on_error` is set.
        """
        outer, source = self.source, Source(name, folder)
        self.source = source
        is_typed = self.output.interactive and not name
        try:
            for item in items:
                self._run_item(item)
            if source.unfinished is not None and not is_typed:
                self._run_item(Statement("", *source.unfinished.end))
            if source.branches:
                self.output.problem("\\if without \\endif", source.name)
                self._record_failure(exit_codes.USAGE)
        finally:
            self.source = outer
            if source.unfinished is not None and is_typed:
                # The user ran a command in the middle of typing a statement.
                self.next_input = f"{source.unfinished.text} "

    def run_file(self, path: Path) -> None:
        """Run a script. Raises StopScript, Quit, and CommandError if it cannot be read."""
        from duckraft.engine.data_api import read_script

        if self._nesting >= MAX_NESTING:
            raise CommandError(f"{path}: scripts are nested more than {MAX_NESTING} levels deep")
        try:
            text = read_script(path)
        except DataError as error:
            raise CommandError(f"{error.message}. {error.hint}") from None
        self._nesting += 1
        try:
            self.run_text(text, str(path), path.absolute().parent)
        finally:
            self._nesting -= 1

    def take_query_buffer(self) -> str:
        r"""Return the SQL for a command such as `\g`: the unfinished statement, or else the last one.

        Its variables are substituted, and the unfinished statement is cleared. Raises CommandError if there is none.
        """
        statement = self.source.unfinished or self._last
        if statement is None:
            raise CommandError("query buffer is empty")
        self.source.unfinished = None
        return self._expanded(statement).text

    def _run_item(self, item: Item) -> None:
        """Run one statement or shell command, and report any error.

        An unterminated statement is buffered instead, and one in an inactive conditional branch is skipped.
        """
        source = self.source
        if isinstance(item, Statement):
            if source.skips:
                return
            if source.unfinished is not None:
                item = source.unfinished.continued(item)
            source.unfinished = None if item.finished else item
            if not item.finished:
                return
        self._sent = None
        place = source.place(item.line, item.column)
        try:
            if isinstance(item, Statement):
                self._run_statements(item)
            else:
                self._run_command(item)
        except Error as error:
            self._report_error(error, place)
            self._record_failure(self._exit_code_of(error))
        except BrokenPipeError:
            raise
        except (CommandError, OSError) as error:
            self.output.problem(describe_os_error(error), place)
            self._record_failure(exit_codes.USAGE)
        except Quit, StopScript:
            raise
        except Exception as error:
            self._report_error(as_error(error), place)
            self._record_failure(exit_codes.SQL_ERROR)

    def _run_statements(self, statement: Statement) -> None:
        """Substitute shell variables in a statement, and run and print each statement of the resulting text."""
        expanded = self._expanded(statement)
        if _COPIES_STREAM.match(expanded.text):
            self._copy_stream(expanded.text)
            return
        if not expanded.replaced:
            self.execute(expanded.text, self._echoed(expanded.text))
            return
        for part in split_script(expanded.text).all_statements():
            # Leading spaces keep error positions correct.
            self.execute(" " * part.start + part.text, self._echoed(part.text))

    def _copy_stream(self, sql: str) -> None:
        r"""Run a COPY of standard input or output as `\copy`, since DuckDB would truncate a redirected file."""
        self._sent = None
        self._echo(self._echoed(sql))
        self._commands(self, f"\\copy {sql.lstrip()[len('COPY') :]}")

    def _run_command(self, line: CommandLine) -> None:
        """Echo and run one shell command, and print the session's notices."""
        if not self.source.skips:
            self._echo(self._echoed(line.text))
        self._commands(self, line.text)
        self.print_notices()

    def _expanded(self, statement: Statement) -> Expanded:
        """Expand a statement's variables, and record it as the statement that later errors refer to."""
        expanded = expand(statement.text, self.settings.variables)
        self._last, self._sent = statement, (statement, expanded)
        return expanded

    def _report_error(self, error: Error, place: str) -> None:
        """Print an error with its source location. `place` is the location of the whole statement or command."""
        text = ""
        if self._sent is not None:
            statement, expanded = self._sent
            text = expanded.text
            place = self.source.place(*statement.place(expanded.origin(error.position or 1)))
            if error.sqlstate == SYNTAX_ERROR and expanded.missing and error.hint is None:
                error.hint = f"These variables are not set: {', '.join(expanded.missing)}."
        self.last_error = Failure(error, text, place)
        self._set_status_variables(error)
        self.output.error(error, text, place)

    def _set_status_variables(self, error: Error | None) -> None:
        """Store a statement's outcome in script variables such as ERROR and SQLSTATE."""
        variables = self.settings.variables
        variables["ERROR"] = "false" if error is None else "true"
        variables["SQLSTATE"] = "00000" if error is None else error.sqlstate
        if error is not None:
            variables["LAST_ERROR_SQLSTATE"], variables["LAST_ERROR_MESSAGE"] = error.sqlstate, error.message

    def _exit_code_of(self, error: Error) -> int:
        """Return an error's exit code: server unreachable, timeout or SQL error. This may first reconnect."""
        if self._is_unreachable(error):
            return exit_codes.NO_DATABASE
        if error.sqlstate in _TIMEOUT_SQLSTATES and "timeout" in error.message:
            return exit_codes.TIMEOUT
        return exit_codes.SQL_ERROR

    def print_notices(self) -> None:
        """Print the session's pending notices."""
        for notice in self.session.take_notices():
            self.output.warn(notice)

    def query(self, sql: str) -> list[Row]:
        """Run an internal query of the shell and return its rows. Raises Error."""
        with closing(self.session.execute(sql)) as result:
            return result.fetchall()

    def read(self, sql: str, rows_max: int) -> tuple[Sequence[Column], list[Row]]:
        """Run SQL with progress display and Ctrl-C, and return its columns and up to `rows_max` rows unprinted.

        Raises the same errors as `execute`.
        """
        found: list[tuple[Sequence[Column], list[Row]]] = []

        def work() -> None:
            with closing(self.session.execute(sql)) as result:
                found.append((result.columns, result.fetchmany(rows_max) if result.columns else []))

        self._run_with_progress(work)
        self._set_status_variables(None)
        return found[0]

    def renew_connection(self) -> bool:
        """Reconnect if the server has closed the idle connection. Return whether a transaction was lost.

        Raises Error if no server answers.
        """
        if not self.session.notice_loss():
            return False
        was_in_transaction = self.session.in_transaction
        self.output.notice("The connection was lost.")
        self._reconnect(reconnection.RECONNECT_TIMEOUT_S)
        return was_in_transaction

    def _is_unreachable(self, error: Error) -> bool:
        """Return whether the server is unreachable after `error`.

        An interactive shell first tries to reconnect, unless `error` was itself a failed connection attempt.
        """
        if not self.session.closed:
            return False
        if self.output.interactive and error.sqlstate != "08001":
            try:
                self._reconnect(reconnection.RECONNECT_TIMEOUT_S)
            except Error as error:
                self.output.notice(f"{error.message}. The shell will try to reconnect at the next statement.")
        return self.session.closed

    def _reconnect(self, timeout_s: float = 0.0) -> None:
        """Open a new session, and report the state that was lost with the old one. Raises Error."""
        lost = self.session
        self.session = reconnection.reconnect(self._new_session, timeout_s, self.output.notice)
        message = f"Reconnected. {self._session_objects.lose(lost.transaction_state)}"
        self.output.notice(message.rstrip())

    def _record_failure(self, exit_code: int) -> None:
        """Record the exit code if this is the first failure. Raises StopScript if `stop_on_error` is set."""
        if self.exit_code == exit_codes.SUCCESS:
            self.exit_code = exit_code
        if self.settings.stop_on_error:
            raise StopScript

    def execute(self, sql: str, echo: str = "") -> None:
        """Print `echo`, run one statement and print its result.

        Raises Error or OSError, or KeyboardInterrupt if the statement is canceled.
        """
        self._cancelled.clear()
        start = time.perf_counter()

        def work() -> None:
            # Echo here, so that a user who sees the statement can already interrupt it.
            self._echo(echo)
            self._execute_and_print(sql)
            self.print_notices()
            self._set_status_variables(None)

        try:
            self._run_with_progress(work)
        finally:
            if self.settings.timing:
                self.output.notice(f"Time: {(time.perf_counter() - start) * 1000:,.3f} ms")

    def _run_with_progress(self, work: Callable[[], None]) -> None:
        """Call `work`, which runs a statement, letting Ctrl-C cancel it and showing its progress if it is slow."""
        if not self.output.shows_progress or self.session.closed:
            run_cancellable(work, self._cancel)
            return
        from .live_view import LiveView

        view = LiveView(self.session, self.database.session)
        self.output.before_text = view.hide
        has_succeeded = False
        try:
            run_cancellable(work, self._cancel, view.tick)
            has_succeeded = True
        finally:
            message = view.end(has_succeeded=has_succeeded)
            if message:
                self.output.notice(message)

    def _echo(self, text: str) -> None:
        """Print `text` as a notice, unless it is empty."""
        if text:
            self.output.notice(text)

    def _execute_and_print(self, sql: str) -> None:
        """Run a statement, reconnecting first if needed, and print its plan, rows or command tag."""
        if self.session.closed:
            self._reconnect()
        result = self.session.execute(sql, arrow=self.output.wants_arrow())
        try:
            if result.plan is not None and self.output.plan(result.plan):
                pass
            elif result.columns:
                self.output.result(result, self._check_cancelled)
            else:
                self.changes += 1
                self._session_objects.note(sql)
                if result.tag and not self.settings.quiet:
                    self.output.notice(result.tag)
        finally:
            result.close()

    def _check_cancelled(self) -> None:
        """Raise QueryCanceledError if the running statement has been canceled."""
        if self._cancelled.is_set():
            raise QueryCanceledError("the statement was canceled")

    def _cancel(self) -> None:
        """Cancel the session's running statement, and stop the printing of its rows."""
        self._cancelled.set()
        self.session.cancel()

    def _echoed(self, text: str) -> str:
        """Return `text` if the `echo` setting is on, or else ""."""
        return text if self.settings.echo else ""
