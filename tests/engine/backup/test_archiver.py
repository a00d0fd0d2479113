"""The archiver chooses the timeline to write to, and schedules base backups."""

from __future__ import annotations

import shutil
import threading
from pathlib import Path

import pytest

from duckraft.engine.archive.spool import Spool
from duckraft.engine.archive.timeline import timelines
from duckraft.engine.backup import archiver, base_backups, relay
from duckraft.engine.backup.point_in_time import Target
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.wal.log_clock import now_us
from tests.engine.backup.archive_support import (
    archive_unavailable,
    archiver_of,
    files_in,
    open_archived,
    restore_files,
    restored,
    rows,
)
from tests.engine.damage import wal_of
from tests.support.waiting import until

pytestmark = pytest.mark.slow

TABLE = "CREATE TABLE t (k BIGINT) SHARD BY HASH (k)"


@pytest.fixture(autouse=True)
def _short_intervals(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(archiver, "POLL_S", 0.02)


def keys(path: Path, target: Target | None = None) -> list[int]:
    with restored(path, target or Target()) as session:
        return [key for (key,) in rows(session, "FROM t ORDER BY k")]


def test_closing_flushes_the_remaining_wal_and_stops_the_threads(tmp_path: Path) -> None:
    before = set(threading.enumerate())
    with open_archived(tmp_path, TABLE) as database:
        database.session().execute("INSERT INTO t VALUES (1)")
    until(lambda: not [one for one in set(threading.enumerate()) - before if "archive" in one.name])
    assert keys(tmp_path) == [1]


@pytest.mark.not_slow
def test_a_database_in_memory_has_no_archive(tmp_path: Path) -> None:
    with Database.open() as database, pytest.raises(Error, match="in-memory"):
        archiver_of(database).configure(location=str(tmp_path / "archive"))
    assert list(tmp_path.iterdir()) == []


def test_archiving_can_be_disabled_and_a_new_archive_starts_a_new_timeline(tmp_path: Path) -> None:
    with open_archived(tmp_path, TABLE) as database:
        session, it = database.session(), archiver_of(database)
        session.execute("INSERT INTO t VALUES (1)")
        first_us = now_us()
        it.configure(location="")
        session.execute("INSERT INTO t VALUES (2)")
        session.execute("CHECKPOINT")
        between_us = now_us()
        assert not list(wal_of(database))
        assert list((tmp_path / "database" / "archive").iterdir()) == []
        it.configure(location=str(tmp_path / "archive"))
        session.execute("INSERT INTO t VALUES (3)")
    assert (keys(tmp_path, Target(first_us)), keys(tmp_path)) == ([1], [1, 2, 3])
    with pytest.raises(Error, match="does not cover"):
        keys(tmp_path, Target(between_us))


def test_a_copied_directory_does_not_archive_until_configured_to(tmp_path: Path) -> None:
    open_archived(tmp_path, TABLE).close()
    shutil.copytree(tmp_path / "database", tmp_path / "copy")
    with Database.open(tmp_path / "copy", threads=1) as copy:
        copy.session().execute("INSERT INTO t VALUES (1)")
        assert "was copied" in archiver_of(copy).status().error
    assert keys(tmp_path) == []
    with Database.open(tmp_path / "copy", threads=1) as copy:
        archiver_of(copy).configure(location=str(tmp_path / "archive"))
        assert archiver_of(copy).status().error == ""
    assert keys(tmp_path) == [1]


def test_a_rewound_database_starts_a_new_timeline(tmp_path: Path) -> None:
    open_archived(tmp_path, TABLE).close()
    path = tmp_path / "database"
    snapshot = files_in(path)
    with Database.open(path, threads=1) as database:
        database.session().execute("INSERT INTO t VALUES (1)")
        lost_us = now_us()
    restore_files(path, snapshot)
    with archive_unavailable(tmp_path), Database.open(path, threads=1) as database:
        database.session().execute("INSERT INTO t VALUES (2)")
    with Database.open(path, threads=1) as database:
        it = archiver_of(database)
        until(lambda: len(found := timelines(it.timeline().objects)) == 2 and found[1].base_ids())
    assert (keys(tmp_path, Target(lost_us)), keys(tmp_path)) == ([1], [2])


def test_a_spool_that_would_fill_the_disk_leaves_a_gap_and_a_base_backup_follows(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with open_archived(tmp_path, TABLE) as database:
        session, it = database.session(), archiver_of(database)
        first_us, moments_us = it.status().backup_us, []
        with archive_unavailable(tmp_path), monkeypatch.context() as full:
            full.setattr(Spool, "is_too_large", True)
            for key in (1, 2):
                session.execute(f"INSERT INTO t VALUES ({key})")
                moments_us.append(now_us())
                with pytest.raises(Error):
                    it.flush()
        until(lambda: it.status().backup_us > first_us)
    assert keys(tmp_path) == [1, 2]
    with pytest.raises(Error, match="does not cover") as raised:
        keys(tmp_path, Target(moments_us[0]))
    assert (raised.value.detail or "").count("covers") == 2


def test_base_backups_follow_the_interval_and_retention(tmp_path: Path) -> None:
    with open_archived(tmp_path, TABLE) as database:
        it = archiver_of(database)
        (first,) = it.timeline().base_ids()
        database.session().execute("INSERT INTO t VALUES (1)")
        it.configure(backup_interval_s=0.05, retention_s=0.01)
        until(lambda: first not in it.timeline().base_ids())
        it.configure(backup_interval_s=1000.0, retention_s=1000.0)
    assert keys(tmp_path) == [1]


def test_the_first_base_backup_waits_for_a_load_that_began_before_the_archive(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(base_backups, "BUSY_TIMEOUT_S", 0.1)
    with Database.open(tmp_path / "database", shards=1, threads=1) as database:
        session, it = database.session(), archiver_of(database)
        for sql in (TABLE, "BEGIN", "INSERT INTO t SELECT hash(range) // 2 FROM range(100000)"):
            session.execute(sql)
        it.configure(location=str(tmp_path / "archive"))
        assert (it.status().backup_us, "is still open" in it.status().error) == (0, True)
        session.execute("COMMIT")
        until(lambda: it.status().backup_us and not it.status().error)
    assert len(keys(tmp_path)) == 100_000


@pytest.mark.not_slow
def test_a_load_during_archive_reconfiguration_is_restored_completely(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(base_backups, "BUSY_TIMEOUT_S", 0.1)
    with open_archived(tmp_path, TABLE, shards=1) as database:
        session, it = database.session(), archiver_of(database)
        session.execute("BEGIN")
        session.execute("INSERT INTO t SELECT hash(range) // 2 FROM range(100000)")
        it.configure(location=str(tmp_path / "archive"))
        session.execute("INSERT INTO t VALUES (1)")
        session.execute("COMMIT")
        until(lambda: it.status().backup_us)
    assert len(keys(tmp_path)) == 100_001


def test_an_archive_that_was_emptied_is_filled_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with open_archived(tmp_path, TABLE, "INSERT INTO t VALUES (1)") as database:
        timeline = archiver_of(database).timeline()
        (tmp_path / "archive" / timeline.name).rename(tmp_path / "taken")
        monkeypatch.setattr(relay, "IDLE_S", 0.1)
        until(timeline.base_ids)
    assert keys(tmp_path) == [1]


@pytest.mark.not_slow
def test_a_clock_that_was_ahead_is_reported_and_causes_no_wrong_restore(tmp_path: Path) -> None:
    with open_archived(tmp_path, TABLE) as database:
        database.gateway.merged_logs.advance_to(now_us() + 3_600_000_000)
        database.session().execute("INSERT INTO t VALUES (1)")
        until(lambda: "ahead of this machine's clock" in archiver_of(database).status().error)
    with pytest.raises(Error, match="is in the future"):
        keys(tmp_path, Target(now_us()))
    assert keys(tmp_path) == [1]
