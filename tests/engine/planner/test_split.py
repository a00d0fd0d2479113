"""These tests check when aggregates are pushed down to the shards."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.planner.split import MAX_GROUPS, MAX_REPEATED_ROWS
from duckraft.engine.planner.tier import Tier


@pytest.mark.slow
@pytest.mark.parametrize(("groups", "tier"), [(10, Tier.SPLIT), (MAX_GROUPS * 8, Tier.GATHER)])
def test_aggregates_with_many_groups_run_in_one_phase(groups: int, tier: Tier) -> None:
    with Database.open() as database, database.session() as session:
        session.execute("CREATE TABLE t (k BIGINT, g BIGINT) SHARD BY HASH (k)")
        session.execute(f"INSERT INTO t SELECT range, range % {groups} FROM range({MAX_GROUPS * 16})")
        query = "SELECT g, count(*), sum(k) FROM t GROUP BY g"
        plan = session.plan(query)
        assert plan.tier is tier, plan.reason
        assert len(session.execute(query).fetchall()) == groups


@pytest.mark.parametrize(
    "group",
    ["date_trunc('month', day)", "datetrunc('Month', day)", "datediff('week', DATE '2026-01-01', day)"],
)
def test_grouping_by_date_parts_is_pushed_down(group: str) -> None:
    with Database.open() as database, database.session() as session:
        session.execute("CREATE TABLE t (k BIGINT, day DATE) SHARD BY HASH (k)")
        session.execute("INSERT INTO t SELECT range, DATE '2026-01-01' + range::INT % 365 FROM range(4000)")
        query = f"SELECT {group} AS part, count(*) FROM t GROUP BY 1"
        plan = session.plan(query)
        assert plan.tier is Tier.SPLIT, plan.reason
        assert sum(count for _, count in session.execute(query).fetchall()) == 4000


@pytest.mark.slow
@pytest.mark.parametrize("binding", ["attached", "streamed"])
def test_a_macro_with_the_name_of_an_aggregate_does_not_merge_parts(binding: str) -> None:
    with Database.open(shards=4) as database, database.session() as session, database.session() as other:
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(20)")
        session.execute(f"SET duckraft_binding = '{binding}'")
        assert session.execute("SELECT count(*), max(k) FROM t").fetchall() == [(20, 19)]
        other.execute("CREATE MACRO sum(x) AS max(x)")
        other.execute("CREATE MACRO lower(x) AS 'x'")
        assert session.execute("SELECT count(*), max(k) FROM t").fetchall() == [(20, 19)]
        assert session.execute("SELECT sum(k), count(*) FROM t").fetchall() == [(19, 20)]


def test_a_macro_with_the_name_of_an_aggregate_leaves_the_others_to_the_shards() -> None:
    with Database.open(shards=4) as database, database.session() as session:
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(20)")
        session.execute("CREATE MACRO max(x) AS -1")
        query = "SELECT min(k), avg(k), stddev(k) > 5, count(*) FROM t"
        assert session.plan(query).tier is Tier.SPLIT
        assert session.execute(query).fetchall() == [(0, 9.5, True, 20)]
        assert session.execute("SELECT max(k), count(*) FROM t").fetchall() == [(-1, 20)]


def test_current_database_does_not_return_a_shard_name() -> None:
    with Database.open(shards=4) as database, database.session() as session:
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(20)")
        session.execute("SET duckraft_binding = 'streamed'")
        query = "SELECT count(*) FROM t WHERE current_database() = 'memory'"
        assert session.execute(query).fetchall() == [(20,)]


@pytest.mark.slow
@pytest.mark.parametrize("binding", ["attached", "streamed"])
def test_distinct_on_sees_the_groups_of_all_shards(binding: str) -> None:
    with Database.open(shards=4) as database, database.session() as session:
        session.execute("CREATE TABLE t (k INTEGER, v INTEGER) SHARD BY HASH (k)")
        session.execute("INSERT INTO t SELECT range, range % 2 FROM range(40)")
        session.execute(f"SET duckraft_binding = '{binding}'")
        query = "SELECT DISTINCT ON (v) v, k, count(*) FROM t GROUP BY k, v ORDER BY v, k"
        assert session.execute(query).fetchall() == [(0, 0, 1), (1, 1, 1)]


def test_positional_columns_refer_to_the_whole_table() -> None:
    with Database.open(shards=4) as database, database.session() as session:
        session.execute("CREATE TABLE t (k INTEGER, v INTEGER) SHARD BY HASH (k)")
        session.execute("INSERT INTO t SELECT range, 9 - range FROM range(10)")
        assert session.execute("SELECT #1 FROM t WHERE v < 2 ORDER BY v").fetchall() == [(9,), (8,)]
        assert session.execute("SELECT v FROM t ORDER BY #1 LIMIT 2").fetchall() == [(0,), (1,)]


def test_a_plan_follows_session_settings() -> None:
    with Database.open(shards=4) as database, database.session() as session, database.session() as other:
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(10)")
        query = "SELECT sum(k / 2) FROM t"
        other.execute("SET integer_division = true")
        assert other.execute(query).fetchall() == [(20,)]
        assert session.execute(query).fetchall() == [(22.5,)]
        assert other.execute(query).fetchall() == [(20,)]


def test_ascending_order_overrides_the_default_order() -> None:
    with Database.open(shards=4) as database, database.session() as session:
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(40)")
        session.execute("SET default_order = 'desc'")
        assert session.execute("SELECT k FROM t ORDER BY k ASC LIMIT 2").fetchall() == [(0,), (1,)]
        assert session.execute("SELECT k FROM t ORDER BY k LIMIT 2").fetchall() == [(39,), (38,)]


def test_an_order_by_ordinal_is_not_a_constant() -> None:
    with Database.open(shards=4) as database, database.session() as session:
        session.execute(
            "CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k, range % 3 AS v FROM range(40)"
        )
        query = "SELECT 3 AS part, count(*), v FROM t GROUP BY v ORDER BY 3 DESC"
        assert session.plan(query).tier is Tier.SPLIT
        assert [v for _, _, v in session.execute(query).fetchall()] == [2, 1, 0]


def test_similar_aggregates_are_not_merged() -> None:
    with Database.open(shards=4) as database, database.session() as session:
        session.execute("CREATE TABLE t (k INTEGER, j JSON) SHARD BY HASH (k)")
        session.execute("INSERT INTO t SELECT range, '[1, 2]' FROM range(10)")
        query = "SELECT sum((j->>'$[-1]')::INTEGER), sum((j->>'$[-2]')::INTEGER) FROM t"
        assert session.execute(query).fetchall() == [(20, 10)]
        assert session.execute("SELECT 1 FROM t HAVING true LIMIT 10").fetchall() == [(1,)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("SELECT (SELECT sum(t.k)) FROM t LIMIT 9", [(4950,)]),
        ("SELECT DISTINCT (SELECT max(k) FROM r) FROM t", [(99,)]),
        ("SELECT count(*), (SELECT (SELECT sum(k))) FROM t", [(100, 4950)]),
        ("SELECT DISTINCT (SELECT max(g + k - k) FROM r) FROM t", [(7,)]),
    ],
)
def test_an_outer_aggregate_in_a_subquery_covers_all_shards(query, expected) -> None:
    with Database.open(shards=4) as database, database.session() as session:
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(100)")
        session.execute("CREATE TABLE r REFERENCE AS SELECT 7 AS g")
        assert session.execute(query).fetchall() == expected


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("SELECT 1 FROM t GROUP BY ALL", [(1,)] * 3),
        ("SELECT 'none', count(*) FROM t WHERE k % 9 = 8 GROUP BY ALL", [("none", 0)]),
    ],
)
def test_group_by_all_does_not_group_by_constants(query, expected) -> None:
    with Database.open(shards=4) as database, database.session() as session:
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(3)")
        assert session.execute(query).fetchall() == expected


@pytest.mark.slow
@pytest.mark.parametrize(("days", "tier"), [(10, Tier.SPLIT), (MAX_REPEATED_ROWS, Tier.GATHER)])
def test_a_large_reference_table_is_joined_once_and_not_on_each_shard(days: int, tier: Tier) -> None:
    with Database.open(shards=4) as database, database.session() as session:
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(20)")
        session.execute(f"CREATE TABLE days REFERENCE AS SELECT range AS day FROM range({days})")
        query = "SELECT count(*) FROM t JOIN days ON day = k % 10"
        assert session.plan(query).tier is tier
        assert session.execute(query).fetchall() == [(20,)]
        session.execute("SET duckraft_binding = streamed")
        assert session.plan(query).tier is Tier.SPLIT


def test_an_abandoned_pushdown_leaves_its_block_unchanged() -> None:
    with Database.open(shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT 1 AS k, 2 AS v")
        query = "SELECT *, count(*) FROM t GROUP BY ALL"
        assert session.plan(query).tier is Tier.GATHER
        assert session.execute(query).fetchall() == [(1, 2, 1)]
