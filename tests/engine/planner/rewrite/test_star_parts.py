"""Facts are aggregated before dimensions are joined, where that pays; the answer stays the same."""

from __future__ import annotations

import pytest

from duckraft.engine.planner import split
from duckraft.engine.planner.rewrite import star_parts
from tests.engine.planner.rewrite.shop import shop

EARLY = "facts are aggregated by their keys"
ITEMS = "FROM sales, items WHERE item = item_id"
DAYS = "FROM sales JOIN days ON day = day_id"


@pytest.fixture(scope="module")
def star():
    with shop() as opened:
        yield opened


@pytest.fixture(autouse=True)
def _as_if_large(monkeypatch):
    monkeypatch.setattr(star_parts, "MIN_ROWS", 100)
    monkeypatch.setattr(split, "MAX_REPEATED_ROWS", 0)


REWRITTEN = {
    "all aggregates": (
        "SELECT kind, sum(paid), count(*), count(pieces), min(paid), max(day), avg(pieces), avg(paid)"
        f" {ITEMS} GROUP BY kind"
    ),
    "a sharded dimension": (
        "SELECT land, sum(paid), count(*), avg(pieces) FROM makers, sales WHERE item = maker_id GROUP BY land"
    ),
    "distinct rows of a sharded dimension": "SELECT DISTINCT land, shop FROM sales JOIN makers ON item = maker_id",
    "a rollup": f"SELECT kind, name, grouping(kind, name), avg(paid) AS a {ITEMS} GROUP BY ROLLUP (kind, name)",
    "a rollup of no rows": (
        f"SELECT kind, count(*), sum(paid) {ITEMS} AND sale % 7 <> pieces GROUP BY ROLLUP (kind)"
    ),
    "windows": (
        "SELECT kind, sum(paid) / sum(sum(paid)) OVER (), count(*) OVER (), rank() OVER (ORDER BY"
        f" count(*), kind) AS r {ITEMS} GROUP BY 1 QUALIFY r > 1"
    ),
    "by a column of the facts, too": (
        f"SELECT shop + 1, sales.shop, kind, sum(paid * pieces - 1) {ITEMS} GROUP BY ALL"
    ),
    "having and order": (
        f"SELECT shop, name, sum(paid) AS s {ITEMS} GROUP BY shop, name HAVING s > 1 AND count(*) > 5"
        " ORDER BY shop, -s, name LIMIT 9 -- sorted"
    ),
    "a result called as a column": (
        f"SELECT name, sum(paid) AS paid {ITEMS} GROUP BY name ORDER BY paid, name -- sorted"
    ),
    "gates": (
        "SELECT week, sum(CASE WHEN weekday = 'day 1' THEN paid END), sum(CASE WHEN week = 9 THEN paid"
        " ELSE 0 END), count(*) FILTER (week > 1), avg(pieces) FILTER (weekday < 'day 3'), sum(CASE WHEN"
        f" week = 1 THEN 1 ELSE 0 END) {DAYS} GROUP BY week"
    ),
    "gates without groups": f"SELECT count(*) FILTER (weekday = 'never'), max(paid) FILTER (week = 2) {DAYS}",
    "a filtered dimension that gives numbers": (
        "SELECT kind, week, sum(paid) FROM sales, items, days WHERE item = item_id AND day = day_id AND"
        " weekday <> 'day 2' AND pieces > 0 GROUP BY kind, week"
    ),
    "names in two tables": (
        "SELECT i.name, s.name AS at, count(*) FROM sales f, items i, shops s WHERE item = item_id AND"
        " f.shop = s.shop GROUP BY i.name, s.name"
    ),
    "count without a star": f"SELECT kind, count(), count() FILTER (size > 1) {ITEMS} GROUP BY kind",
    "distinct": f"SELECT DISTINCT size, shop {ITEMS}",
    "a set operation": f"SELECT size {ITEMS} INTERSECT SELECT week {DAYS}",
    "in a common table": (
        f"WITH t AS (SELECT kind, sum(paid) {ITEMS} GROUP BY kind) SELECT * FROM t WHERE kind > 'kind 0'"
    ),
}

LEFT_ALONE = {
    "as many groups as rows": f"SELECT kind, sale, sum(paid) {ITEMS} GROUP BY ALL",
    "few rows": (
        "SELECT kind, sum(paid) FROM sales, items, days WHERE item = item_id AND day = day_id AND weekday"
        " = 'never' GROUP BY kind"
    ),
    "filtered facts and a sharded dimension": (
        "SELECT land, sum(paid) FROM sales, makers WHERE item = maker_id AND pieces > 0 GROUP BY land"
    ),
    "numbers only": f"SELECT week, sum(paid) {DAYS} GROUP BY week",
    "a filtered dimension names the groups": f"SELECT kind, sum(paid) {ITEMS} AND size > 0 GROUP BY kind",
    "an aggregate of the dimension": f"SELECT kind, sum(paid * size) {ITEMS} GROUP BY kind",
    "zeros that are equal": f"SELECT kind, zero::VARCHAR, count(*) {ITEMS} GROUP BY ALL",
    "a collation": f"SELECT kind COLLATE NOCASE, count(*) {ITEMS} GROUP BY ALL",
}


@pytest.mark.parametrize("sql", REWRITTEN.values(), ids=REWRITTEN)
def test_the_answer_is_the_same(star, sql):
    assert EARLY in star.reason(sql)


@pytest.mark.parametrize("sql", LEFT_ALONE.values(), ids=LEFT_ALONE)
def test_unsafe_or_unprofitable_rewrites_are_skipped(star, sql):
    assert EARLY not in star.reason(sql)
