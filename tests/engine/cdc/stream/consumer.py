"""What the tests of subscriptions share: a database with an archive, and its changes in few words."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import duckraft
from duckraft.engine.dbapi.connection import Connection


@contextmanager
def archived(folder: Path, *statements: str) -> Iterator[Connection]:
    """A connection to a new database, whose archive begins behind some statements."""
    with duckraft.connect(folder / "data", shards=2, threads=2) as connection:
        run(connection, *statements)
        connection.execute(f"SET GLOBAL archive = '{folder / 'archive'}'")
        yield connection


def run(connection: Connection, *statements: str) -> None:
    """One after the other."""
    for sql in statements:
        connection.execute(sql)


def now(connection: Connection, *captured: str) -> str:
    """The position behind all that is committed. captured: tables whose rows are logged from there on."""
    tables = f" OF {', '.join(captured)}" if captured else ""
    return connection.execute(f"SUBSCRIBE POSITION{tables}").fetchall()[0][0]


def told(connection: Connection, after: str, *tables: str) -> list[list[tuple]]:
    """The transactions since a position that have changes: of each its kind and its old and new values."""
    with connection.subscribe(*tables, after=after, until_now=True) as subscription:
        return [changes for one in subscription if (changes := [brief(change) for change in one])]


def brief(change) -> tuple:
    """Such as `("update", (1, "a"), (1, "b"))`."""
    return (change.kind, *(tuple(row.values()) for row in (change.old, change.new) if row is not None))


def copies(connection: Connection) -> list[Path]:
    """Those that subscriptions have made of the database."""
    return list(connection.database.gateway.scratch.path.glob("subscription-*"))
