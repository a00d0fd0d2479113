"""Commits, checkpoints and replay get memory beyond the limit, and queries pay for it."""

from __future__ import annotations

import logging
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.adapter.memory_budget import MemoryBudget, Usage, choose_victim
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.monitoring.alerts.builtin import COMMON_RULES
from tests.engine.damage import error_of
from tests.engine.legacy_tables import legacy_tables

LIMIT = "SELECT current_setting('memory_limit')"
MB = 1_000_000


def rows(session, sql):
    return session.execute(sql).fetchall()


@pytest.mark.parametrize(
    ("setting", "is_raised"), [("20MB", True), ("2GB", False), (None, False), ("-1", False)]
)
def test_the_limit_is_raised_only_while_memory_is_short(monkeypatch, setting, is_raised):
    monkeypatch.setattr(MemoryBudget, "_is_under_pressure", False)  # Other tests run out of memory.
    with closing(duck.open_instance(1, setting)) as instance, instance.cursor() as connection:
        budget, before = MemoryBudget(), duck.rows(connection, LIMIT)
        budget.attach(instance, setting)
        with budget.reserve():
            assert (duck.rows(connection, LIMIT) != before) == is_raised
        assert duck.rows(connection, LIMIT) == before
        budget.attach(None)


def test_run_with_reserve_may_exceed_the_limit():
    with closing(duck.open_instance(1, "5MB")) as instance, instance.cursor() as connection:
        budget, sql = MemoryBudget(), "SELECT len(list(i)) FROM range(6000000) r(i)"
        budget.attach(instance, "5MB")
        assert error_of(lambda: duck.rows(connection, sql)).sqlstate == "53200"
        assert budget.run_with_reserve(lambda: duck.rows(connection, sql)) == [(6_000_000,)]
        assert error_of(lambda: duck.rows(connection, sql)).sqlstate == "53200"
        budget.attach(None)


def test_a_checkpoint_and_a_replay_exceed_a_limit_that_is_too_small_for_them(tmp_path):
    with Database.open(tmp_path / "db", shards=1, threads=1) as database:
        session = database.session()
        session.execute("CREATE TABLE t AS SELECT repeat(md5(i::VARCHAR), 100000) AS s FROM range(2) r(i)")
        shutil.copytree(tmp_path / "db", tmp_path / "crashed")
        session.execute("SET memory_limit = '3MB'")
        session.execute("CHECKPOINT")
        assert rows(session, LIMIT) == [("2.8 MiB",)]
        assert database.gateway.transactions.supervisor.generation == 0
    with Database.open(tmp_path / "crashed", threads=1, memory_limit="3MB") as database:
        assert rows(database.session(), "SELECT count(*) FROM t") == [(2,)]


def test_a_query_that_takes_the_reserve_is_canceled():
    with Database.open(threads=1, memory_limit="30MB") as database, ThreadPoolExecutor(1) as pool:
        session = database.session()
        with database.gateway.transactions.memory.reserve(is_long=True):
            hungry = pool.submit(
                rows, session, "SELECT len(list(md5(i::VARCHAR))) FROM range(100000000) r(i)"
            )
            error = error_of(hungry.result)
        assert (error.sqlstate, error.message[:41]) == ("53200", "out of memory: the statement was canceled")
        assert rows(session, "SELECT 1") == [(1,)]


@pytest.mark.slow
def test_a_table_whose_index_has_outgrown_the_limit_takes_no_loads_and_stays_usable(
    tmp_path, tmp_path_factory, caplog
):
    load = "INSERT INTO {} SELECT uuid() FROM range(50000)"
    with Database.open(tmp_path, shards=2, threads=1, memory_limit="24MB") as database:
        session, loads = database.session(), 0
        with legacy_tables():
            session.execute("CREATE TABLE t (id UUID PRIMARY KEY)")
        session.execute("CREATE TABLE heap (id UUID)")
        refusals = 0
        with caplog.at_level(logging.WARNING):
            # Near the limit the outcome depends on when memory was measured, so the refusals must be consecutive.
            for _ in range(40):
                try:
                    session.execute(load.format("t"))
                    loads, refusals = loads + 1, 0
                except OperationalError as error:
                    if error.sqlstate != "53200":
                        raise
                    refusals = refusals + 1 if "outgrown" in error.message else 0
                if refusals == 4:
                    break
        assert refusals == 4
        assert "exceeding memory_limit (24 MB)" in caplog.text
        alert = next(f"SELECT {rule.condition}" for rule in COMMON_RULES if rule.name == "legacy_indexes")
        assert rows(session, alert) == [(True,)]
        session.execute(load.format("heap"))
        assert rows(session, "SELECT count(*), count(id) FROM t") == [(loads * 50_000,) * 2]
        for emptying in ("TRUNCATE t", "DELETE FROM t"):  # A group gets the second for a distributed table.
            session.execute("BEGIN")
            session.execute(emptying)
            assert rows(session, "SELECT count(*) FROM t") == [(0,)]
            session.execute("ROLLBACK")
    copy = shutil.copytree(tmp_path, tmp_path_factory.mktemp("rewritten") / "db")
    with Database.open(copy, threads=1, memory_limit="24MB") as database, database.session() as session:
        session.execute("REWRITE t")
        session.execute(load.format("t"))
        assert rows(session, "SELECT count(*) FROM t") == [((loads + 1) * 50_000,)]
        assert rows(session, alert) == [(False,)]
    with Database.open(tmp_path, threads=1, memory_limit="24MB") as database:
        session = database.session()
        assert rows(session, "SELECT count(*) FROM t") == [(loads * 50_000,)]
        session.execute("TRUNCATE t")
        session.execute(load.format("t"))
        session.execute("DROP TABLE t")
        assert database.gateway.transactions.supervisor.generation == 0


@dataclass(frozen=True)
class Statement:
    began_s: float
    cpu_s: float


def test_the_largest_statement_is_the_youngest_that_had_the_time_to_take_the_memory():
    samples = [Usage(at_s, query_bytes=size * MB) for at_s, size in enumerate([5, 5, 5, 100, 200])]
    long_scan, hungry, starved, new = (
        Statement(0, 4),
        Statement(2.5, 1),
        Statement(2.6, 0.01),
        Statement(4.1, 0.5),
    )
    assert choose_victim([long_scan, hungry, starved, new], samples, 10 * MB) is hungry
    assert choose_victim([starved, new], samples, 10 * MB) is None
