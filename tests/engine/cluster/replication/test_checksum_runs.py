"""A checksum run starts from a snapshot, and its result can be requested before or after that."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.admin.measurements.checksums import ChecksumSnapshot
from duckraft.engine.cluster.replication import checksum_runs
from duckraft.engine.cluster.replication.checksum_runs import ChecksumRuns
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError, QueryCanceledError
from duckraft.engine.gateway.gateway import Gateway
from duckraft.engine.session import Session
from tests.engine.admin.support import sqlstate_of


@pytest.fixture
def runs(database: Database, session: Session) -> Iterator[ChecksumRuns]:
    session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    session.execute("INSERT INTO t SELECT range FROM range(10)")
    found = ChecksumRuns(database.gateway)
    yield found
    found.close()


def test_a_run_reports_the_snapshot_at_its_start(
    database: Database, session: Session, runs: ChecksumRuns
) -> None:
    with ChecksumSnapshot(database.gateway) as moment:
        expected = moment.checksums()
    with ThreadPoolExecutor(1) as asking:
        early = asking.submit(runs.result, "a", 60.0)
        runs.begin("a", 17)
        session.execute("DELETE FROM t")
        runs.begin("b", 18)
        assert early.result() == runs.result("a", 60.0) == (17, expected)
    position, found = runs.result("b", 60.0)
    assert position == 18
    assert {one.rows for one in found.values()} == {0}


def test_a_run_that_does_not_start_in_time_is_reported(runs: ChecksumRuns) -> None:
    assert sqlstate_of(lambda: runs.result("never", 0.01)) == "57P03"


def test_a_failed_snapshot_fails_only_the_requester(
    monkeypatch: pytest.MonkeyPatch, runs: ChecksumRuns
) -> None:
    def full(_: Gateway) -> ChecksumSnapshot:
        raise OperationalError("out of memory", sqlstate="53200")

    monkeypatch.setattr(checksum_runs, "ChecksumSnapshot", full)
    runs.begin("a", 17)
    assert sqlstate_of(lambda: runs.result("a", 60.0)) == "53200"


def test_old_runs_are_forgotten(runs: ChecksumRuns) -> None:
    for number in range(checksum_runs.RETAINED_RUNS + 1):
        runs.begin(str(number), number)
    assert runs.result("1", 60.0)[0] == 1
    assert sqlstate_of(lambda: runs.result("0", 0.01)) == "57P03"


@pytest.mark.slow
def test_closing_stops_active_runs(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE large (v VARCHAR) SHARD BY EVENLY")
    session.execute("INSERT INTO large SELECT repeat('x', 1000) FROM range(300_000)")
    runs = ChecksumRuns(database.gateway)
    for run in ("a", "b"):
        runs.begin(run, 1)
    runs.close()
    with pytest.raises(QueryCanceledError):
        runs.result("b", 0)
