"""Queries are pushed down however they reach their tables, and the fallback moves only what a query uses."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from unittest.mock import patch

import pytest

from duckraft.engine.cluster.distributed.queries import group_plans
from duckraft.engine.errors import Error
from duckraft.engine.executor.queries import memory, memory_estimate
from duckraft.engine.executor.queries.planner_environment import SessionEnvironment
from duckraft.engine.planner.distributed.operators import UnsupportedError
from tests.engine.cluster.distributed.both import Both, opened
from tests.engine.planner.distributed.estimates import misestimated
from tests.engine.planner.distributed.oracle import analyzed, check

ROWS = 5000
FEW_BYTES = 2000
"""Less than one column of all rows."""


@contextmanager
def opened_with_events() -> Iterator[Both]:
    with opened("east", "west") as both:
        columns = "(id BIGINT, kind VARCHAR, payload VARCHAR, took INTERVAL)"
        both.create("events", columns, "SHARD BY HASH (id) ON GROUPS (east, west)")
        values = "range, 'K' || range % 100, repeat('x', 200), to_seconds(range)"
        both.change(f"INSERT INTO events SELECT {values} FROM range({ROWS})")
        yield both


@pytest.fixture
def events() -> Iterator[Both]:
    with opened_with_events() as both:
        yield both


def define(both: Both, sql: str) -> None:
    both.session.execute(sql)
    both.plain.execute(sql)


@pytest.mark.parametrize("temporary", ["", "TEMP"])
def test_views_and_macros_are_pushed_down(events: Both, temporary: str) -> None:
    define(events, f"CREATE {temporary} MACRO digit(x) AS x % 10")
    define(events, f"CREATE {temporary} VIEW digits AS SELECT digit(id) AS d, payload FROM events")
    define(events, f"CREATE {temporary} MACRO below(n) AS TABLE FROM digits WHERE d < n")
    sql = "SELECT d, sum(length(payload)) FROM below(3) GROUP BY d"
    check(events, sql)
    assert analyzed(events, sql)["bytes"] < FEW_BYTES


@pytest.mark.slow
def test_a_table_sharded_by_directory_is_joined(events: Both) -> None:
    directory = "DIRECTORY (kind) (SHARD 0 VALUES ('K1', 'K2'), DEFAULT SHARD 1) ON GROUPS (east, west)"
    events.create("kinds", "(kind VARCHAR, weight INTEGER)", f"SHARD BY {directory}")
    events.change("INSERT INTO kinds VALUES ('K1', 1), ('K2', 2), ('K3', 3), (NULL, 4)")
    sql = "SELECT kind, sum(weight * id) FROM kinds LEFT JOIN events USING (kind) GROUP BY kind"
    for seed in range(4):
        with misestimated(seed):
            check(events, sql)
    assert analyzed(events, sql.replace("LEFT ", ""))["bytes"] < 3 * FEW_BYTES


def test_postgresqls_dialect_is_pushed_down(events: Both) -> None:
    events.session.execute("SET dialect = 'postgresql'")
    sql = "SELECT id / 2000 AS part, count(*) FROM events WHERE kind ~ '^K1' GROUP BY 1 ORDER BY 1"
    assert events.session.execute(sql).fetchall() == [(0, 220), (1, 220), (2, 110)]
    assert analyzed(events, sql)["bytes"] < FEW_BYTES


def test_the_fallback_moves_only_the_columns_and_rows_that_are_used(events: Both) -> None:
    sql = "WITH few AS (SELECT id FROM events WHERE lower(kind) = 'k7') SELECT median(id) FROM few"
    with patch.object(SessionEnvironment, "export", side_effect=UnsupportedError("no plan")):
        events.check(sql)
        assert not events.session.context.execution.plan.is_bound
        assert analyzed(events, sql)["bytes"] < FEW_BYTES


@pytest.mark.slow
def test_the_fallback_pushes_down_filters_that_sqlglot_would_rewrite(events: Both) -> None:
    events.change("UPDATE events SET payload = json_object('a.b', id, 'a', {'b': [id % 99]})")
    with patch.object(SessionEnvironment, "export", side_effect=UnsupportedError("no plan")):
        for condition in (
            "payload ->> 'a.b' = '7'",
            "id > 3 AND (payload -> 'a' -> 'b' ->> 0) = '7' AND id ** 2 BETWEEN 1 AND 90000 -- note",
            "(kind ~ '^K7$' OR kind ^@ upper('k99')) AND id < 500 ORDER BY id",
            "NOT kind[2:] != '7' AND id < 500",
        ):
            sql = f"SELECT id, payload ->> 'a' FROM events WHERE {condition}"
            events.check(sql)
            assert analyzed(events, sql)["bytes"] < FEW_BYTES, condition
        define(events, "CREATE TEMP MACRO len(x) AS 9")
        events.check("SELECT count(payload ->> 'a') FROM events WHERE len(kind) = 9")


def test_a_filter_of_the_fallback_does_not_fail_for_rows_that_the_query_excludes(events: Both) -> None:
    sql = (
        "SELECT count(*) FROM events WHERE id IN (SELECT 7) AND kind = 'K7' AND CAST(kind[2:] AS INTEGER) = 7"
    )
    events.change("INSERT INTO events (id, kind) VALUES (-1, 'no number')")
    with patch.object(SessionEnvironment, "export", side_effect=UnsupportedError("no plan")):
        events.check(sql)
        events.check(sql.replace("kind[2:]", "substr(kind, 2)"))


def test_a_wide_pivot_in_a_temporary_view_moves_only_its_columns(events: Both) -> None:
    kinds = ", ".join(f"'K{number}'" for number in range(100))
    define(events, f"CREATE TEMP VIEW wide AS PIVOT (SELECT kind FROM events) ON kind IN ({kinds})")
    events.check("SELECT K7 FROM wide")
    events.check("SELECT K7, payload FROM wide, events WHERE id = ?", [7])
    assert analyzed(events, "SELECT K7 FROM wide")["bytes"] < 20 * ROWS


@pytest.mark.parametrize("isolation", [None, "READ COMMITTED", "REPEATABLE READ"])
def test_the_fallback_reads_tables_whose_names_it_cannot_replace(events: Both, isolation: str | None) -> None:
    events.create("kinds", "(kind VARCHAR COLLATE NOCASE)", "REFERENCE ON GROUPS (east, west)")
    events.change("INSERT INTO kinds VALUES ('k1')")
    define(events, "CREATE TEMP MACRO below(n) AS TABLE FROM events WHERE id < n")
    define(events, "CREATE TEMP MACRO latest() AS (SELECT max(id) FROM events)")
    define(events, "CREATE TEMP VIEW renamed(a, b) AS FROM main.events")
    if isolation:
        events.session.execute(f"BEGIN ISOLATION LEVEL {isolation}")
    events.change("DELETE FROM events WHERE id = 2")
    with patch.object(SessionEnvironment, "export", side_effect=UnsupportedError("no plan")):
        for sql in (
            "FROM below(4)",
            "SELECT latest()",
            "SELECT max(b) FROM renamed",
            "SELECT sum(#1) FROM events JOIN kinds USING (kind)",
            "FROM kinds, query_table('events') WHERE id = 1",
            "FROM query('FROM events') WHERE id = 1",
        ):
            events.check(sql)
        assert events.session.execute("FROM below(5000), range(100)").fetchone()
    check(events, "SELECT count(*) FROM events")
    with (
        patch.object(SessionEnvironment, "export", side_effect=UnsupportedError("no plan")),
        pytest.raises(Error, match="convert"),
    ):
        events.session.execute("SELECT b::INTEGER FROM renamed").fetchall()
    if isolation:
        events.session.execute("ROLLBACK")
    assert check(events, "SELECT max(id) FROM events").fragments()


@pytest.fixture(scope="module")
def with_macros() -> Iterator[Both]:
    """Yield a shared database for queries that use the fallback and modify nothing."""
    with opened_with_events() as events:
        define(events, "CREATE TEMP VIEW sevens AS FROM events WHERE kind = 'K7'")
        define(events, "CREATE MACRO below(n) AS TABLE FROM events WHERE id < n")
        define(events, "CREATE MACRO latest(k) AS (SELECT max(e.id) FROM events AS e WHERE e.kind = k)")
        yield events


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT sum(id) FROM sevens",
        "SELECT sum(a.id + b.id) FROM below(9) AS a, below(20) AS b",
        "SELECT latest('K7')",
        "WITH few AS (FROM events WHERE kind = 'K7') SELECT max(id) FROM few",
        "SELECT sum(id) FROM events JOIN range(99) ON range = id WHERE kind = 'K7'",
        "SELECT a.id, b.id FROM events a, events b WHERE a.id < 2 AND lower(b.kind) = 'k7'",
        "SELECT id FROM query('FROM events WHERE id < 9')",
    ],
)
def test_the_fallback_filters_and_projects_inside_views_macros_and_stars(with_macros: Both, sql: str) -> None:
    with patch.object(SessionEnvironment, "export", side_effect=UnsupportedError("no plan")):
        with_macros.check(sql)
        assert analyzed(with_macros, sql)["bytes"] < FEW_BYTES


@pytest.mark.slow
def test_the_fallback_keeps_implicitly_used_columns(events: Both) -> None:
    define(events, "CREATE VIEW few AS FROM events WHERE id < 3")
    define(events, "CREATE MACRO below(n) AS TABLE FROM events WHERE id < n")
    define(events, "CREATE MACRO longest(c) AS TABLE SELECT max(length(c)) AS n FROM events")
    with patch.object(SessionEnvironment, "export", side_effect=UnsupportedError("no plan")):
        for sql in (
            "SELECT few FROM few",
            "SELECT to_json(x) FROM (FROM few) AS x",
            "SELECT c FROM few AS f(a, b, c)",
            "SELECT count(*) FROM (SELECT DISTINCT * FROM few)",
            "SELECT count(*) FROM (FROM few EXCEPT FROM below(1))",
            "SELECT max(COLUMNS('pay')) FROM few",
            "SELECT count(*) FROM below(2), below(2 + 3)",
            "SELECT n FROM longest(payload)",
            "SELECT count(*) FROM few, memory.main.events",
            "SELECT count(*) FROM few, query_table('ev' || 'ents')",
            "SELECT count(*) FROM (SELECT 1 AS id) SEMI JOIN events ON kind = 'K7' WHERE id = 1",
            "SELECT count(DISTINCT rowid) FROM events WHERE kind = 'K7'",
        ):
            events.check(sql)


@pytest.mark.parametrize("is_exported", [True, False])
def test_a_view_reads_its_own_table_whatever_hides_the_name(events: Both, is_exported: bool) -> None:
    define(events, "CREATE SCHEMA s")
    events.create("s.events", "(id BIGINT)", "SHARD BY HASH (id) ON GROUPS (east, west)")
    events.change("INSERT INTO s.events VALUES (7)")
    define(events, "CREATE VIEW s.total AS SELECT sum(id) FROM events")
    define(events, "CREATE VIEW total AS SELECT sum(id) FROM events")
    with (
        nullcontext()
        if is_exported
        else patch.object(SessionEnvironment, "export", side_effect=UnsupportedError("no plan"))
    ):
        events.check("FROM s.total")
        events.check("WITH events AS (SELECT 1 AS id) FROM total")


def test_bitstring_agg_takes_its_bounds_from_the_whole_column(events: Both) -> None:
    events.check("SELECT bitstring_agg(id) FROM events")
    events.check("SELECT bitstring_agg(id) FROM events WHERE kind = 'K7'")
    check(events, "SELECT bitstring_agg(id, 0, 5000) FROM events")


def test_intervals_are_checked_before_they_leave_a_group(events: Both) -> None:
    check(events, "SELECT max(took) FROM events")
    with pytest.raises(Error, match="292 years"):
        events.session.execute("SELECT id, to_hours(3000000 + id) FROM events").fetchall()


def test_nested_booleans_and_uuids_are_shuffled(events: Both) -> None:
    value = "{'odd': id % 2 = 1, 'ids': [CAST(md5(kind) AS UUID)]}"
    sql = f"SELECT count(*), max(n) FROM (SELECT {value} AS v, count(*) AS n FROM events GROUP BY v)"
    plans = []
    for seed in range(6):
        with misestimated(seed):
            plans.append(check(events, sql))
    assert any(plan.moves() for plan in plans)


def test_no_memory_estimate_is_attempted_for_a_fragment_that_reads_moved_rows(events: Both) -> None:
    with (
        patch.object(memory, "_OVERHEAD_FACTOR", 1 << 60),
        patch.object(memory_estimate, "estimate_memory_bytes", return_value=0) as asked,
    ):
        assert check(events, "SELECT count(*) FROM events a JOIN events b ON a.id = b.id + 1").moves()
    assert {"move_" in call.args[2] for call in asked.call_args_list} == {False}


def test_a_pivot_that_does_not_list_its_values_is_explained(events: Both) -> None:
    sql = "PIVOT (SELECT kind, id FROM events WHERE id < 3) ON kind USING sum(id)"
    assert 0 < analyzed(events, sql)["bytes"] < FEW_BYTES
    assert {row[0] for row in events.session.execute(f"EXPLAIN ROUTE {sql}").fetchall()} == {"events"}


def test_no_aggregate_states_travel_between_versions_of_duckdb(events):
    sql = "SELECT kind, round(stddev(id)) FROM events GROUP BY kind ORDER BY kind"
    expected = events.session.execute(sql).fetchall()
    assert events.session.context.execution.plan.is_bound
    with patch.object(group_plans, "_has_several_duckdb_versions", lambda _: True):
        assert events.session.execute(sql).fetchall() == expected
        assert not events.session.context.execution.plan.is_bound
