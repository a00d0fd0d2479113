"""`connect` opens a connection, and the `duckraft` module functions use a default one."""

from __future__ import annotations

import os
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..database import Database
from ..errors import Error, OperationalError
from ..types import quote_identifier
from .connection import Connection
from .exceptions import InvalidInputException, with_duckdb_class
from .relations.literals import literal
from .sessions import AnyDatabase
from .shared_databases import IN_MEMORY, DatabaseHandle

DEFAULT = ":default:"
_OPEN_OPTIONS = {
    "threads": "threads",
    "worker_threads": "threads",
    "memory_limit": "memory_limit",
    "max_memory": "memory_limit",
}
"""These `config` keys apply to the whole database when it is opened. Each maps to an argument of `connect`."""

_lock = threading.Lock()
_default: Connection | None = None


def connect(
    path: str | Path | None = None,
    read_only: bool = False,
    config: Mapping[str, Any] | None = None,
    *,
    database: str | Path | None = None,
    shards: int | None = None,
    threads: int | None = None,
    memory_limit: str | None = None,
    autocommit: bool = True,
) -> Connection:
    """Open or create the database in a directory. Without a path, or with `:memory:`, open one in memory.

    Within a process, connections to the same directory or `:memory:name` share a database. `:default:` returns the
    default connection.

    `database` is DuckDB's name for `path`. `read_only` makes transactions read-only, and `config` holds settings.
    `shards` is the default shard count of new tables. `threads` and `memory_limit` configure DuckDB, for example 2 and
    '4GB'. See `Connection` for `autocommit`. Raises OperationalError subclasses that name the file and a remedy.
    """
    if path is not None and database is not None:
        raise InvalidInputException("cannot specify both path and database")
    location = path if database is None else database
    options: dict[str, Any] = {"shards": shards, "threads": threads, "memory_limit": memory_limit}
    if location == DEFAULT:
        if read_only or config or not autocommit or any(options.values()):
            raise InvalidInputException("the default connection takes no options")
        return default_connection()
    settings = {name.lower(): value for name, value in (config or {}).items()}
    for name in _OPEN_OPTIONS.keys() & settings.keys():
        value = settings.pop(name)
        options[_OPEN_OPTIONS[name]] = (
            int(value) if _OPEN_OPTIONS[name] == "threads" and str(value).isdigit() else value
        )
    try:
        opened = _open_database(location, options, must_be_there=_is_read_only(read_only, settings))
    except Error as error:
        raise with_duckdb_class(error) from error.__cause__
    return connection_to(opened, read_only, settings, autocommit=autocommit)


def connection_to(
    database: AnyDatabase, read_only: bool, config: Mapping[str, Any] | None, *, autocommit: bool
) -> Connection:
    """Return a DB-API connection to an open database, with its settings applied. Closing it closes both."""
    try:
        settings = {name.lower(): value for name, value in (config or {}).items()}
        if _is_read_only(read_only, settings):
            settings["default_transaction_read_only"] = "on"
        settings.pop("access_mode", None)
        as_sql = {quote_identifier(name): literal(value) for name, value in settings.items()}
        connection = Connection(database, autocommit=autocommit)
    except BaseException:
        database.close()
        raise
    connection._apply_settings(as_sql)
    return connection


def _is_read_only(read_only: bool, settings: Mapping[str, Any]) -> bool:
    """Return whether the argument or the `access_mode` setting asks for read-only. Reject an invalid mode."""
    mode = str(settings.get("access_mode", "automatic")).lower()
    if mode not in ("automatic", "read_only", "read_write"):
        raise InvalidInputException(f"access_mode must be automatic, read_only or read_write, not {mode}")
    return read_only or mode == "read_only"


def _open_database(
    location: str | Path | None, options: Mapping[str, Any], *, must_be_there: bool
) -> AnyDatabase:
    """Open a private in-memory database, or return a shared handle to a directory or `:memory:name`.

    With `must_be_there`, a missing or empty directory raises OperationalError.
    """
    if location is None or str(location) == IN_MEMORY:
        return Database.open(None, **options)
    if must_be_there and not str(location).startswith(IN_MEMORY) and not any(Path(location).glob("*")):
        raise OperationalError(
            f"cannot open {location} read-only: the database does not exist",
            sqlstate="58P01",
            hint="Omit read_only to create a new database.",
        )
    return DatabaseHandle(location, options)


def default_connection() -> Connection:
    """Return the connection that the module functions use, opening one in memory if none is set and open."""
    global _default
    with _lock:
        if _default is None or _default._closed:
            _default = connect()
        return _default


def set_default_connection(connection: Connection) -> None:
    """Make the module functions use `connection`."""
    global _default
    if not isinstance(connection, Connection):
        raise InvalidInputException(f"expected a connection, got {type(connection).__name__}")
    with _lock:
        _default = connection


def _reset_after_fork() -> None:
    """Reset the default connection in a forked child, which needs its own."""
    global _lock, _default
    _lock, _default = threading.Lock(), None


os.register_at_fork(after_in_child=_reset_after_fork)
