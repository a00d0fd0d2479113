"""`SHOW x` becomes a query on a system table."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.show import parse_system_table_show
from duckraft.engine.parser.statement import Statement
from duckraft.engine.types import fold_sql
from tests.engine.row_security.support import run

OF_ORDERS = f"({fold_sql('table_schema')}, {fold_sql('table_name')}) = "


@pytest.mark.parametrize(
    ("sql", "relation", "rest"),
    [
        ("SHOW SHARDS WHERE rows > 0", "memory.duckraft.shards", " WHERE rows > 0"),
        ("SHOW SHARDS", "memory.duckraft.shards", ""),
        (
            "SHOW SHARDS FROM Orders LIMIT 1",
            f"(FROM memory.duckraft.shards WHERE {OF_ORDERS}('main', 'orders')) AS shards",
            " LIMIT 1",
        ),
        (
            'show shards from sales."it\'s"',
            f"(FROM memory.duckraft.shards WHERE {OF_ORDERS}('sales', 'it''s')) AS shards",
            "",
        ),
    ],
)
def test_trailing_clauses_follow_the_relation(sql: str, relation: str, rest: str) -> None:
    shown = parse_system_table_show(Statement(sql))
    assert (shown.relation, sql[shown.rest_start :]) == (relation, rest)


@pytest.mark.sql
def test_show_tables_includes_views_and_temporary_objects(session) -> None:
    run(session, "CREATE TABLE t (i INTEGER)", "CREATE VIEW v AS FROM t")
    run(session, "CREATE TEMP VIEW w AS FROM t", "CREATE TEMP TABLE u (i INTEGER)")
    shown = [(*row[:2], row[-1]) for row in session.execute("SHOW TABLES").fetchall()]
    assert shown == [("main", "t", 0), ("main", "v", None), ("temp", "u", None), ("temp", "w", None)]
