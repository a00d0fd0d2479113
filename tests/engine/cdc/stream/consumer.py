"""These helpers give the change stream tests a database with an archive, and a compact form of its changes."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import duckraft
from duckraft.engine.dbapi.connection import Connection


@contextmanager
def archived(folder: Path, *statements: str) -> Iterator[Connection]:
    """Yield a connection to a new database that has run these statements and then started archiving."""
    with duckraft.connect(folder / "data", shards=2, threads=2) as connection:
        run(connection, *statements)
        connection.execute(f"SET GLOBAL archive = '{folder / 'archive'}'")
        yield connection


def run(connection: Connection, *statements: str) -> None:
    """Run statements in order."""
    for sql in statements:
        connection.execute(sql)


def current_position(connection: Connection, *captured: str) -> str:
    """Return the stream position after all commits so far, and start logging the rows of the `captured` tables."""
    tables = f" OF {', '.join(captured)}" if captured else ""
    return connection.execute(f"SUBSCRIBE POSITION{tables}").fetchall()[0][0]


def changes_since(connection: Connection, after: str, *tables: str) -> list[list[tuple]]:
    """Return the non-empty transactions after a position, each as a list of its changes' kinds and rows."""
    with connection.subscribe(*tables, after=after, until_now=True) as subscription:
        return [changes for one in subscription if (changes := [change_tuple(change) for change in one])]


def change_tuple(change) -> tuple:
    """Return a change as a tuple of its kind and rows, such as `("update", (1, "a"), (1, "b"))`."""
    return (change.kind, *(tuple(row.values()) for row in (change.old, change.new) if row is not None))


def copies(connection: Connection) -> list[Path]:
    """Return the paths of the scratch copies that subscriptions have made of the database."""
    return list(connection.database.gateway.scratch.path.glob("subscription-*"))
