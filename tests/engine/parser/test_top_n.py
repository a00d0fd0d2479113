"""A top-N query is recognized only if the first rows of its table decide its result."""

import pytest

from duckraft.engine.parser.top_n import top_n


@pytest.mark.parametrize(
    ("sql", "clauses", "count"),
    [
        ("SELECT * FROM t ORDER BY a LIMIT 3", " ORDER BY a", "CAST(3 AS BIGINT)"),
        ("FROM main.t x ORDER BY x.a DESC, b LIMIT $2;", " x ORDER BY x.a DESC, b", "CAST($2 AS BIGINT)"),
        (
            "SELECT a, b + 1 AS c FROM t AS x WHERE b > now() ORDER BY a NULLS FIRST LIMIT 1 OFFSET 2",
            " AS x WHERE b > now() ORDER BY a NULLS FIRST",
            "CAST(1 AS BIGINT) + CAST(2 AS BIGINT)",
        ),
    ],
)
def test_the_parts_of_a_top_n(sql, clauses, count):
    top = top_n(sql)
    assert (top.table, top.clauses, top.count) == (("main", "t"), clauses, count)


@pytest.mark.parametrize(
    ("items", "terms", "columns"),
    [
        ("round(b, 2), CAST(a AS DATE) AS day, b * 2", "a DESC", "a DESC"),
        ("date_trunc('day', a), coalesce(b, 'none') c", "a", "a"),
        ("b, t.a, *", "2 DESC NULLS LAST, 1", "t.a DESC NULLS LAST, b"),
        ('a AS "Time", b AS a', "time, a DESC", "a, b DESC"),
        ("b AS 'a'", "a, t.a", "b, t.a"),
        ("t.*, a AS a", "a", "a"),
    ],
)
def test_the_order_is_by_columns_of_the_table(items, terms, columns):
    assert top_n(f"SELECT {items} FROM t ORDER BY {terms} LIMIT 3").clauses == f" ORDER BY {columns}"


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT * FROM t LIMIT 3",
        "SELECT * FROM t ORDER BY a",
        "SELECT DISTINCT a FROM t ORDER BY a LIMIT 3",
        "SELECT a FROM t GROUP BY a ORDER BY a LIMIT 3",
        "SELECT a, sum(b) OVER () FROM t ORDER BY a LIMIT 3",
        "SELECT unnest(b) FROM t ORDER BY a LIMIT 3",
        "SELECT round(sum(b)) FROM t ORDER BY a LIMIT 3",
        "SELECT COLUMNS('b') AS a FROM t ORDER BY a LIMIT 3",
        "SELECT -b AS a FROM t ORDER BY a LIMIT 3",
        "SELECT round(b) a FROM t ORDER BY a LIMIT 3",
        "SELECT b a FROM t ORDER BY a LIMIT 3",
        "SELECT *, b AS a FROM t ORDER BY a LIMIT 3",
        "SELECT a, b AS a FROM t ORDER BY a LIMIT 3",
        "SELECT s.a FROM t ORDER BY a LIMIT 3",
        "SELECT ((s.a)) FROM t ORDER BY a LIMIT 3",
        "SELECT s.* FROM t ORDER BY a LIMIT 3",
        "SELECT b AS s FROM t ORDER BY s.a LIMIT 3",
        "SELECT a: b FROM t ORDER BY a LIMIT 3",
        "SELECT * REPLACE -a AS a FROM t ORDER BY a LIMIT 3",
        "SELECT -b, a FROM t ORDER BY 1 LIMIT 3",
        "SELECT *, a FROM t ORDER BY 2 LIMIT 3",
        "SELECT b, a FROM t ORDER BY 0 LIMIT 3",
        "SELECT b, a FROM t ORDER BY 3 LIMIT 3",
        "FROM t ORDER BY 1 LIMIT 3",
        "SELECT b, a FROM t ORDER BY ALL LIMIT 3",
        "SELECT * FROM t ORDER BY a + random() LIMIT 3",
        "SELECT * FROM t WHERE random() < 0.5 ORDER BY a LIMIT 3",
        "SELECT * FROM t WHERE b IN (SELECT a FROM t) ORDER BY a LIMIT 3",
        "SELECT * FROM t, range(2) ORDER BY a LIMIT 3",
        "SELECT * FROM t JOIN u USING (a) ORDER BY a LIMIT 3",
        "SELECT * FROM t AS x(b, a) ORDER BY a LIMIT 3",
        "SELECT * FROM (SELECT -a AS a FROM t) x ORDER BY a LIMIT 3",
        "SELECT * FROM t UNION SELECT 1 ORDER BY a LIMIT 3",
        "FROM t SELECT -a AS a ORDER BY a LIMIT 3",
        "SELECT * FROM t ORDER BY a LIMIT 3%",
        "SELECT * FROM t ORDER BY a LIMIT 3 PERCENT",
        "SELECT * FROM t ORDER BY a OFFSET 5 LIMIT 3",
        "SELECT * FROM t ORDER BY a LIMIT (SELECT 3)",
    ],
)
def test_other_queries_are_no_top_n(sql):
    assert top_n(sql) is None
