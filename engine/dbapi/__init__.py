"""DB-API 2.0 (PEP 249) over a database, in this process or on a server: `duckraft.connect()`.

    import duckraft
    with duckraft.connect("data") as connection:
        cursor = connection.cursor()
        cursor.execute("SELECT * FROM flights WHERE tailnum = ?", ["N14228"])
        print(cursor.fetchall())

Parameters are `?` or `$1` with a sequence, `$name` with a mapping. A connection is one session, which its cursors
share: what one of them does in a transaction the others see. At first each statement commits by itself, as with
DuckDB's client, so that a script which inserts and ends loses nothing. `begin()`, the statement BEGIN or
`autocommit = False`, which PEP 249 has at first, make transactions; `commit()` and `rollback()` end them.
Threads may share the module, not connections: `duplicate()` gives another one to the same database. Where they share
one all the same, each call waits for the one before.
Connections also have what DuckDB's client has beyond PEP 249, such as lazy relations (`further.py`, `members.py`).
"""

from __future__ import annotations

from ..dbapi_types import (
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
from .connecting import connect
from .connection import Connection
from .cursor import Cursor
from .runner import Message
from .sessions import AnyDatabase, AnySession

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
