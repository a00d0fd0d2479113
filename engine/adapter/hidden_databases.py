"""Scratch databases are attached so that no other session can see or hold them.

A catalog scan such as `duckdb_tables()` opens a transaction in every database that it lists, until its own transaction
ends. Meanwhile CHECKPOINT of that database may fail, and DETACH succeeds without writing or closing its file. A hidden
database is in no list, so only statements that know its random name use it.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import PurePath
from uuid import uuid4

from ..types import quote_string
from . import duck

STORAGE_VERSION = f"STORAGE_VERSION '{duck.STORAGE_VERSION}'"
"""With this option, every supported version of DuckDB can read a new file."""


def new_name() -> str:
    """Return a unique database name that needs no quotes."""
    return f"hidden_{uuid4().hex}"


def attach(connection: duck.Connection, name: str, path: PurePath | None = None, *options: str) -> None:
    """Attach a file, or without `path` an empty in-memory database. The caller detaches it. Raises errors.Error."""
    place = quote_string(str(path or ":memory:"))
    duck.execute(connection, f"ATTACH {place} AS {name} ({', '.join(['HIDDEN true', *options])})")


def detach(connection: duck.Connection, name: str) -> None:
    """Detach a database, if a canceled or failed `attach` got that far. Raises errors.Error."""
    duck.clean_up(connection, f"DETACH DATABASE IF EXISTS {name}")


@contextmanager
def attached(connection: duck.Connection, path: PurePath | None = None, *options: str) -> Iterator[str]:
    """Attach a database like `attach` for the duration of the block, and yield its name."""
    name = new_name()
    try:
        attach(connection, name, path, *options)
        yield name
    finally:
        detach(connection, name)


@contextmanager
def new_file(connection: duck.Connection, path: PurePath, *options: str) -> Iterator[str]:
    """Yield the name of a new database. Afterwards its file has all that the block committed, or this raises."""
    with attached(connection, path, *options) as name:
        yield name
        duck.execute(connection, f"CHECKPOINT {name}")  # Unlike DETACH, this fails if it cannot write.
