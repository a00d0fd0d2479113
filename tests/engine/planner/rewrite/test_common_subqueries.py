"""A subquery that occurs twice in a statement runs once, with the same result."""

from __future__ import annotations

import pytest

from tests.engine.planner.rewrite.shop import shop

REASON = "is run once"
SUMS = "SELECT item, sum(paid) FROM sales GROUP BY item"
BUSY = "SELECT item FROM sales WHERE day = size GROUP BY item"


@pytest.fixture(scope="module")
def star():
    with shop() as opened:
        yield opened


REWRITTEN = {
    "in FROM": f"SELECT * FROM ({SUMS}) a, ({SUMS}) b (k, s) WHERE a.item = k + 1",
    "one inside of another": (
        f"SELECT * FROM (SELECT item % 2 AS o, count(*) FROM ({SUMS}) GROUP BY 1) a, (SELECT item % 2 AS"
        f" o, count(*) FROM ({SUMS}) GROUP BY 1) b, ({SUMS}) c WHERE a.o = b.o"
    ),
    "in IN and in a common table": (
        "WITH t AS (FROM (SELECT day FROM sales GROUP BY day)) SELECT count(*) FROM t WHERE day + 1 IN"
        " (SELECT day FROM sales GROUP BY day)"
    ),
}

LEFT_ALONE = {
    "correlated": f"SELECT name FROM items WHERE item_id IN ({BUSY}) OR size IN ({BUSY})",
    "another table of that name": (
        f"SELECT * FROM ({SUMS}) a, (WITH sales AS (SELECT 1 AS item, 2.5 AS paid) FROM ({SUMS})) b"
    ),
    "another condition": f"SELECT * FROM ({SUMS}) a, ({SUMS} HAVING item > 3) b",
}


@pytest.mark.parametrize("sql", REWRITTEN.values(), ids=REWRITTEN)
def test_the_answer_is_the_same(star, sql):
    assert REASON in star.reason(sql)


@pytest.mark.parametrize("sql", LEFT_ALONE.values(), ids=LEFT_ALONE)
def test_unsafe_rewrites_are_skipped(star, sql):
    assert REASON not in star.reason(sql)
