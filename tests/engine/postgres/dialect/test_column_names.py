"""Result columns are named as in PostgreSQL."""

from __future__ import annotations

import pytest

from duckraft.engine.postgres.dialect.column_names import column_names
from duckraft.engine.session import Session


@pytest.mark.parametrize(
    ("sql", "names", "expected"),
    [
        ("SELECT count(*), a FROM t", ["count_star()", "a"], ["count", "a"]),
        ("WITH s AS (SELECT sum(a) FROM t) SELECT max(b)::text FROM s", ["CAST(max(b) AS text)"], ["max"]),
        ('SELECT sum(a) AS "sum(a)" FROM t', ["sum(a)"], ["sum(a)"]),
        ("SELECT a + 1, lower(a) FROM t", ["(a + 1)", "lower(a)"], ["(a + 1)", "lower"]),
        (
            "SELECT *, count(*) OVER () FROM t",
            ["a", "b", "count_star() OVER ()"],
            ["a", "b", "count_star() OVER ()"],
        ),
        ("(SELECT max(a) FROM t) UNION ALL SELECT min(a) FROM t", ["max(a)"], ["max"]),
        ("SELECT sum(a)::numeric(10, 2)", ["CAST(sum(a) AS DECIMAL(10, 2))"], ["sum"]),
        ("SELECT 1.5::numeric, 1", ["CAST(1.5 AS DECIMAL(38, 10))", "1"], ["numeric", "1"]),
        (
            "SELECT CAST(t.a AS text), (a + 1)::int",
            ["CAST(t.a AS text)", "CAST((a + 1) AS int)"],
            ["a", "int4"],
        ),
        ("SELECT max(a)::timestamp with time zone", ["CAST(max(a) AS TIMESTAMP WITH TIME ZONE)"], ["max"]),
    ],
)
def test_a_function_gives_its_column_its_name(sql: str, names: list[str], expected: list[str]) -> None:
    assert column_names(sql, names) == expected


@pytest.mark.slow
@pytest.mark.sql
def test_returning_names_its_columns_as_select_does(session: Session) -> None:
    session.execute("SET dialect = 'postgresql'")
    session.execute(
        "CREATE TABLE t (id INT, a INT, b BYTEA, PRIMARY KEY (id) INCLUDE (a), UNIQUE (a) INCLUDE (b))"
    )
    listed = "public.t.id::text, CAST(a AS text), b::text, abs(a), a + 1, 1::bigint"
    for head in (
        "INSERT INTO t SELECT 1, 2, NULL RETURNING",
        "UPDATE t SET a = 3 RETURNING",
        "DELETE FROM t RETURNING",
    ):
        columns = session.execute(f"{head} {listed}").columns
        assert [column.name for column in columns] == ["id", "a", "b", "abs", "?column?", "int8"]
    assert [column.name for column in session.execute("SELECT public.t.* FROM public.t").columns] == [
        "id",
        "a",
        "b",
    ]
