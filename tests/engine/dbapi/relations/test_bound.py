"""A relation fetches and displays its rows lazily."""

from __future__ import annotations

from typing import Any

import html5lib
import pytest

import duckraft
from duckraft.engine.dbapi import Connection


def test_nothing_runs_until_rows_are_asked_for(con: Connection) -> None:
    con.execute("CREATE SEQUENCE drawn")
    drawing = con.sql("SELECT nextval('drawn') AS n").filter("n > 0")
    assert (drawing.columns, drawing.fetchall(), drawing.fetchall()) == (["n"], [(1,)], [(2,)])


def test_rows_can_be_fetched_in_chunks_and_refetched(con: Connection) -> None:
    three = con.sql("FROM range(3)")
    assert (three.fetchone(), three.fetchmany(1), three.fetchall()) == ((0,), [(1,)], [(2,)])
    assert three.fetchall() == list(three.iter_rows(2)) == [(0,), (1,), (2,)]


def test_an_error_is_raised_by_the_call_that_caused_it(con: Connection) -> None:
    with pytest.raises(duckraft.BinderException) as refused:
        con.sql("SELECT 1; SELECT nope FROM t")
    assert refused.value.position == 18


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT 170141183460469231731687303715884105727::HUGEINT, 340282366920938463463374607431768211455::UHUGEINT",
        "SELECT '101'::BIT, '12:00:00+02'::TIMETZ, 10::BIGNUM, '\\xAA'::BLOB, 'a'::ENUM ('a', 'b') AS e, NULL AS n",
        "SELECT INTERVAL 14 MONTH, 'infinity'::DATE, '2030-01-02 03:04:05.123456789'::TIMESTAMP_NS, 0.1::FLOAT",
        "SELECT '2030-01-02 03:04:05+00'::TIMESTAMPTZ AS a, '{\"a\": 1}'::JSON AS a, 5::UINT128::UUID AS id",
        "SELECT [{'a': 'x,y'}] AS l, MAP {1: [2]} AS m, union_value(n := 2) AS u, [1, 2]::INT[2] AS a, (1, 'a') AS r",
        "SELECT 1::VARIANT AS v, ['101'::BIT] AS bits, 'POINT(1 2)'::GEOMETRY AS g",
        "FROM t WHERE false",
        "FROM range(1_000_000_000_000)",
    ],
)
def test_box_rendering_matches_duckdb(con: Connection, plain: Any, sql: str) -> None:
    assert repr(con.sql(sql)) == repr(plain.sql(sql))


def cells(relation: Any) -> list[list[str]]:
    page = html5lib.HTMLParser(strict=True, namespaceHTMLElements=False).parseFragment(relation._repr_html_())
    return [["".join(cell.itertext()) for cell in row] for row in page.iter("tr")]


def test_html_output_is_escaped(con: Connection) -> None:
    relation = con.sql("""SELECT '<script>&' AS "<b>", NULL::ENUM ('<i>') AS e""")
    assert cells(relation) == [["<b>varchar", "eenum('<i>')"], ["<script>&", "NULL"]]


def test_html_shows_the_head_and_tail_of_a_small_result(con: Connection) -> None:
    assert [row[0] for row in cells(con.sql("FROM range(50)"))[10:13]] == ["9", "⋮", "40"]
    endless = con.sql("FROM range(1_000_000_000_000)")
    assert cells(endless)[-2:] == [["9"], ["⋮"]]
    assert "10,000 rows or more" in endless._repr_mimebundle_()["text/html"]


def test_a_non_query_runs_immediately_and_only_once(con: Connection) -> None:
    con.sql("CREATE TABLE once (n INTEGER)")
    added = con.sql("INSERT INTO once VALUES (1), (2) RETURNING n")
    assert con.sql("UPDATE once SET n = n + 1").fetchall() == [(2,)]
    assert (len(added), added.sum("n").fetchall(), sorted(added.df()["n"])) == (2, [(3,)], [1, 2])
    assert "│ int32 │" in repr(added)
    assert con.sql("-- nothing").fetchall() == []
    assert con.sql("SHOW SHARDS").filter("table_name = 'once'").shape[0] == 3
    assert con.sql("DELETE FROM once; SELECT count(*) FROM once").fetchall() == [(0,)]


def test_a_view_keeps_the_values_of_parameters(con: Connection) -> None:
    con.sql("SELECT k FROM t WHERE k = ?", params=[6]).create_view("the sixth")
    with con.duplicate() as other:
        assert other.view("the sixth").fetchall() == [(6,)]
