"""A query is compared with its rewritten form in plain DuckDB, on tables with NULLs and duplicates."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from typing import Any

from duckraft.engine.adapter import duck
from duckraft.engine.catalog.model import Catalog
from duckraft.engine.catalog.objects import Table, TableState
from duckraft.engine.gateway.binder import GatewayBinder
from duckraft.engine.planner.analysis import DIALECT, analyse
from duckraft.engine.planner.estimates import Estimates
from duckraft.engine.planner.rewrite.rules import Rewritten, rewrite
from duckraft.engine.sharding import HashStrategy, KeyColumn
from duckraft.engine.types import Column

TABLES: dict[str, dict[str, str]] = {
    # Keys are of different types and scales; `name` and `price` are columns of two tables.
    "people": {"id": "INTEGER", "name": "VARCHAR", "city": "VARCHAR", "price": "DECIMAL(10,2)"},
    "sales": {
        "sale": "BIGINT",
        "person": "BIGINT",
        "price": "DECIMAL(10,2)",
        "cut": "DECIMAL(4,2)",
        "weight": "DOUBLE",
        "pieces": "INTEGER",
        "note": "VARCHAR",
    },
    "lines": {"line": "INTEGER", "sale": "BIGINT", "name": "VARCHAR", "amount": "DOUBLE", "big": "HUGEINT"},
    "cities": {"city": "VARCHAR", "mayor": "INTEGER"},
    "odd": {"city": "VARCHAR", "people": "STRUCT(id INTEGER)"},
}
SEEDS = range(5)

_MAX_ROWS = 14
_SHARD_KEYS = {"people": "city", "sales": "note", "lines": "name", "cities": "city", "odd": "city"}


class RewriteOracle:
    """This pairs tables in plain DuckDB with a catalog that shards them on columns that no query joins on."""

    def __init__(self, connection: duck.Connection) -> None:
        self.connection = connection
        self.binder = GatewayBinder(
            lambda: connection,
            lambda: nullcontext(connection),
            lambda table: False,
            lambda sql: False,
            lambda: None,
            has_more=lambda: True,
            estimates=Estimates(),
        )
        self.catalog = Catalog("bench", 1, 2)
        for name, columns in TABLES.items():
            self.catalog = self.catalog.with_table(_table(name, columns, _SHARD_KEYS[name]))
        for seed in SEEDS:
            self._fill(seed)

    def use(self, seed: int) -> None:
        """Switch to the schema with the data generated from a seed."""
        self.connection.execute(f"USE seed_{seed}")

    def _fill(self, seed: int) -> None:
        """Create a seed's tables with NULLs, duplicates, and few distinct values so that joins match.

        Seed 0 gives empty tables.
        """
        values = random.Random(seed)
        self.connection.execute(f"CREATE SCHEMA seed_{seed}")
        self.use(seed)
        for name, columns in TABLES.items():
            listed = ", ".join(f"{column} {kind}" for column, kind in columns.items())
            self.connection.execute(f"CREATE TABLE {name} ({listed})")
            rows: list[str] = []
            for _ in range(values.randint(0, _MAX_ROWS) if seed else 0):
                row = ", ".join(_literal(kind, values) for kind in columns.values())
                rows += [f"({row})"] * values.choice((1, 1, 2))
            if rows:
                self.connection.execute(f"INSERT INTO {name} VALUES {', '.join(rows)}")

    def rewritten(self, sql: str, *, moves: bool = False) -> Rewritten | None:
        """Return a statement after the rewrite rules, or None if none applies.

        Assert that the statement is valid, and that its original syntax tree is not modified.
        """
        assert self.binder.describe(sql) is not None, f"not a statement: {sql}"
        analysis = analyse(sql, self.catalog)
        assert analysis is not None
        before = analysis.root.sql(dialect=DIALECT)
        found = rewrite(analysis, self.catalog, self.binder, moves=moves)
        assert analysis.root.sql(dialect=DIALECT) == before
        return found

    def text(self, sql: str) -> str:
        """Assert that a rewrite rule applies to a statement, and return the rewritten SQL."""
        found = self.rewritten(sql)
        assert found is not None, f"not rewritten: {sql}"
        return found.analysis.text

    def answer(self, sql: str) -> tuple[list[tuple[str, str]], Counter[tuple[Any, ...]]]:
        """Run a query, and return its columns as (name, type) pairs and the multiset of its rows."""
        self.connection.execute(sql)
        columns = [(str(item[0]), str(item[1])) for item in self.connection.description or ()]
        return columns, Counter(map(_hashable, self.connection.fetchall()))

    def assert_same(self, sql: str, other: str) -> int:
        """Assert that two queries give the same columns and rows for every seed, and return the total row count."""
        rows = 0
        for seed in SEEDS:
            self.use(seed)
            expected = self.answer(sql)
            rows += expected[1].total()
            assert self.answer(other) == expected, f"seed {seed}\n{sql}\n{other}"
        return rows


@contextmanager
def bench() -> Iterator[RewriteOracle]:
    """Yield a `RewriteOracle` on a new DuckDB instance, and close the instance afterwards."""
    connection = duck.open_instance(threads=1)
    try:
        yield RewriteOracle(connection)
    finally:
        connection.close()


def _table(name: str, columns: dict[str, str], key: str) -> Table:
    return Table(
        "main",
        name,
        tuple(Column(column, kind) for column, kind in columns.items()),
        (),
        HashStrategy((KeyColumn(key, columns[key]),), 2),
        (0, 1),
        TableState.READY,
        1,
    )


def _literal(kind: str, values: random.Random) -> str:
    if values.random() < 0.2:
        return "NULL"
    number = values.randint(0, 3)
    if kind == "VARCHAR":
        return f"'{'abcd'[number]}'"
    if kind.startswith("STRUCT"):
        return f"{{'id': {number}}}"
    return f"{number}.25" if kind.startswith("DECIMAL") else str(number)


def _hashable(row: tuple[Any, ...]) -> tuple[Any, ...]:
    return tuple(str(value) if isinstance(value, dict) else value for value in row)
