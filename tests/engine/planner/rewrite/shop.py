"""A small star schema is created in both a sharded database and plain DuckDB.

It has NULLs, and dimension keys that are missing or duplicated.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import duckdb

from duckraft.engine.database import Database
from duckraft.engine.gateway.shards.binding import attached_sql
from duckraft.engine.session import Session

_TABLES = {
    "sales": (
        "SHARD BY HASH (sale)",
        "SELECT range::INTEGER AS sale, nullif(range % 13, 12)::INTEGER AS item, (range // 200)::INTEGER AS day,"
        " nullif(range % 3, 2)::SMALLINT AS shop, nullif(range % 7, 3)::INTEGER AS pieces,"
        " (nullif(range % 11, 5) / 4)::DECIMAL(7, 2) AS paid, (range % 3 - 1) * 0.0::DOUBLE AS zero FROM range(4000)",
    ),
    "items": (
        "REFERENCE",
        "SELECT (range % 10)::BIGINT AS item_id, 'kind ' || nullif(range % 4, 3) AS kind, 'item ' || range AS name,"
        " (range % 5)::INTEGER AS size FROM range(12)",
    ),
    "makers": (
        "SHARD BY HASH (maker_id)",
        "SELECT (range % 10)::BIGINT AS maker_id, 'land ' || nullif(range % 4, 3) AS land FROM range(12)",
    ),
    "days": (
        "REFERENCE",
        "SELECT range::INTEGER AS day_id, (range // 7)::INTEGER AS week, 'day ' || range % 7 AS weekday"
        " FROM range(-50, 50)",
    ),
    "shops": ("REFERENCE", "SELECT range::INTEGER AS shop, 'shop ' || range AS name FROM range(2)"),
}


@dataclass(frozen=True)
class Shop:
    session: Session
    plain: duckdb.DuckDBPyConnection

    def assert_same(self, sql: str) -> None:
        """Assert that a query returns the same column names, types and rows as in plain DuckDB."""
        expected = self.plain.sql(sql)
        result = self.session.execute(sql)
        columns = [(column.name, column.type) for column in result.columns]
        assert columns == list(zip(expected.columns, map(str, expected.types), strict=True))
        rows, wanted = _rounded(result.fetchall()), _rounded(expected.fetchall())
        assert rows == wanted if sql.rstrip().endswith("-- sorted") else Counter(rows) == Counter(wanted)
        # Run the plan's SQL directly: a session falls back to the user's SQL if it fails, which would hide the bug.
        self.session.context.connections.gateway.execute(attached_sql(self.session.plan(sql))).fetchall()

    def reason(self, sql: str) -> str:
        """Check a query's result against plain DuckDB, and return the planner's reason for its plan."""
        self.assert_same(sql)
        return self.session.plan(sql).reason


@contextmanager
def shop() -> Iterator[Shop]:
    with (
        Database.open(shards=2, threads=1) as database,
        database.session() as session,
        duckdb.connect() as plain,
    ):
        for name, (layout, rows) in _TABLES.items():
            session.execute(f"CREATE TABLE {name} {layout} AS {rows}")
            plain.execute(f"CREATE TABLE {name} AS {rows}")
        yield Shop(session, plain)


def _rounded(rows: list[tuple]) -> list[tuple]:
    return [tuple(f"{value:.9f}" if isinstance(value, float) else value for value in row) for row in rows]
