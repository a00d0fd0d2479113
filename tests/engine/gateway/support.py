"""These helpers run statements and inspect shards for the gateway tests."""

from __future__ import annotations

from collections import Counter
from itertools import count
from typing import Any

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.gateway.shards.names import shard_table
from duckraft.engine.session import Session
from duckraft.engine.types import Parameters, Row
from duckraft.engine.wal.log import SegmentedLog
from tests.engine.legacy_tables import legacy_tables
from tests.support.configurations.groups import with_groups

_DECISIONS = "group_decisions"
"""A replication group records the outcomes of two-phase commits in this table."""


def rows(session: Session, sql: str, parameters: Parameters = None) -> list[Row]:
    """Execute a statement and return all its rows."""
    return session.execute(sql, parameters).fetchall()


def error_of(session: Session, sql: str, parameters: Parameters = None) -> Error:
    """Execute a statement that must fail, and return its error."""
    try:
        session.execute(sql, parameters).fetchall()
    except Error as error:
        return error
    raise AssertionError(f"no error from {sql}")


def contents(database: Database) -> dict[tuple[str, int], list[Row]]:
    """Return the sorted rows by (table name, shard), read without the planner.

    Shard numbers continue across replication groups.
    """
    found: dict[tuple[str, int], list[Row]] = {}
    counts: Counter[str] = Counter()
    for one in with_groups(database):
        with one.gateway.flushed_connection() as connection:
            for table in one.catalog.ready_tables():
                if table.name == _DECISIONS:
                    continue
                for shard in range(table.strategy.shard_count):
                    rows = duck.rows(connection, f"FROM {shard_table(table, shard)} ORDER BY ALL")
                    found[table.name, counts[table.name]] = rows
                    counts[table.name] += 1
    return found


def tables_on_shards(database: Database) -> set[str]:
    """Return the names of the user tables that exist on any shard."""
    names: set[str] = set()
    for one in with_groups(database):
        with one.gateway.flushed_connection() as connection:
            found = duck.rows(
                connection,
                "SELECT DISTINCT table_name FROM duckdb_tables()"
                " WHERE starts_with(database_name, 'duckraft_') AND schema_name <> 'duckraft'",
            )
        names.update(name for (name,) in found)
    return names - {_DECISIONS}


def fail_once(patch: pytest.MonkeyPatch, method: str) -> None:
    """Make the WAL's next `append` or `sync`, as `method` selects, fail with a disk full error."""
    original = getattr(SegmentedLog, method)
    calls = count()

    def failing(*arguments: Any, **named: Any) -> Any:
        if next(calls) == 0:
            raise OperationalError("disk full", sqlstate="53100")
        return original(*arguments, **named)

    patch.setattr(SegmentedLog, method, failing)


def keys_of_three_shards(database: Database) -> list[int]:
    """Return the smallest key on each of the three shards of table `t`."""
    table = database.gateway.find_table(("t",))
    assert table is not None
    with database.gateway.flushed_connection() as connection:
        return [
            duck.rows(connection, f"SELECT min(k) FROM {shard_table(table, shard)}")[0][0]
            for shard in range(3)
        ]


def create_legacy_table(session: Session, sql: str) -> None:
    """Run a CREATE TABLE as releases before catalog format 10 did: DuckDB enforces its foreign keys per shard.

    The tables that it references must be legacy tables too.
    """
    with legacy_tables(), pytest.MonkeyPatch.context() as patch:
        patch.setattr("duckraft.engine.ddl.tables.strip_foreign_keys", lambda create: (create, []))
        session.execute(sql)
