"""Names with misleading scopes resolve as in DuckDB under any rewrite or pushdown."""

from __future__ import annotations

import pytest

from duckraft.engine.planner.rewrite import star_parts
from tests.engine.planner.rewrite.shop import shop

ITEMS = "FROM sales, items WHERE item = item_id"
NEGATED = "SELECT -item AS item FROM sales GROUP BY sales.item"


@pytest.fixture(scope="module")
def star():
    with shop() as opened:
        yield opened


QUERIES = {
    "an aggregate behind a parenthesis": (
        f"(SELECT kind, sum(paid) {ITEMS} GROUP BY kind) ORDER BY count(*), kind LIMIT 1"
    ),
    "the same without a join": (
        "(SELECT shop, sum(paid) FROM sales WHERE shop = 0 OR sale < 9 GROUP BY shop) ORDER BY count(*)"
        " DESC, shop DESC LIMIT 1"
    ),
    "a column behind a parenthesis": f"(({NEGATED}) ORDER BY item + 0 LIMIT 1) UNION ALL ({NEGATED})",
    "a method of a column": f"SELECT DISTINCT kind, pieces + 10 AS pieces, pieces.abs() AS x {ITEMS}",
    "a method of a group": "SELECT shop + 10 AS shop, shop.abs() AS x, count(*) FROM sales GROUP BY sales.shop",
    "a method of a row": (
        "SELECT name FROM items WHERE EXISTS (SELECT * FROM sales s WHERE s.to_json() LIKE '%' || 'pa' ||"
        " 'id%' AND item = item_id)"
    ),
    "the row of a join": "SELECT count(*) FROM (sales CROSS JOIN (SELECT 1)) j WHERE j::VARCHAR LIKE '%paid%'",
    "the name of an expression": f"SELECT kind, alias(pieces), sum(paid) {ITEMS} GROUP BY ROLLUP (kind, pieces)",
}


@pytest.mark.parametrize("sql", QUERIES.values(), ids=QUERIES)
def test_the_answer_is_the_same(star, sql, monkeypatch):
    monkeypatch.setattr(star_parts, "MIN_ROWS", 100)
    star.assert_same(sql)


def test_a_column_named_after_its_subquery_disables_rewrites(star):
    totals = "SELECT (SELECT count(*) FROM sales), (SELECT max(day) FROM sales)"
    assert "one pass" not in star.session.plan(f"SELECT to_json(t) FROM ({totals}) t").reason
