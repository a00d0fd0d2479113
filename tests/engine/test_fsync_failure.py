"""A failed WAL fsync leaves the commit in doubt, and the database is consistent after reopening."""

from __future__ import annotations

import errno
import threading
import time
from pathlib import Path
from unittest.mock import Mock

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.shards import files as shard_files
from duckraft.engine.wal.log import EntryKind

from .damage import FailingDisk, create_database, error_of, lose_last_entry, values, values_in, wal_of

pytestmark = pytest.mark.slow

BEFORE = {1: 0, 2: 0, 101: 0, 102: 0}


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch) -> FailingDisk:
    """Inject fsync failures into the logs of databases that are opened from now on."""
    return FailingDisk(monkeypatch)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """Return the path of a closed database."""
    create_database(tmp_path / "db")
    return tmp_path / "db"


WRITES = {
    "a small write": ["UPDATE t SET v = 1 WHERE k = 1"],
    "an insert": ["INSERT INTO t VALUES (3, 1)"],
    "a write of all rows of the shard": ["UPDATE t SET v = v + 1 WHERE k < 100"],
    "a write of two shards": ["UPDATE t SET v = 1"],
    "a load": ["INSERT INTO t SELECT range, 1 FROM range(10, 60)"],
    "a transaction": ["BEGIN", "UPDATE t SET v = 1 WHERE k = 1", "DELETE FROM t WHERE k = 2", "COMMIT"],
}


@pytest.mark.parametrize("name", WRITES)
def test_the_commit_outcome_is_unknown_and_further_writes_are_rejected(
    path: Path, disk: FailingDisk, name: str
) -> None:
    with Database.open(path, threads=1) as database:
        session, other = database.session(), database.session()
        disk.failing = {"logs/wal"}
        *first, last = WRITES[name]
        for sql in first:
            session.execute(sql)
        error = error_of(lambda: session.execute(last))
        assert (error.sqlstate, error.outcome_known) == ("40003", False)
        assert "Input/output error" in error.message
        assert "logs/wal" in error.message
        disk.failing = set()
        calls = disk.calls
        for who in (session, other):
            assert values(who) == BEFORE
            for sql in ("UPDATE t SET v = 2 WHERE k = 1", "DELETE FROM t WHERE k > 100"):
                error = error_of(lambda who=who, sql=sql: who.execute(sql))  # type: ignore[misc]
                assert (error.sqlstate, error.outcome_known) == ("58030", True)
                assert "reopen the database" in (error.hint or "")
        assert disk.calls == calls, "an fsync that failed was tried again"
        assert error_of(lambda: session.execute("CHECKPOINT")).sqlstate == "58030"
        assert values(other) == BEFORE
    found = values_in(path)  # The system still had the entry in its memory.
    assert found != BEFORE
    with Database.open(path, threads=1) as database:
        database.session().execute("INSERT INTO t VALUES (99, 9)")
    assert values_in(path) == found | {99: 9}


def test_a_commit_lost_by_the_disk_is_absent_after_reopening(path: Path, disk: FailingDisk) -> None:
    (log,) = (path / "logs" / "wal").glob("*.log")
    with Database.open(path, threads=1) as database:
        session = database.session()
        session.execute("UPDATE t SET v = 1 WHERE k = 1")
        length = wal_of(database).size_bytes
        disk.failing = {"logs/wal"}
        assert error_of(lambda: session.execute("UPDATE t SET v = 2 WHERE k = 1")).sqlstate == "40003"
    disk.failing = set()
    with log.open("r+b") as file:
        file.truncate(length)
    assert values_in(path) == BEFORE | {1: 1}


def test_sessions_waiting_for_the_failed_commits_locks_get_an_error(path: Path, disk: FailingDisk) -> None:
    with Database.open(path, threads=1) as database:
        first, second = database.session(), database.session()
        first.execute("BEGIN")
        first.execute("UPDATE t SET v = 1 WHERE k = 1")
        errors: list[Error] = []

        def wait() -> None:
            errors.append(error_of(lambda: second.execute("UPDATE t SET v = 2 WHERE k = 1")))

        waiting = threading.Thread(target=wait)
        waiting.start()
        locks = database.gateway.transactions.locks
        while all(one.granted for one in locks.snapshot()):
            time.sleep(0.001)
        disk.failing = {"logs/wal"}
        assert error_of(lambda: first.execute("COMMIT")).sqlstate == "40003"
        waiting.join(timeout=20)
        assert [error.sqlstate for error in errors] == ["58030"]


def both(database: Database) -> Error:
    session = database.session()
    session.execute("BEGIN")
    session.execute("UPDATE t SET v = 1 WHERE k = 1")
    session.execute("UPDATE t SET v = 1 WHERE k = 101")
    return error_of(lambda: session.execute("COMMIT"))


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_commit_in_doubt_is_on_all_shards_or_none(path: Path, disk: FailingDisk, is_lost: bool) -> None:
    with Database.open(path, threads=1) as database:
        disk.failing = {"logs/wal"}
        error = both(database)
        assert (error.sqlstate, error.outcome_known) == ("40003", False)
        session = database.session()
        assert values(session) == BEFORE
        for key in (1, 101):
            error = error_of(lambda key=key: session.execute("UPDATE t SET v = 7 WHERE k = ?", [key]))  # type: ignore[misc]
            assert error.sqlstate == "58030"
    disk.failing = set()
    if is_lost:
        lose_last_entry(path / "logs" / "wal")
    assert values_in(path) == (BEFORE if is_lost else BEFORE | {1: 1, 101: 1})


def test_the_transaction_is_over_when_its_commit_has_failed(path: Path, disk: FailingDisk) -> None:
    with Database.open(path, threads=1) as database:
        session = database.session()
        session.execute("BEGIN")
        session.execute("UPDATE t SET v = 1 WHERE k = 1")
        disk.failing = {"logs/wal"}
        assert error_of(lambda: session.execute("COMMIT")).sqlstate == "40003"
        session.execute("BEGIN")
        assert values(session) == BEFORE
        assert session.execute("COMMIT").tag == "COMMIT"
        shown = session.execute("SHOW TRANSACTIONS").fetchall()
        assert any("in doubt" in str(line) for line in shown)


def test_closing_on_a_failing_disk_loses_nothing(path: Path, disk: FailingDisk) -> None:
    database = Database.open(path, threads=1)
    database.session().execute("UPDATE t SET v = 1 WHERE k IN (1, 101)")
    disk.failing = {"logs"}
    database.close()
    disk.failing = set()
    assert values_in(path) == BEFORE | {1: 1, 101: 1}


def test_closing_on_a_failing_disk_leaves_no_file_ahead_of_its_log(path: Path, disk: FailingDisk) -> None:
    database = Database.open(path, threads=1)
    database.session().execute("UPDATE t SET v = 1")
    wal_of(database).append(EntryKind.ABORT, "never synced", b"")
    disk.failing = {"logs"}
    database.close()
    disk.failing = set()
    lose_last_entry(path / "logs" / "wal")
    assert values_in(path) == dict.fromkeys(BEFORE, 1)


def test_a_failed_create_table_leaves_no_table(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Database.open(path, threads=1) as database:
        session = database.session()
        monkeypatch.setattr(shard_files, "sync_directory", Mock(side_effect=OSError(errno.EIO, "I/O error")))
        error = error_of(
            lambda: session.execute("CREATE TABLE u (k INTEGER PRIMARY KEY) SHARD BY HASH (k) SHARDS 4")
        )
        assert error.sqlstate == "58030"
        assert "shard files" in error.message
        monkeypatch.undo()
        session.execute("CREATE TABLE u (k INTEGER PRIMARY KEY) SHARD BY HASH (k) SHARDS 4")
        session.execute("INSERT INTO u SELECT range FROM range(100)")
    with Database.open(path, threads=1) as database:
        assert database.session().execute("SELECT count(*) FROM u").fetchall() == [(100,)]
    assert values_in(path) == BEFORE


def test_an_in_doubt_create_table_is_atomic(path: Path, disk: FailingDisk) -> None:
    with Database.open(path, threads=1) as database:
        session = database.session()
        disk.failing = {"logs/wal"}
        sql = "CREATE TABLE u AS SELECT range AS k FROM range(100)"
        assert error_of(lambda: session.execute(sql)).outcome_known is False
        with pytest.raises(Error):
            session.execute("FROM u")
    disk.failing = set()
    with Database.open(path, threads=1) as database:
        session = database.session()
        assert session.execute("SELECT count(*) FROM duckdb_tables() WHERE table_name = 'u'").fetchall() == [
            (0,)
        ]
        session.execute(sql)
        assert session.execute("SELECT count(*) FROM u").fetchall() == [(100,)]


def test_a_database_does_not_open_on_a_disk_that_fails(path: Path, disk: FailingDisk) -> None:
    disk.failing = {"logs/wal"}
    error = error_of(lambda: Database.open(path, threads=1))
    assert error.sqlstate == "58030"
    assert "logs/wal" in error.message
    disk.failing = set()
    assert values_in(path) == BEFORE
