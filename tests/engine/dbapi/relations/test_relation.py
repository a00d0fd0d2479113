"""Chained relation methods return DuckDB's rows, with the plan of the equivalent SQL query."""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable
from typing import Any

import duckdb
import pytest

import duckraft
from duckraft.engine.dbapi import Connection

STARTS = [
    "FROM t",
    "SELECT k, v FROM t WHERE k > 2 OR g = 1 -- a comment",
    "SELECT * FROM t ORDER BY k DESC",
    "SELECT k, g, v FROM t ORDER BY 1 DESC LIMIT 30",
    "SELECT min(k) AS k, g, max(v) AS v FROM t GROUP BY g HAVING count(*) > 1",
    "SELECT g AS k, k AS g, v FROM t UNION ALL SELECT 99, 99, 'z'",
]
TOTAL_ORDERS = ["k DESC, v", "v, k", "-k, v DESC", "ALL", "ALL DESC"]
STEPS = [
    *(("filter", piece) for piece in ("k % 2 = 0 OR v = 'v1'", "g < 3", "COLUMNS(*) IS NOT NULL", "r.k > 4")),
    *(("project", piece) for piece in ("v, k", "k, v", "*", "-k AS k, v", "k + 1 AS g, g * 2 AS k, v")),
    ("project", "count(*) OVER () + k AS k, v"),
    *(("aggregate", piece) for piece in ("v, sum(k) AS k", "k // 10 AS k, max(v) AS v")),
    *(("order", piece) for piece in TOTAL_ORDERS),
    ("distinct",),
    ("limit", 9),
    ("limit", 20, 3),
]


def outcome(connection: Any, start: str, steps: list[tuple[Any, ...]]) -> Any:
    """Return the columns and rows of a method chain. Row order counts only if the chain defines one."""
    try:
        relation, is_ordered = connection.sql(start).set_alias("r"), "ORDER" in start
        for method, *arguments in steps:
            if method == "limit" and not is_ordered:
                relation, is_ordered = relation.order("ALL"), True
            relation = getattr(relation, method)(*arguments)
            loses_order = method in ("aggregate", "distinct") or "OVER" in str(arguments)
            is_ordered = method == "order" or (is_ordered and not loses_order)
            if method == "order" and "ALL" not in arguments[0] and len(relation.columns) > 2:
                is_ordered = len(set(relation.project("k, v").fetchall())) == len(relation)
        rows = relation.fetchall()
    except duckdb.BinderException, duckraft.BinderException:
        return "not bound"
    return relation.columns, len(relation), rows if is_ordered else sorted(rows, key=repr)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_method_chains_match_duckdb(con: Connection, plain: Any, seed: int) -> None:
    chance = random.Random(seed)
    for _ in range(25):
        start, steps = chance.choice(STARTS), chance.choices(STEPS, k=chance.randint(1, 5))
        assert outcome(con, start, steps) == outcome(plain, start, steps), (start, steps)


@pytest.mark.parametrize(
    ("build", "by_hand"),
    [
        (lambda con: con.table("t").filter("k = 7").project("v"), "SELECT v FROM t WHERE k = 7"),
        (
            lambda con: con.table("t").project("k, v").filter(duckraft.col("k") == 7),
            "SELECT k, v FROM t WHERE k = 7",
        ),
        (
            lambda con: con.sql("SELECT k, v FROM t WHERE g > 0").filter("k = 7"),
            "SELECT k FROM t WHERE g > 0 AND k = 7",
        ),
        (lambda con: con.sql("FROM t WHERE g > ?", params=[0]).filter("k = 7"), "FROM t WHERE k = 7"),
        (lambda con: con.table("t").order("v").limit(3).project("k"), "SELECT k FROM t ORDER BY v LIMIT 3"),
        (
            lambda con: con.table("t").aggregate("g, sum(k) AS s").order("s DESC").limit(2),
            "SELECT g, sum(k) AS s FROM t GROUP BY g ORDER BY s DESC LIMIT 2",
        ),
        (lambda con: con.table("t").count("*"), "SELECT count(*) FROM t"),
        (
            lambda con: con.table("t").join(con.table("u"), "t.k = u.k").filter("t.k = 4").project("w"),
            "SELECT w FROM t JOIN u ON t.k = u.k WHERE t.k = 4",
        ),
    ],
)
def test_a_relation_is_planned_like_the_equivalent_sql(
    con: Connection, build: Callable[..., Any], by_hand: str
) -> None:
    relation = build(con)
    planned = con.session.plan(relation.sql_query(), [0] if "?" in relation.sql_query() else None)
    assert planned.tier == con.session.plan(by_hand).tier != "gather"


def test_a_column_that_was_left_out_is_gone(con: Connection) -> None:
    with pytest.raises(duckraft.BinderException, match='"g"'):
        con.table("t").project("k").filter("g = 1")
    assert con.table("t").filter("k = 2").project("k").project("k + 1 AS g, g * 2").fetchall() == [(3, 6)]


def test_both_sides_keep_their_parameters(con: Connection) -> None:
    given = [1]
    left = con.sql("SELECT k FROM t WHERE k = ?", params=given)
    right = con.sql("SELECT k FROM t WHERE v = $v AND k < $k", params={"v": "v9", "k": 10})
    given[0] = 5
    assert left.union(right).order("k").fetchall() == [(1,), (2,)]
    assert right.cross(left).fetchall() == [(2, 1)]


def test_three_tables_are_joined_by_their_names(con: Connection) -> None:
    t, u = con.table("t"), con.table("u")
    joined = t.join(u, "k").join(u.set_alias("again"), "again.k = u.w").filter("t.k = 8")
    assert joined.project("t.k, u.w, again.w").fetchall() == [(8, 4, 2)]


def test_columns_are_added_dropped_and_renamed(con: Connection) -> None:
    k = duckraft.col("k")
    one = (
        con.table("t")
        .filter(k == 1)
        .with_columns(g=k * 10, many=[1, 2])
        .drop("v")
        .rename(k="id")
        .unnest("many")
    )
    assert one.to_dicts() == [{"id": 1, "g": 10, "many": 1}, {"id": 1, "g": 10, "many": 2}]
    assert con.table("u").group_by((k % 4).alias("m")).agg(k.max()).order("m").fetchall() == [
        (0, 56),
        (2, 58),
    ]
    assert (len(con.table("t").sample(7)), len(con.table("t").distinct(on="g"))) == (7, 5)


@pytest.mark.parametrize(
    ("step", "sqlstate"),
    [
        (lambda t: t.filter("true) OR (true"), "42601"),
        (lambda t: t.filter("true; DROP TABLE t"), "42601"),
        (lambda t: t.filter("v = 'open"), "42601"),
        (lambda t: t.filter(""), "42601"),
        (lambda t: t.project(), "42601"),
        (lambda t: t.project(7), "42601"),
        (lambda t: t.limit(-1), "22023"),
        (lambda t: t.limit("1"), "22023"),
        (lambda t: t.join(t, "k"), "22023"),
        (lambda t: t.join(t.set_alias("o"), "k", how="sideways"), "22023"),
        (lambda t: t.union([1]), "22023"),
        (lambda t: t.limit(1).insert([1, 2, "x"]), "22023"),
        (lambda t: t.sum("k", groups="g", window_spec="OVER ()"), "22023"),
    ],
    ids=itertools.count(),
)
def test_invalid_operations_are_rejected(con: Connection, step: Callable[..., Any], sqlstate: str) -> None:
    with pytest.raises(duckraft.ProgrammingError) as refused:
        step(con.table("t"))
    assert refused.value.sqlstate == sqlstate


def test_a_relation_of_another_connection_is_refused(con: Connection) -> None:
    with con.duplicate() as other, pytest.raises(duckraft.InvalidInputException, match="another connection"):
        con.table("t").union(other.table("t"))


def test_a_parameterized_order_by_can_be_overridden(con: Connection) -> None:
    backwards = con.sql("SELECT k FROM t ORDER BY k * ?", params=[-1])
    assert (backwards.fetchone(), len(backwards), backwards.order("k").fetchone()) == ((39,), 40, (0,))
