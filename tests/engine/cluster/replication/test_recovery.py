"""A node restarts a DuckDB instance that has failed from its own Raft log, and keeps its role."""

from __future__ import annotations

import threading

import pytest

from duckraft.engine.errors import Error
from tests.engine import duckdb_faults
from tests.engine.duckdb_faults import FAULTS, Injection, call_filter, internal_error, is_statement_thread
from tests.support.waiting import until

from .in_process import Members, others


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("on_replica", [False, True])
@pytest.mark.parametrize("scenario", ["commit", "prepared", "flush", "ddl"])
def test_a_failed_commit_of_duckdb_loses_nothing(tmp_path, scenario, on_replica, fault):
    trial = duckdb_faults.in_cluster(tmp_path, scenario, fault, on_replica=on_replica, only="COMMIT")
    assert trial.counts["faults"]


@pytest.mark.slow
def test_large_aborted_and_prepared_loads_are_replayed_as_they_were(tmp_path):
    def load(first):
        return f"INSERT INTO t SELECT i, md5(i::VARCHAR) FROM range({first}, {first + 60_000}) r(i)"

    with Members(tmp_path, count=2) as members:
        primary = members.primary()
        (replica,) = others(members, primary)
        primary.database.gateway.transactions.prepared.may_log_by_reference = lambda: True
        session = primary.database.session()
        for sql in (
            *("CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR) SHARD BY HASH (id)", load(0), "CHECKPOINT"),
            *("BEGIN", load(100_000), "ROLLBACK", load(200_000)),
            *("BEGIN", load(300_000), "PREPARE TRANSACTION 'p'"),
        ):
            session.execute(sql)
        replica.caught_up()
        for member in (primary, replica):
            internal_error(member.database.gateway.instance)
            assert member.run("SELECT count(*) FROM t") == [(120_000,)]
        session.execute("COMMIT PREPARED 'p'")
        replica.caught_up()
        for member in (primary, replica):
            assert member.run("SELECT count(*), max(id) FROM t") == [(180_000, 359_999)]
            assert member.failures == []


@pytest.mark.slow
def test_a_primary_that_is_deposed_during_its_restart_leaves_its_ddl_to_the_next(tmp_path):
    with Members(tmp_path) as members:
        old = members.primary()
        old.run(duckdb_faults.TABLE)
        gateway, may_restart = old.database.gateway, threading.Event()
        supervisor = gateway.transactions.supervisor
        supervisor.restart = lambda restart=supervisor.restart: may_restart.wait() and restart()
        injection = Injection(
            "internal", set(), lambda: gateway.instance, call_filter(is_statement_thread, "COMMIT")
        )
        try:
            with injection.active(), pytest.raises(Error):
                old.run("DROP TABLE t")
            members.cut.add(old.number)
            members.primary().run("CREATE TABLE u AS SELECT 1 AS a")
            members.cut.clear()
            until(lambda: not old.replica.journal.driver.status().leads)
        finally:
            may_restart.set()
        supervisor.wait()
        old.caught_up()
        assert (old.run("FROM u"), old.failures) == ([(1,)], [])
