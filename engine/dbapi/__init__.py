"""DB-API 2.0 (PEP 249) for an embedded or remote database: `duckraft.connect()`.

    import duckraft
    with duckraft.connect("data") as connection:
        cursor = connection.cursor()
        cursor.execute("SELECT * FROM flights WHERE tailnum = ?", ["N14228"])
        print(cursor.fetchall())

Parameters are `?` or `$1` with a sequence, or `$name` with a mapping. A connection is one session, so its cursors share
a transaction. Autocommit is on by default, as in DuckDB's client, so a script that inserts and exits loses nothing.
`begin()`, the BEGIN statement or `autocommit = False` (the default in PEP 249) start transactions, and `commit()` and
`rollback()` end them.

Threads may share the module but should not share connections; `duplicate()` opens another connection to the same
database. Calls on a shared connection are serialized. Connections also offer the extensions of DuckDB's client, such as
lazy relations (`relations/`, `members.py`).

The connection, never the session, looks up the DataFrames that a statement names (`variables.py`) and registers them as
temporary views or tables (`frame_registry.py`). Plans, logs, replicas and privileges therefore need no support for
them.

Start with `connection.py`.
It may import `database.py` and the layers below.
"""

from __future__ import annotations

from ..errors import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    Warning,  # noqa: A004  (the name is fixed by DB-API 2.0)
)
from .connection import Connection
from .connection_factory import connect
from .cursor import Cursor
from .runner import Message
from .sessions import AnyDatabase, AnySession
from .type_objects import (
    BINARY,
    DATETIME,
    NUMBER,
    ROWID,
    STRING,
    Binary,
    Date,
    DateFromTicks,
    Time,
    TimeFromTicks,
    Timestamp,
    TimestampFromTicks,
)

__all__ = [
    "BINARY",
    "DATETIME",
    "NUMBER",
    "ROWID",
    "STRING",
    "AnyDatabase",
    "AnySession",
    "Binary",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "Message",
    "NotSupportedError",
    "OperationalError",
    "ProgrammingError",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "Warning",
    "apilevel",
    "connect",
    "paramstyle",
    "threadsafety",
]

apilevel = "2.0"
threadsafety = 1
paramstyle = "qmark"
