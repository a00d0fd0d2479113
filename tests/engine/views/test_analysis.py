"""An incremental view accepts only maintainable queries, and interprets them as DuckDB does."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error

from .model import assert_current, create, rows

pytestmark = pytest.mark.sql


@pytest.fixture
def session(database):
    session = database.session()
    rows(
        session,
        "CREATE TABLE t (id INT PRIMARY KEY, k INT, v INT, p STRUCT(x INT), e ENUM('b', 'a'), i INTERVAL)",
        "CREATE TABLE u (k INT, name VARCHAR COLLATE nocase, twice AS (2 * k)) REFERENCE",
        "INSERT INTO t SELECT range, range % 3, range, {x: range % 2}, 'a', '1 day' FROM range(9)",
        "INSERT INTO u VALUES (1, 'a'), (2, 'B')",
    )
    return session


@pytest.mark.slow_except(3)
@pytest.mark.parametrize(
    "sql",
    [
        "FROM t",
        "SELECT t.* EXCLUDE (p) REPLACE (v + 1 AS v), u.k AS uk FROM main.t JOIN u USING (k) WHERE main.t.id > 0",
        "SELECT v * 2 AS w, list_transform([1, 2], lambda x: x + k) AS l FROM t WHERE w > 2",
        "SELECT count(*) FROM t",
        "SELECT sum(v), min(e), max(p) FROM t WHERE id < 0",
        "SELECT 1 AS one, count(*) FROM t WHERE id < 0 GROUP BY 1",
        "SELECT k % 2 AS odd, p.x, sum(v) AS total, total / count(*) AS mean FROM t GROUP BY ALL",
        "SELECT k + 1 AS n, {k: k, most: max(v)} AS both FROM t GROUP BY t.k HAVING k > 0",
        "SELECT k, sum(v) AS v FROM t GROUP BY k HAVING v > 9",
        "SELECT DISTINCT count(*) FROM t GROUP BY k",
        "SELECT k FROM t GROUP BY k",
        "SELECT 1 FROM t GROUP BY ALL",
        "SELECT 1, count(*) FROM t WHERE id < 0 GROUP BY ALL",
        "SELECT to_json(struct_pack(k, n := count(*))) FROM t GROUP BY k",
        "SELECT CAST(k * 100 AS TINYINT), (t.v + 1) * 2, count(*) FROM t GROUP BY k, v + 1 HAVING k < 2",
        "SELECT list_transform([1], lambda x: x + k), count(*) FROM t GROUP BY k",
        "SELECT p.*, t.* RENAME (v AS w), to_json(p) -> 'x' FROM t NATURAL JOIN (SELECT k FROM u)",
        "SELECT t.id, u.k FROM t LEFT JOIN u USING (k)",
        "SELECT id FROM t WHERE k IN (SELECT k FROM u)",
        "SELECT k FROM t UNION ALL SELECT k FROM u",
        "WITH c (a) AS (FROM t), d AS (SELECT a, '1' AS one FROM c) SELECT one, sum(a) FROM d GROUP BY 1",
        "SELECT rank() OVER (ORDER BY v), unnest([k, v]), current_date > DATE '2000-01-01' + id FROM t",
        "SELECT -id AS v FROM t ORDER BY v LIMIT 2",
        "SELECT -id AS v FROM t ORDER BY v + 0 LIMIT 2",
        "SELECT DISTINCT ON (k) id FROM t ORDER BY k, v DESC",
        "SELECT k, e, grouping(k, e), count(DISTINCT v), median(v) FROM t GROUP BY ROLLUP (k, e)",
        "SELECT k, sum(v) AS s FROM t GROUP BY k QUALIFY rank() OVER (ORDER BY s) < 3 ORDER BY max(v) LIMIT 1",
        "SELECT k, sum(v) / (SELECT sum(v) FROM t) FROM t GROUP BY k",
        "SELECT range, n FROM range(5) LEFT JOIN (SELECT k, count(*) AS n FROM t GROUP BY k) ON k = range",
    ],
)
def test_a_view_equals_its_query(session, sql):
    create(session, "m", sql)
    rows(session, "DELETE FROM t WHERE id IN (0, 8)", "UPDATE t SET k = 2, e = 'b' WHERE id = 4")
    assert_current(session, "m", sql)
    rows(session, "REFRESH MATERIALIZED VIEW m")
    assert_current(session, "m", sql)
    assert session.execute("FROM m").columns == session.execute(sql).columns


@pytest.mark.slow_except(4)
@pytest.mark.parametrize(
    ("sql", "construct"),
    [
        ("SELECT t.id FROM t FULL JOIN u USING (k)", "FULL JOIN"),
        ("SELECT t.id FROM t ASOF JOIN u USING (k)", "ASOF JOIN"),
        ("SELECT sum(v) FROM t WHERE k IN (SELECT k FROM u)", "a subquery in a filter"),
        ("SELECT count(*) FROM t WHERE v < day(now())", "now() in a filter"),
        ("SELECT sum(v * day(current_date)) FROM t", "current_date"),
        ("SELECT count(*) FROM (FROM t LIMIT 1)", "LIMIT"),
        ("SELECT count(*) FROM t LEFT JOIN (SELECT k, 1 FROM u) USING (k)", "computed columns"),
        ("WITH RECURSIVE c AS (SELECT k FROM t UNION FROM c) FROM c", "recursive"),
        ("SELECT id FROM t WHERE random() < 0.5", "random()"),
        ("SELECT list(k), list(v) FROM t", "list() without ORDER BY"),
        ("SELECT v.sum() FROM t", "write sum("),
        ("SELECT t FROM t", "whole row"),
        ("SELECT max(COLUMNS('k')) FROM t", "COLUMNS"),
        ("SELECT name FROM u", "collation"),
        ("SELECT twice FROM u", "generated column"),
        ("FROM range(3)", "a table function"),
        ("FROM duckraft.tables", "not a table"),
    ],
)
def test_unmaintainable_constructs_are_rejected_by_name(database, session, sql, construct):
    with pytest.raises(Error) as raised:
        create(session, "m", sql)
    assert (raised.value.sqlstate, construct in raised.value.message) == ("0A000", True), raised.value.message
    assert not database.catalog.options
    rows(session, "CREATE TABLE m (a INT)")


def test_names_resolve_as_in_an_ordinary_view(database, session):
    rows(session, "CREATE SCHEMA s", "CREATE TABLE s.t AS SELECT 7 AS v", "CREATE VIEW s.u AS SELECT 1 AS k")
    with pytest.raises(Error, match="without a table"):
        create(session, "s.m", "SELECT k FROM u")
    rows(session, "SET search_path = 's'")
    create(session, "m", "SELECT sum(v) AS total FROM t")
    assert_current(database.session(), "s.m", "SELECT 7")
