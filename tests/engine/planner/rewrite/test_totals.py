"""Totals of the same tables are taken in one pass; the answer stays the same."""

from __future__ import annotations

import pytest

from tests.engine.planner.rewrite.shop import shop

REASON = "in one pass"
WEEKS = "FROM sales, days WHERE day = day_id AND pieces > 1"


@pytest.fixture(scope="module")
def star():
    with shop() as opened:
        yield opened


REWRITTEN = {
    "the same conditions": (
        "SELECT (SELECT count(DISTINCT item) FROM sales WHERE day > 3) AS a, (SELECT avg(paid + 1) FROM"
        " sales WHERE day > 3) AS b, (SELECT max(paid) FROM sales WHERE day < 3) AS c"
    ),
    "no rows": (
        "FROM (SELECT count(*), sum(paid) FROM sales WHERE pieces = 3) a, (SELECT min(day) AS m FROM"
        " sales WHERE pieces = 3) b"
    ),
    "other conditions on a dimension": (
        f"FROM (SELECT count(*) AS a, sum(paid) {WEEKS} AND week = 1), (SELECT count(*) AS b {WEEKS} AND"
        f" week IN (1, 2) AND day_id % 2 = 0), (SELECT avg(paid) {WEEKS} AND week = 77)"
    ),
    "one has no more conditions": f"FROM (SELECT count(*) AS a {WEEKS} AND week = 1), (SELECT count(*) AS b {WEEKS})",
}

LEFT_ALONE = {
    "correlated": (
        "SELECT (SELECT count(*) FROM sales WHERE item = item_id) AS a, (SELECT sum(paid) FROM sales"
        " WHERE item = item_id) AS b FROM items"
    ),
    "an aggregate of the query around": (
        "SELECT (SELECT max(size) FROM sales WHERE sale = 1 LIMIT 1) AS a, (SELECT min(size) FROM sales"
        " WHERE sale = 2) AS b FROM items"
    ),
    "other conditions on the facts": (
        "FROM (SELECT count(*) AS a FROM sales WHERE day = 1), (SELECT count(*) AS b FROM sales WHERE day"
        " = 2)"
    ),
    "an argument that fails for other rows": (
        f"FROM (SELECT sum((week * 127)::TINYINT) {WEEKS} AND week = 1), (SELECT count(*) {WEEKS} AND week"
        " = 2)"
    ),
    "groups": (
        "FROM (SELECT count(*) AS a FROM sales GROUP BY shop), (SELECT sum(paid) AS b FROM sales GROUP BY"
        " shop)"
    ),
}


@pytest.mark.parametrize("sql", REWRITTEN.values(), ids=REWRITTEN)
def test_the_answer_is_the_same(star, sql):
    assert REASON in star.reason(sql)


@pytest.mark.parametrize("sql", LEFT_ALONE.values(), ids=LEFT_ALONE)
def test_unsafe_rewrites_are_skipped(star, sql):
    assert REASON not in star.reason(sql)
