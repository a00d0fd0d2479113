"""These tests check which relations a statement is found to read."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.reader import Reader
from duckraft.engine.parser.row_sources import outer_equalities, row_sources


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("SELECT extract(year FROM now()), a IS DISTINCT FROM b, c -- FROM t", ""),
        ('SELECT a, b FROM s."T" AS x(c, d), u JOIN v USING (a, b), w ORDER BY a, b', "s.t u v w"),
        ("FROM (t JOIN u ON f(a, b)), LATERAL (SELECT a, b FROM range(1, n)) SELECT a, b", "t u range"),
        ("WITH c AS (TABLE t) SELECT (SELECT max(a) FROM 'x.csv') FROM c", "t 'x.csv' c"),
        ("FROM (WITH a AS (FROM t), b AS (FROM u) SELECT 1)", "t u"),
        ("FROM (VALUES (a, b), (c, d))", ""),
        ("UPDATE t SET a = 1, b = 2 FROM u RETURNING a, b", "t u"),
        ("DELETE FROM t USING u, v", "t u v"),
        ("MERGE INTO t USING (VALUES (1)) s ON true WHEN MATCHED THEN UPDATE SET a = 1, b = 2", ""),
        ("INSERT INTO t SELECT * FROM u ON CONFLICT DO UPDATE SET a = 1, b = 2", "u"),
        ("CREATE TABLE t (a INT REFERENCES u (a) ON UPDATE CASCADE)", ""),
        ("COPY t TO 'x.csv'", "t"),
        ("SUMMARIZE t", "t"),
        (")) FROM , (", ""),
    ],
)
def test_row_sources(sql, expected):
    assert [".".join(name) for name in row_sources(Reader(sql))] == expected.split()


def test_only_the_outer_condition_counts():
    sql = "SELECT (FROM u WHERE c = 3) FROM t AS x WHERE x.a = $1 AND b IN (1, 2) FOR UPDATE"
    assert outer_equalities(Reader(sql)) == {"a": ("$1",), "b": ("1", "2")}
