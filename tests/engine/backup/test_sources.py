"""A cluster's archive has no gaps, despite failovers and store outages of any length."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.archive.timeline import timelines
from duckraft.engine.backup import relay, shipper
from duckraft.engine.backup.point_in_time import Target
from duckraft.engine.cluster.replication import journal, replica
from duckraft.engine.consensus.raft.state import Settings
from duckraft.engine.errors import Error
from duckraft.engine.wal.log_clock import now_us
from tests.engine.backup.archive_support import (
    archive_unavailable,
    archiver_of,
    files_in,
    restore_files,
    restored,
    rows,
)
from tests.engine.cluster.replication.in_process import Members
from tests.support.waiting import until

pytestmark = pytest.mark.slow

_LOAD = "INSERT INTO t SELECT hash(range) // 2 FROM range(200000)"


@pytest.fixture
def members(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Members]:
    """Provide three nodes with an archive, which compact their Raft logs as early as possible."""
    monkeypatch.setattr(journal, "SETTINGS", Settings(trailing_entries=4))
    monkeypatch.setattr(replica, "COMPACT_ENTRIES", 0)  # Also if no entry follows a partial compaction.
    monkeypatch.setattr(replica, "_COMPACT_S", 0.1)
    monkeypatch.setattr(shipper, "INTERVAL_S", 0.05)
    monkeypatch.setattr(relay, "REPLICA_WAIT_S", 0.2)
    with Members(tmp_path) as members:
        members.primary().run("CREATE TABLE t (k BIGINT) SHARD BY HASH (k)")
        archiver_of(members.primary().database).configure(location=str(tmp_path / "archive"))
        yield members


def count(path: Path, target: Target) -> int:
    with restored(path, target) as session:
        return rows(session, "SELECT count(*) FROM t")[0][0]


def test_a_new_primary_archives_the_wal_that_the_old_one_could_not(members: Members, tmp_path: Path) -> None:
    old = members.primary()
    with archive_unavailable(tmp_path):
        old.run(_LOAD)
        loaded_us, loaded = now_us(), old.replica.journal.committed
        for key in range(8):
            old.run(f"INSERT INTO t VALUES ({key})")
        for member in members.running.values():  # Only its spool has the load now.
            until(lambda member=member: member.replica.journal.driver.entry(loaded) is None)
        members.cut.add(old.number)
        archiver_of(old.database)._stop_archiving(0)
        new = members.primary()
        new.run("INSERT INTO t VALUES (100)")
        until(lambda: archiver_of(new.database).status().error)
    archiver_of(new.database).flush()
    assert len(archiver_of(new.database).timeline().base_ids()) == 1
    assert (count(tmp_path, Target(loaded_us)), count(tmp_path, Target())) == (200_000, 200_009)


@pytest.mark.not_slow
def test_only_the_primary_archives_and_all_nodes_know_the_status(members: Members) -> None:
    primary = members.primary()
    primary.run("INSERT INTO t VALUES (1)")
    last = archiver_of(primary.database).flush().last
    other = archiver_of(next(one for one in members.running.values() if one is not primary).database)
    until(lambda: other.status().position >= last and other.status().backup_us)
    assert not other.status().is_sending
    with pytest.raises(Error, match="not the primary"):
        other.back_up()


def test_when_all_nodes_stop_the_archive_has_the_last_commit(members: Members, tmp_path: Path) -> None:
    members.primary().run("INSERT INTO t VALUES (1)")
    for number in list(members.running):
        members.stop(number)
    assert count(tmp_path, Target()) == 1


def test_a_copy_of_a_cluster_does_not_write_into_the_archive(tmp_path: Path) -> None:
    with Members(tmp_path, count=1) as members:
        archiver_of(members.primary().database).configure(location=str(tmp_path / "archive"))
        members.crash(1)  # It goes on with a copy of its files.
        assert "was copied" in archiver_of(members.primary().database).status().error


def test_a_rewound_cluster_starts_a_new_timeline(tmp_path: Path) -> None:
    with Members(tmp_path, count=1) as members:
        members.primary().run("CREATE TABLE t (k BIGINT)")
        archiver_of(members.primary().database).configure(location=str(tmp_path / "archive"))
        members.stop(1)
        snapshot = files_in(tmp_path / "n1")
        members.start(1)
        members.primary().run("INSERT INTO t VALUES (1), (2), (3), (4), (5)")
        members.stop(1)
        restore_files(tmp_path / "n1", snapshot)
        with archive_unavailable(tmp_path):  # Until its log is as long as the archive's.
            members.start(1)
            for key in range(3):
                members.primary().run(f"INSERT INTO t VALUES ({key})")
        objects = archiver_of(members.primary().database).timeline().objects
        until(lambda: len(found := timelines(objects)) == 2 and found[1].base_ids())
    assert count(tmp_path, Target()) == 3
