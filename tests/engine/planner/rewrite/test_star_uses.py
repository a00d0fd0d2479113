"""A SELECT that needs the rows of its star themselves, or whose names are not certain, is left as it is."""

from __future__ import annotations

import pytest
from sqlglot import exp

from duckraft.engine.planner.analysis import analyse
from duckraft.engine.planner.rewrite.star import star_of
from duckraft.engine.planner.rewrite.star_uses import uses_of
from tests.engine.planner.rewrite.shop import shop

ITEMS = "FROM sales, items WHERE item = item_id"


@pytest.fixture(scope="module")
def star():
    with shop() as opened:
        yield opened


def uses(star, sql):
    star.plain.execute(sql)
    context = star.session.context
    analysis = analyse(sql, context.gateway.catalog)
    select = next(one for one in analysis.root.find_all(exp.Select) if one.args.get("joins"))
    return uses_of(analysis, select, star_of(analysis, select, context.gateway.statistics), context.binder)


def test_filter_columns_are_needed_after_the_join_and_argument_columns_are_not(star):
    found = uses(star, f"SELECT shop, sum(paid) FILTER (size > 1) AS s {ITEMS} GROUP BY 1 ORDER BY s")
    assert [(column.name, ref.name) for column, ref in found.columns] == [
        ("shop", "sales"),
        ("size", "items"),
    ]
    assert [aggregate.call.sql() for aggregate in found.aggregates] == ["SUM(paid)"]


@pytest.mark.parametrize(
    "sql",
    [
        f"SELECT kind {ITEMS}",
        f"SELECT kind {ITEMS} UNION ALL SELECT 'a'",
        f"SELECT kind {ITEMS} EXCEPT ALL SELECT 'a'",
        f"SELECT 'a' UNION SELECT 'b' EXCEPT ALL SELECT kind {ITEMS}",
        f"SELECT DISTINCT kind, count(*) OVER () {ITEMS}",
        f"SELECT DISTINCT ON (kind) kind, shop {ITEMS}",
        f"SELECT DISTINCT * {ITEMS}",
        f"SELECT DISTINCT items {ITEMS}",
        f"SELECT kind, count(DISTINCT pieces) {ITEMS} GROUP BY kind",
        f"SELECT kind, median(paid) {ITEMS} GROUP BY kind",
        f"SELECT kind, max(paid, 2) {ITEMS} GROUP BY kind",
        f"SELECT kind, sum(pieces * sale) {ITEMS} GROUP BY kind",
        f"SELECT kind, sum(sale::VARCHAR::INTEGER) {ITEMS} GROUP BY kind",
        f"SELECT kind, sum(paid) FILTER (size < pieces) {ITEMS} GROUP BY kind",
        f"SELECT kind, min(CASE WHEN size = 1 THEN paid ELSE 0 END) {ITEMS} GROUP BY kind",
        f"SELECT kind, sum(CASE WHEN size = 1 THEN paid ELSE 1 END) {ITEMS} GROUP BY kind",
        f"SELECT kind, (SELECT shop) {ITEMS} GROUP BY kind, shop",
        f"SELECT kind, sum(paid) AS shop {ITEMS} GROUP BY kind, shop HAVING shop > 0",
    ],
)
def test_non_decomposable_queries_are_declined(star, sql):
    assert uses(star, sql) is None
