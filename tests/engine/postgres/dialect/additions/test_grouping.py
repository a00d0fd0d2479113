"""A query that groups by a table's primary key may name its other columns."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.postgres.dialect.additions import translated
from tests.engine.postgres.pg_catalog.support import Asking

_BOTH = "FROM customers c LEFT JOIN orders o ON o.customer_id = c.id"


@pytest.mark.parametrize(
    ("sql", "row"),
    [
        (f"SELECT c.name, count(o.id) {_BOTH} GROUP BY c.id ORDER BY c.name DESC", ("c9", 100)),
        (
            f'SELECT "c"."id", upper(name), max(total) {_BOTH} GROUP BY 1 HAVING name = \'c0\'',
            (0, "C0", 1485),
        ),
        (f"SELECT o.total, c.name {_BOTH} GROUP BY c.id, o.id, customer_id ORDER BY 1 DESC", (1498.5, "c9")),
        ("SELECT name FROM (SELECT * FROM public.customers GROUP BY id) ORDER BY 1", ("c0",)),
        (
            "SELECT min(name) OVER () FROM customers GROUP BY customers.id UNION SELECT 'z' ORDER BY 1",
            ("c0",),
        ),
    ],
)
def test_grouping_by_the_primary_key_allows_other_columns(
    ask: Asking, sql: str, row: tuple[object, ...]
) -> None:
    assert ask(sql)[0] == row


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT total FROM orders GROUP BY id",
        f"SELECT o.total {_BOTH} GROUP BY c.id",
        "SELECT name FROM customers GROUP BY id % 2",
        "SELECT name FROM customers GROUP BY ROLLUP (id)",
        "SELECT total FROM big_orders GROUP BY id",
        "SELECT name FROM customers AS c(name, id) GROUP BY id",
        "WITH customers AS (SELECT 1 AS id, 2 AS name) SELECT name FROM customers GROUP BY id",
        "WITH a AS (SELECT 1), customers(id, name) AS (SELECT 1, 2) SELECT name FROM customers GROUP BY id",
    ],
)
def test_grouping_by_a_non_key_does_not_allow_other_columns(ask: Asking, sql: str) -> None:
    with pytest.raises(Error, match="must appear in the GROUP BY"):
        ask(sql)


def test_the_key_of_a_shadowed_table_is_not_used(ask: Asking) -> None:
    ask("CREATE TEMP TABLE customers AS SELECT 1 AS id, 2 AS name")
    with pytest.raises(Error, match="must appear in the GROUP BY"):
        ask("SELECT name FROM customers GROUP BY id")


def test_a_fully_grouped_query_is_unchanged(ask: Asking) -> None:
    sql = f"SELECT c.id, max(c.name) AS name, count(*) {_BOTH} WHERE c.balance = 0 GROUP BY c.id"
    assert translated(ask.session.context, sql) is sql
