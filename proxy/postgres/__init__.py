"""The server speaks version 3 of PostgreSQL's wire protocol, as used by psql, drivers and tools.

`reader.py` decodes messages and `writer.py` encodes replies; neither uses a socket. `states.py` defines which message
is valid in which state, and `backend.py` executes the messages. `statements/` implements the PostgreSQL statements that
the engine lacks, and `values/` the value formats.
"""
