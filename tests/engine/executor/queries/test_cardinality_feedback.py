"""Cardinality feedback improves a misestimated plan on its second run."""

from __future__ import annotations

import json
from collections.abc import Callable

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.results.query_start import always
from duckraft.engine.planner.tier import Tier
from duckraft.engine.session import Session
from tests.engine.cluster.distributed.in_process import InProcess
from tests.support.pending_rows import flush

pytestmark = pytest.mark.slow

FEW = "SELECT v % 7 AS g, sum(id) FROM t GROUP BY g"
"""DuckDB takes an expression to have as many values as its column."""
JOIN = "SELECT t.id, u.id FROM t JOIN u ON t.v = u.v WHERE t.kind = 0 AND u.kind > 0"
"""An equality is taken to leave fewer rows than a range. Here it leaves nearly all, and the range three."""


def fill(session: Session, where: str = "") -> None:
    for name in "tu":
        session.execute(f"CREATE TABLE {name} (id BIGINT, v BIGINT, kind INTEGER) SHARD BY HASH (id) {where}")
        session.execute(f"INSERT INTO {name} SELECT i, i + 1, i % 10000 = 0 FROM range(30000) r(i)")


def learned(session: Session, sql: str) -> list[str]:
    return [line for (line,) in session.execute(f"EXPLAIN {sql}") if line.startswith("  learned: ")]


@pytest.mark.parametrize(
    "read",
    [
        lambda session: session.execute(FEW).fetchall(),
        lambda session: session.execute(FEW, arrow=always).fetch_arrow_table(),
        lambda session: session.execute(FEW, arrow=always).keep(100),
        lambda session: session.execute(FEW).take_all(lambda rows: rows.fetchnumpy()),
        lambda session: session.execute(f"EXPLAIN ANALYZE {FEW} ORDER BY 2 LIMIT 1"),
    ],
    ids=["values", "arrow", "put aside", "arrays", "profile"],
)
def test_aggregation_is_pushed_down_once_few_groups_are_observed(
    session: Session, read: Callable[[Session], object]
) -> None:
    fill(session)
    assert (session.plan(FEW).tier, learned(session, FEW)) == (Tier.GATHER, [])
    read(session)
    assert session.plan(FEW).tier is Tier.SPLIT
    assert learned(session, FEW)[0].startswith("  learned: about 7 groups, instead of the estimated ")
    assert len(session.execute(FEW).fetchall()) == 7
    assert session.context.execution.was_known


@pytest.mark.not_slow
def test_the_profile_of_a_slow_query_reports_its_groups(session: Session) -> None:
    fill(session)
    session.execute("SET slow_query_threshold = 0")
    sql = f"{FEW} HAVING sum(id) > 0 ORDER BY 2 LIMIT 1"
    for _ in range(2):  # The second one is profiled.
        assert session.plan(sql).tier is Tier.GATHER
        session.execute(sql).fetchall()
    assert session.plan(sql).tier is Tier.SPLIT


def test_partial_results_give_no_feedback(session: Session) -> None:
    fill(session)
    many = "SELECT v, count(*) FROM t GROUP BY v"
    session.execute(many).fetchmany(5)
    for sql in (f"{many} LIMIT 5", f"{many} HAVING count(*) > 1", f"SELECT count(*) FROM ({many})"):
        session.execute(sql).fetchall()
        session.execute(f"EXPLAIN ANALYZE {sql}")
    assert len(session.database.gateway.statistics.estimates) == 0


@pytest.mark.usefixtures("rows_stay_pending")
def test_a_join_over_streams_needs_no_feedback_since_it_is_sampled(session: Session) -> None:
    fill(session)
    session.execute("SET duckraft_binding = 'streamed'")
    session.execute(f"EXPLAIN {JOIN}")  # No empty sample may be kept while the rows are pending.
    flush(session.database)
    assert session.execute(JOIN).fetchall() == []
    assert 0 < session.context.execution.bytes < 1000


def test_sampling_limits_the_shuffle_of_a_distributed_join_on_its_first_run(
    database: Database,
) -> None:
    with Database.open(shards=1) as east, Database.open(shards=1) as west, database.session() as session:
        database.gateway.groups = InProcess({"east": east, "west": west})
        fill(session, "ON GROUPS (east, west)")
        plan = json.loads(session.execute(f"EXPLAIN (ANALYZE, FORMAT json) {JOIN}").fetchall()[0][0])
        assert plan["rows"] == 0
        assert plan["bytes"] < 5000  # The rows of t are 480,000.
