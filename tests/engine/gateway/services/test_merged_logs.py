"""The archive of an embedded database has what the database has, wherever it was killed and whatever its clock does."""

from __future__ import annotations

import signal
from pathlib import Path

import pytest

from duckraft.engine.backup import shipper
from duckraft.engine.catalog.store import CatalogStore, encode
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.wal import log_clock
from duckraft.engine.wal.log_clock import LogClock
from tests.engine.backup.archive_support import archiver_of, contents, open_archived, restored, rows
from tests.engine.damage import wal_of
from tests.engine.transactions.crash_child import SHARDS, TABLES
from tests.engine.transactions.test_crashes import run

pytestmark = pytest.mark.slow

TABLE = "CREATE TABLE t (k INTEGER) SHARD BY HASH (k)"


def test_the_archive_matches_recovery_after_kills_during_commits(tmp_path: Path) -> None:
    open_archived(tmp_path, *TABLES, shards=SHARDS).close()
    for armed in ("decision-appended:3", "decision-synced:2", "log-truncated:2"):
        assert run(tmp_path / "database", armed, count=20)[0] == -signal.SIGKILL
        with Database.open(tmp_path / "database", threads=1) as database:
            session = database.session()
            archiver_of(database).flush()
            with restored(tmp_path) as copy:
                assert contents(copy) == contents(session)
            session.execute("DELETE FROM part")


def test_a_checkpoint_keeps_wal_records_that_are_not_yet_spooled(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shipper, "INTERVAL_S", 1000)
    with open_archived(tmp_path, TABLE, shards=1) as database:
        session, log = database.session(), wal_of(database)
        session.execute("INSERT INTO t VALUES (1)")
        session.execute("CHECKPOINT")
        assert log.first_sequence <= log.last_sequence
        archiver_of(database).flush()
        session.execute("CHECKPOINT")
        assert log.first_sequence > log.last_sequence


def test_commits_are_archived_after_a_restart_with_the_clock_set_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with open_archived(tmp_path, TABLE) as database:
        database.session().execute("INSERT INTO t VALUES (1)")
    monkeypatch.setattr(LogClock.__init__, "__defaults__", (lambda: log_clock.now_us() - 3_600_000_000,))
    with Database.open(tmp_path / "database", threads=1) as database:
        database.session().execute("UPDATE t SET k = 2")
    with restored(tmp_path) as session:
        assert rows(session, "FROM t") == [(2,)]


@pytest.mark.not_slow
def test_a_catalog_that_could_not_be_saved_is_not_archived(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object) -> None:
        raise OperationalError("no space is left", sqlstate="53100")

    with open_archived(tmp_path, TABLE) as database, monkeypatch.context() as patch:
        patch.setattr(CatalogStore, "save", full)
        with pytest.raises(Error, match="no space"):
            database.session().execute("DROP TABLE t")
    with restored(tmp_path) as session:
        assert rows(session, "FROM t") == []


def test_a_catalog_left_unsaved_by_a_crash_is_not_archived(tmp_path: Path) -> None:
    with open_archived(tmp_path, TABLE) as database:
        catalog = database.catalog
    dropped = encode(catalog.without_table(catalog.table("main", "t")))
    (tmp_path / "database" / "archive" / "catalogs" / f"{log_clock.now_us():020}").write_bytes(dropped)
    Database.open(tmp_path / "database", threads=1).close()
    with restored(tmp_path) as session:
        assert rows(session, "FROM t") == []
