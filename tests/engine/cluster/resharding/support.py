"""These helpers are shared by the resharding tests."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.cluster.resharding.sites import Sites
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.shards.definitions import estimated_rows
from duckraft.engine.gateway.shards.names import shard_table
from duckraft.engine.session import Session
from tests.support.waiting import until

RANGES = "RANGE (id) (VALUES LESS THAN (300), (600), MAXVALUE)"


def session_with_table(
    database: Database, clause: str = "SHARD BY HASH (id) SHARDS 2", name: str = "t"
) -> Session:
    """Create a table with 1,000 rows and the given sharding clause, and return the session that created it."""
    session = database.session()
    session.execute(f"CREATE TABLE {name} (id BIGINT PRIMARY KEY, v INTEGER, s VARCHAR) {clause}")
    session.execute(f"INSERT INTO {name} SELECT i, i % 10, 'x' || i FROM range(1000) r(i)")
    return session


def rows(session: Session, sql: str = "FROM t ORDER BY ALL") -> list:
    return session.execute(sql).fetchall()


def state(session: Session, task: int = 1) -> str:
    return rows(session, f"SELECT state FROM duckraft.tasks WHERE task = {task}")[0][0]


def expect_error(session: Session, sql: str) -> Error:
    with pytest.raises(Error) as raised:
        session.execute(sql)
    return raised.value


def check_row_placement(database: Database, name: str = "t") -> None:
    """Assert that each row of a table is on the shard, and in the replication group, that its shard key selects."""
    one = database.catalog.grouped.get(("main", name))
    if one is not None:
        for group in set(one.groups):
            there = database.gateway.groups.databases[group]
            check_row_placement(there, name)
            if one.table.shard_key:
                keys = (
                    there.session().execute(f"SELECT {', '.join(one.table.shard_key)} FROM {name}").fetchall()
                )
                assert {one.groups[one.table.strategy.shard_of(key)] for key in keys} <= {group}
        return
    table = database.catalog.table("main", name)
    with database.gateway.flushed_connection() as connection:
        for shard in range(table.strategy.shard_count if table.shard_key else 0):
            keys = duck.rows(
                connection, f"SELECT {', '.join(table.shard_key)} FROM {shard_table(table, shard)}"
            )
            assert {table.strategy.shard_of(key) for key in keys} <= {shard}


def shards_with_table(database: Database, name: str = "t") -> set[int]:
    """Return the numbers of the database shards that store a table of this name, whether or not it is in use."""
    with database.gateway.flushed_connection() as connection:
        return {file for file, _, known in estimated_rows(connection) if known == name}


@contextmanager
def paused_before(monkeypatch, request: str, nth: int = 1) -> Iterator[Callable[[], None]]:
    """Pause a resharding task just before the `nth` request of the given name, until the block ends.

    Yield a function that waits until the task has reached that point.
    """
    reached, resumed, count, ask = threading.Event(), threading.Event(), [0], Sites.ask

    def asking(sites, site, name, *arguments):
        if name == request and sites.task:
            count[0] += 1
            if count[0] == nth:
                reached.set()
                assert resumed.wait(60)
        return ask(sites, site, name, *arguments)

    monkeypatch.setattr(Sites, "ask", asking)
    try:
        yield lambda: until(reached.is_set)
    finally:
        resumed.set()
