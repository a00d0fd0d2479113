"""Distributed plans give DuckDB's answer, whatever the statistics make the planner choose."""

from __future__ import annotations

from collections.abc import Iterator
from unittest.mock import patch

import pytest

from duckraft.engine.adapter.row_buffer import RowBuffer
from duckraft.engine.errors import Error
from duckraft.engine.executor.queries.sampling import Samples
from duckraft.engine.planner.plan import ExchangeKind
from tests.engine.cluster.distributed.both import Both, opened
from tests.engine.cluster.distributed.random_queries import Queries, fill
from tests.engine.planner.distributed import statements
from tests.engine.planner.distributed.estimates import estimated, misestimated
from tests.engine.planner.distributed.oracle import check

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def both() -> Iterator[Both]:
    """Yield tables that tests only read. Filling them takes longer than most tests."""
    with opened("east", "west", "north") as both:
        fill(both)
        yield both


@pytest.fixture
def empty() -> Iterator[Both]:
    with opened("east", "west", "north") as both:
        yield both


@pytest.fixture
def writable(empty: Both) -> Both:
    fill(empty)
    return empty


@pytest.mark.parametrize("kind", ["BLOCKS", "AGGREGATES", "WINDOWS", "JOINS", "SUBQUERIES", "SETS"])
def test_every_operator_gives_duckdbs_answer_under_any_statistics(both: Both, kind: str) -> None:
    for number, sql in enumerate(getattr(statements, kind)):
        check(both, sql)
        with misestimated(number):
            check(both, sql)
    assert both.temporaries() == []


@pytest.mark.parametrize("seed", [pytest.param(1, marks=pytest.mark.not_slow), 2])
def test_random_queries_give_duckdbs_answer_with_every_kind_of_exchange(both: Both, seed: int) -> None:
    queries, kinds = Queries(seed), set()
    for number in range(30):
        with misestimated(number):
            plan = check(both, queries.next())
        kinds |= {move.kind for move in plan.moves()} if plan else set()
    assert kinds >= {ExchangeKind.BROADCAST, ExchangeKind.REPARTITION}


def test_reference_tables_and_colocated_tables_never_move(both: Both) -> None:
    for seed in range(3):
        for sql in (
            "SELECT r.s, sum(a.m) FROM a JOIN r USING (x) JOIN b ON a.k = b.k GROUP BY r.s",
            "SELECT count(*) FROM r LEFT JOIN a USING (k)",
            "SELECT count(*) FROM a WHERE x NOT IN (SELECT x FROM r) AND EXISTS (FROM b WHERE b.k = a.k)",
            "WITH t AS (FROM r WHERE k > 3) SELECT count(*) FROM a JOIN t USING (x) JOIN t u ON u.k = a.k",
        ):
            with misestimated(seed):
                plan = check(both, sql)
            assert [
                move.describe() for move in plan.moves() if move.kind is not ExchangeKind.MATERIALIZE
            ] == []


def test_distinct_arguments_with_many_combinations_are_shuffled_separately(both: Both) -> None:
    rows = {"a": 10**9, "r": 10, "c": 10}
    for source in ("a", "a JOIN r ON a.k = r.k", "a JOIN c ON a.k = c.k"):
        sql = f"SELECT a.x, count(DISTINCT a.s), count(DISTINCT a.d), sum(a.m) FROM {source} GROUP BY a.x"
        for values, are_together in ((10_000, False), (3, True)):
            with estimated(rows, {"k": 10, "x": 10, "s": values, "d": values}):
                plan = check(both, sql)
            moved = [move.source for move in plan.moves() if move.kind is not ExchangeKind.MATERIALIZE]
            types = [one.row_type for one in (*plan.fragments(), *moved)]
            assert any("VARCHAR" in one and "DATE" in one for one in types) is are_together, sql


def test_a_fallible_condition_filters_before_the_shuffle_and_still_fails(both: Both) -> None:
    joined = "SELECT count(*) FROM a JOIN c ON a.k = c.k WHERE a.s[2:]::INT = 1 AND c.s[2:]::INT = 1"
    assert ["TRY(" in move.source.sql(str) for move in check(both, joined).moves()] == [True]
    with pytest.raises(Error, match="Division by zero"):
        both.session.execute("SELECT a.x FROM a JOIN c ON a.x = c.k WHERE 10 // a.x > 1").fetchall()


def test_two_samples_of_one_table_are_drawn_separately(both: Both) -> None:
    sample = "SELECT k FROM b TABLESAMPLE 50% (bernoulli)"
    both.session.execute(f"SELECT x IN ({sample}), x + 1 IN ({sample}) FROM a").fetchall()
    assert len(both.session.context.execution.plan.moves()) == 2


def test_each_step_of_a_recursion_has_its_own_random_values(both: Both) -> None:
    step = "SELECT n + 1, u.v FROM t, (SELECT uuid() AS v FROM a WHERE k < 9) u WHERE n < 2"
    both.check(
        f"WITH RECURSIVE t(n, v) AS (SELECT 0, uuid() UNION ALL {step}) SELECT count(DISTINCT v) FROM t"
    )


def test_expressions_do_not_multiply_through_layers_of_subqueries(both: Both) -> None:
    layers = "SELECT a.x FROM a JOIN r USING (k)"
    for number in range(9):
        layers = f"SELECT CASE WHEN x > {number} THEN x - 1 ELSE x END AS x FROM ({layers})"
    for sql in (f"FROM ({layers}) WHERE x > 0", f"SELECT sum(x) FROM ({layers})"):
        assert max(len(one.sql(str)) for one in check(both, sql).all_fragments()) < 50_000


def test_a_wide_pivot_is_answered_without_exporting_its_plan(both: Both) -> None:
    both.check("PIVOT a ON d, s USING count(*) GROUP BY x")
    assert "PIVOT has more than" in both.session.context.execution.plan.reason


def test_a_cached_plan_follows_parameters_ddl_and_the_clock(writable: Both) -> None:
    for least in (1, 5, None, 1):
        check(writable, "SELECT x, count(*) FROM a WHERE x > ? GROUP BY x", [least])
    for least in (10, 40):
        for side in (writable.session, writable.plain):
            side.execute(f"CREATE OR REPLACE VIEW v AS FROM a WHERE k > {least}")
        check(writable, "SELECT count(*) FROM v")
    first, second = (writable.session.execute("SELECT max(now()) FROM a").fetchall() for _ in range(2))
    assert first < second


def test_arithmetic_does_not_overflow_on_rows_that_a_subquery_excludes(empty: Both) -> None:
    empty.create(
        "big", "(k INTEGER, j INTEGER, v INTEGER)", "SHARD BY HASH (k) ON GROUPS (east, west, north)"
    )
    empty.change(
        "INSERT INTO big SELECT range, range % 10 * 2, if(range % 2, 2000000000, range) FROM range(40)"
    )
    for seed, condition in enumerate(("v * v > 4", "v + v = k + k", "-v - v < k", "abs(v * 2) > 4")):
        for rows in (
            "FROM big WHERE k + 0 IN (SELECT j FROM big)",
            "SELECT p.* FROM big p JOIN big q ON p.k + 0 = q.j",
        ):
            with misestimated(seed):
                check(empty, f"FROM ({rows}) WHERE {condition}")


def test_one_shuffle_serves_all_operators_that_share_a_key_with_many_values(both: Both) -> None:
    sql = "SELECT s, d, sum(count(*)) OVER (PARTITION BY s) FROM a GROUP BY s, d"
    for values, shuffles in ((10_000, 1), (3, 2)):
        with estimated({"a": 10**9}, {"s": values, "d": 10**7}):
            assert len(check(both, sql).moves()) == shuffles


def test_rows_are_aggregated_before_a_shuffle_unless_groups_are_nearly_unique(both: Both) -> None:
    sql = "SELECT s, d, count(*) FROM a GROUP BY s, d"
    for values, is_aggregated in ((10**5, True), (10**7, False)):
        with estimated({"a": 10**9}, {"s": 100, "d": values}):
            (move,) = check(both, sql).moves()
        assert ("GROUP BY" in move.source.sql(str)) == is_aggregated


@pytest.fixture(scope="module")
def visits(both: Both) -> Both:
    both.create("visits", "(id INT, who INT, day INT)", "SHARD BY HASH (id) ON GROUPS (east, west, north)")
    both.create("people", "(pid INT, name VARCHAR)", "SHARD BY HASH (pid) ON GROUPS (east, west, north)")
    both.create("days", "(did INT, label VARCHAR)", "REFERENCE ON GROUPS (east, west, north)")
    both.change("INSERT INTO visits SELECT range, range % 7, range % 5 FROM range(100)")
    both.change("INSERT INTO people SELECT range, range % 3 FROM range(7)")
    both.change("INSERT INTO days SELECT range, range % 2 FROM range(5)")
    return both


@pytest.mark.parametrize(("labels", "is_aggregated"), [(1000, False), (500, True)])
def test_only_a_dimensions_unique_column_stands_for_its_key(
    visits: Both, labels: int, is_aggregated: bool
) -> None:
    sql = "SELECT who, label, count(*) FROM visits JOIN days ON day = did GROUP BY ALL"
    distinct = {"who": 10**7, "day": 1000, "did": 1000, "label": labels}
    with estimated({"visits": 10**9, "days": 1000}, distinct):
        (move,) = check(visits, sql).moves()
    assert ("GROUP BY" in move.source.sql(str)) == is_aggregated


def test_facts_that_repeat_a_dimension_key_are_aggregated_before_the_shuffle(visits: Both) -> None:
    sql = "SELECT DISTINCT name, label FROM visits JOIN days ON day = did JOIN people ON who = pid"
    distinct = {"who": 10**7, "day": 1000, "did": 1000, "label": 1000, "pid": 10**8, "name": 10**7}
    with (
        estimated({"visits": 10**9, "days": 1000, "people": 10**9}, distinct),
        patch.object(
            Samples,
            "distinct",
            lambda _self, _table, values, _: max(distinct[one.strip('"')] for one in values),
        ),
    ):
        first, *_ = check(visits, sql).moves()
    assert "visits" in (text := first.source.sql(lambda table: table.name))
    assert "GROUP BY" in text


@pytest.mark.parametrize(
    ("days", "kinds"), [(10**6, [ExchangeKind.REPARTITION]), (10, [ExchangeKind.BROADCAST])]
)
def test_a_join_partitions_rows_for_an_aggregate_that_would_shuffle_them_all(
    visits: Both, days: int, kinds: list[ExchangeKind]
) -> None:
    sql = "SELECT pid, name, day, count(*) FROM visits JOIN people ON who = pid GROUP BY ALL"
    distinct = {"who": 1000, "day": days, "pid": 1000, "name": 1}
    with estimated({"visits": 10**9, "people": 1000}, distinct):
        assert [move.kind for move in check(visits, sql).moves()] == kinds


def test_the_samples_of_a_star_join_grow_linearly_with_its_dimensions(empty: Both) -> None:
    count, where = 8, "SHARD BY HASH (k) ON GROUPS (east, west, north)"
    empty.create("facts", f"(k INT, {', '.join(f'k{at} INT' for at in range(count))})", where)
    empty.create("dimension", "(k INT, name VARCHAR)", where)
    joins = " ".join(f"JOIN dimension d{at} ON k{at} = d{at}.k" for at in range(count))
    names = ", ".join(f"d{at}.name" for at in range(count))
    asked = set()

    def distinct(_self: Samples, _table: object, values: list[str], _condition: str) -> float:
        asked.add(tuple(values))
        return 200.0 ** len(values)

    with estimated({"facts": 10**6, "dimension": 200}, {}), patch.object(Samples, "distinct", distinct):
        check(empty, f"SELECT {names}, count(*) FROM facts {joins} GROUP BY ALL")
    assert count <= len(asked) <= 4 * count


@pytest.mark.parametrize("negation", ["", "NOT"])
@pytest.mark.parametrize(("people", "is_fenced"), [(10, True), (10**6, False)])
def test_a_large_subquery_is_joined_after_the_joins_that_leave_few_rows(
    visits: Both, negation: str, people: int, is_fenced: bool
) -> None:
    sql = (
        "SELECT name, count(*) FROM visits v JOIN people ON who = pid"
        f" WHERE {negation} EXISTS (FROM visits w WHERE w.id = v.id AND w.day != v.who) GROUP BY name"
    )
    distinct = {"id": 10**9, "who": 10**6, "day": 10, "pid": people, "name": 3}
    with estimated({"visits": 10**9, "people": people}, distinct):
        texts = [fragment.sql(str) for fragment in check(visits, sql).all_fragments()]
    assert any("OFFSET 0" in text for text in texts) == is_fenced


@pytest.mark.parametrize(
    ("condition", "is_buffered"),
    [("TRUE", True), ("a.name = b.name", False), ("a.name = label AND label = b.name", False)],
)
def test_shuffled_rows_get_statistics_for_a_many_to_many_join(
    visits: Both, condition: str, is_buffered: bool
) -> None:
    sql = (
        "SELECT count(*) FROM visits JOIN people a ON who = a.pid JOIN people b ON id = b.pid"
        f" JOIN days ON day = did WHERE {condition}"
    )
    distinct = {"id": 10**9, "who": 1000, "day": 10, "pid": 1000, "name": 25, "did": 10, "label": 10}
    with (
        estimated({"visits": 10**9, "people": 1000, "days": 10}, distinct),
        patch.object(RowBuffer, "read", autospec=True, side_effect=RowBuffer.read) as read,
    ):
        assert check(visits, sql).moves()
    assert read.called == is_buffered


def test_a_decimal_cast_does_not_overflow_on_rows_that_a_subquery_excludes(writable: Both) -> None:
    writable.session.execute("INSERT INTO a (k, x, m) VALUES (1000, 1000, 1000)")
    small = "SELECT a.x, a.m FROM a JOIN c ON a.x = c.k AND a.m + c.k < 50"
    for value in ("m::TINYINT", "m::DECIMAL(3, 1)", "x::DECIMAL(3, 1)"):
        check(writable, f"SELECT count(*) FROM ({small}) WHERE {value} % 2 = 1")
