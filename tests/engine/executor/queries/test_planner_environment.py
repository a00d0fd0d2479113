"""The exchange stage plans joins of local shards, and the executor runs what it plans."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.executor.queries import queries
from duckraft.engine.gateway.shards.binding import attached_sql
from duckraft.engine.planner.plan import ExchangeKind
from tests.engine.planner.distributed.estimates import JOINS, favoring, misestimated

MOVING = (
    "SELECT count(*), sum(a.v) FROM a JOIN b ON a.v = b.v",
    "SELECT count(*), count(b.k) FROM a LEFT JOIN b ON a.v = b.k WHERE a.k % 3 = 0",
    "SELECT count(*), count(a.k) FROM a RIGHT JOIN b ON a.k = b.v + 190",
    "SELECT count(*), count(a.k), count(b.k) FROM a FULL JOIN b ON a.v = b.v",
    "SELECT count(*) FROM a ANTI JOIN b ON a.v = b.v",
    "SELECT a.k, b.k FROM a JOIN b ON a.v = b.v ORDER BY ALL LIMIT 5",
    "SELECT max(r.name), count(*) FROM a JOIN b ON a.v = b.v JOIN r ON r.k = b.k",
    "SELECT count(*) FROM a JOIN b ON a.v = b.v JOIN c ON c.k = b.k WHERE c.k >= 10",
)
OTHERS = (
    "WITH s AS (SELECT v, count(*) n FROM a GROUP BY v) SELECT sum(x.n) FROM s x, s y, b WHERE x.v = y.n AND b.v = y.v",
    "SELECT k FROM a WHERE v > (SELECT avg(v) FROM b WHERE b.k = a.v) ORDER BY k",
    "SELECT count(*) FROM a JOIN (FROM b ORDER BY k LIMIT 7) b USING (v)",
    "SELECT count(*) FROM (FROM a UNION ALL FROM c) u JOIN b USING (v)",
)


@pytest.fixture(scope="module")
def database():
    with Database.open() as database, database.session() as session:
        layouts = {
            "a": "HASH (k) SHARDS 4",
            "b": "HASH (k) SHARDS 3",
            "c": "RANGE (k) (VALUES LESS THAN (10), MAXVALUE)",
        }
        for step, (name, layout) in enumerate(layouts.items(), start=2):
            values = f"SELECT range k, nullif(range * {step} % 60, 0) v FROM range(200)"
            session.execute(f"CREATE TABLE {name} SHARD BY {layout} AS {values}")
        session.execute("CREATE TABLE r REFERENCE AS SELECT range k, 'r' || range AS name FROM range(50)")
        yield database


@pytest.fixture
def session(database, monkeypatch):
    monkeypatch.delattr(queries, "_run_original")  # It would hide a plan that fails.
    with database.session() as session:
        yield session


def streamed_plan(session, sql, parameters=None):
    session.execute("RESET duckraft_binding")
    expected = session.execute(sql, parameters)
    columns, rows = expected.columns, expected.fetchall()
    session.execute("SET duckraft_binding = streamed")
    result = session.execute(sql, parameters)
    assert (result.columns, result.fetchall()) == (columns, rows)
    return session.context.execution.plan


@pytest.mark.parametrize("kind", JOINS)
@pytest.mark.parametrize("sql", MOVING)
def test_large_tables_are_joined_on_the_shards(session, sql, kind):
    with favoring(kind):
        assert streamed_plan(session, sql).moves()


@pytest.mark.parametrize("sql", MOVING + OTHERS)
def test_the_plan_for_replicas_computes_its_exchanges_itself(session, sql):
    expected = session.execute(sql).fetchall()
    with favoring(ExchangeKind.REPARTITION):
        plan = queries._run_planner(session.context, sql, None, on_replicas=True).plan
    assert plan.moves() or sql in OTHERS
    assert duck.rows(session.context.connections.gateway, attached_sql(plan)) == expected


def test_replicas_do_not_each_pick_their_own_arbitrary_rows(session):
    sql = "SELECT count(*) FROM a JOIN (FROM b LIMIT 7) b USING (v)"
    with favoring(ExchangeKind.BROADCAST):
        assert not queries._run_planner(session.context, sql, None, on_replicas=True).plan.moves()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_any_statistics_give_the_same_rows(session, seed):
    with misestimated(seed):
        moves = [streamed_plan(session, sql).moves() for sql in MOVING + OTHERS]
    assert any(moves)


def test_parameters_are_bound_into_the_plan(session):
    with favoring(ExchangeKind.BROADCAST):
        for bound in (5, 150):
            assert streamed_plan(session, f"{MOVING[0]} WHERE b.k < ?", [bound]).moves()


def test_samples_find_the_side_that_a_filter_makes_small(session):
    for name in "xy":
        session.execute(
            f"CREATE TABLE {name} SHARD BY HASH (k) SHARDS 2 AS SELECT range k, -range v FROM range(200000)"
        )
    for name in "xy":
        (move,) = streamed_plan(
            session, f"SELECT count(*) FROM x JOIN y USING (v) WHERE {name}.k % 1000 = 0"
        ).moves()
        assert (move.kind, move.source.routes[0].name) == (ExchangeKind.BROADCAST, name)


def test_a_transaction_that_has_written_gathers_and_sees_its_own_rows(session):
    ((before, _),) = session.execute(MOVING[0]).fetchall()
    for sql in ("BEGIN", "INSERT INTO a VALUES (500, 999)", "INSERT INTO b VALUES (501, 999)"):
        session.execute(sql)
    with favoring(ExchangeKind.REPARTITION):
        assert not streamed_plan(session, MOVING[0]).moves()
        assert session.execute(MOVING[0]).fetchall()[0][0] == before + 1
