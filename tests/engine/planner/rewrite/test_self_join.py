"""A join of a table with itself that asks for keys with two values is a grouping; the answer stays the same."""

from __future__ import annotations

import pytest

from tests.engine.planner.rewrite.shop import shop

REASON = "self-join is rewritten as GROUP BY"
PAIRS = "FROM sales a, sales b WHERE a.paid = b.paid AND a.shop <> b.shop"
SOME = "(VALUES (0), (0.25), (1), (1.25), (2), (3), (NULL)) AS v (k)"


@pytest.fixture(scope="module")
def star():
    with shop() as opened:
        yield opened


REWRITTEN = {
    "in IN": f"SELECT k, k IN (SELECT b.paid {PAIRS}) AS i, k NOT IN (SELECT a.paid {PAIRS}) AS n FROM {SOME}",
    "keys with one value": (
        "SELECT day_id FROM days WHERE day_id IN (SELECT a.sale FROM sales a JOIN sales b ON b.day !="
        " a.day AND a.sale = b.sale)"
    ),
    "in a common table": (
        f"WITH p AS (SELECT a.paid AS price, a.shop AS one, b.shop AS other {PAIRS}) SELECT k FROM {SOME}"
        " WHERE k IN (SELECT price FROM p) AND EXISTS (SELECT 1 FROM p, items WHERE price = size AND size"
        " = k)"
    ),
}

LEFT_ALONE = {
    "counted": f"WITH p AS (SELECT a.paid {PAIRS}) SELECT count(*) FROM p WHERE paid IN (SELECT paid FROM p)",
    "counted in the subquery": (
        f"WITH p AS (SELECT a.paid {PAIRS}) SELECT k FROM {SOME} WHERE k IN (SELECT count(paid) % 3 FROM p)"
    ),
    "another column is read": (
        f"WITH p AS (SELECT a.paid, b.shop {PAIRS}) SELECT k FROM {SOME} WHERE k IN (SELECT paid FROM p"
        " WHERE shop = 1)"
    ),
    "the whole row is read": (
        f"WITH p AS (SELECT a.paid, b.shop {PAIRS}) SELECT k FROM {SOME} WHERE k IN (SELECT"
        " len(p::VARCHAR) % 3 FROM p)"
    ),
    "one more condition": f"SELECT k FROM {SOME} WHERE k IN (SELECT a.paid {PAIRS} AND a.sale < 3)",
}


@pytest.mark.parametrize("sql", REWRITTEN.values(), ids=REWRITTEN)
def test_the_answer_is_the_same(star, sql):
    assert REASON in star.reason(sql)


@pytest.mark.parametrize("sql", LEFT_ALONE.values(), ids=LEFT_ALONE)
def test_unsafe_rewrites_are_skipped(star, sql):
    assert REASON not in star.reason(sql)


@pytest.mark.slow
def test_a_macro_is_not_called_in_place_of_an_aggregate():
    with shop() as own:
        own.session.execute("CREATE MACRO max(x) AS min(x)")
        assert REASON not in own.reason(REWRITTEN["in IN"])
