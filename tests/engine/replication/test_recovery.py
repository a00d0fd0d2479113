"""A node restarts a DuckDB instance that has failed from its own Raft log, and keeps its role."""

from __future__ import annotations

import pytest

from tests.engine import duckdb_faults
from tests.engine.duckdb_faults import FAULTS, internal_error

from .in_process import Members, others


@pytest.mark.quick_cases(1)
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
        primary.database.gateway.transactions.prepared.may_log_once = lambda: True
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
