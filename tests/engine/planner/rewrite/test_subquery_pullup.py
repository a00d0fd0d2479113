"""Aggregates over a subquery that only joins are those over the join, and only where that surely means the same."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.engine.planner.rewrite.oracle import RewriteOracle, bench


@pytest.fixture(scope="module")
def over() -> Iterator[RewriteOracle]:
    with bench() as opened:
        yield opened


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT c, count(*), sum(v) AS total FROM (SELECT city AS c, price AS v FROM people) GROUP BY c ORDER BY c",
        "SELECT n, sum(v) FROM (SELECT name AS n, pieces - id AS v FROM people, sales WHERE id = person) GROUP BY n",
        "SELECT sum(CASE WHEN n = 'a' THEN v ELSE 0 END) / sum(v) FROM (SELECT name AS n, id + 1 AS v FROM people)",
        "SELECT 2 * v, count(*) FROM (SELECT id + 1 AS v FROM people) AS d GROUP BY v HAVING max(d.v) > 1",
        "SELECT max(d.v) FROM (SELECT id AS v FROM people WHERE id < 2) AS d WHERE v > 1 OR v < 1",
        "SELECT count(b) FROM (SELECT id = 1 OR id = 2 AS b FROM people) WHERE NOT b",
        "SELECT city, min(id) FROM (SELECT city, id FROM people JOIN cities USING (city)) GROUP BY 1 ORDER BY 2, 1",
        "SELECT id, count(*) AS name FROM (SELECT price AS id, name FROM people) GROUP BY id ORDER BY name, id",
    ],
)
def test_the_subquery_is_pulled_up(over: RewriteOracle, sql: str) -> None:
    found = over.rewritten(sql, moves=True)
    assert found is not None
    assert "(SELECT" not in found.analysis.text
    assert over.assert_same(sql, found.analysis.text)


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT count(*) FROM (SELECT DISTINCT city FROM people)",
        "SELECT count(*) FROM (SELECT city FROM people LIMIT 2)",
        "SELECT count(*) FROM (SELECT city, max(id) FROM people GROUP BY city)",
        "SELECT sum(n) FROM (SELECT rank() OVER (ORDER BY id) AS n FROM people)",
        "SELECT max(id) FROM (SELECT * FROM people)",
        "SELECT max(id) FROM (SELECT id, price FROM people) AS s(price, id)",
        "SELECT v + 1 FROM (SELECT id AS v FROM people)",
        "SELECT v, count(*) FROM (SELECT id AS v FROM people) GROUP BY v ORDER BY v + 1",
        "SELECT max(v) FROM (SELECT (SELECT max(line) FROM lines) AS v FROM people)",
        "SELECT max(v) FROM (SELECT id AS v FROM people) AS d, cities",
    ],
)
def test_other_subqueries_are_unchanged(over: RewriteOracle, sql: str) -> None:
    found = over.rewritten(sql, moves=True)
    assert found is None or "join-only" not in found.reason
    assert over.rewritten("SELECT max(v) FROM (SELECT id AS v FROM people)") is None
