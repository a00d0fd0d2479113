"""Recovery replays the WAL from the last checkpoint, in batches or record by record."""

from __future__ import annotations

import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import LogDamagedError, OperationalError
from duckraft.engine.session import Session
from duckraft.engine.storage import shard, store
from duckraft.engine.storage.operations import Operation, encode
from duckraft.engine.transactions import records, transactions
from duckraft.engine.types import Row
from duckraft.engine.wal.log import EntryKind
from tests.engine.damage import wal_of

TABLE = "CREATE TABLE t (k INT PRIMARY KEY, v INT) SHARD BY HASH (k) SHARDS 2"


def rows(session: Session, sql: str) -> list[Row]:
    return session.execute(sql).fetchall()


def in_files(folder: Path) -> list[Row]:
    """Return the rows of t in its two shard files, without replaying the WAL."""
    instance = duck.open_instance(1, None)
    found: list[Row] = []
    for number in (0, 1):
        file = folder / f"{number:04}.duckdb"
        duck.execute(instance, f"ATTACH '{file}' AS {shard.alias(number)} (READ_ONLY)")
        found += duck.rows(instance, f"FROM {shard.qualified(number, 'main', 't')}")
    instance.close()
    return found


def killed(path: Path, *statements: str) -> Path:
    """Return a data directory as a kill after these statements leaves it."""
    with Database.open(path, shards=2, threads=1) as database:
        session = database.session()
        for sql in statements:
            session.execute(sql)
        copy = path.with_name("killed")
        shutil.copytree(path, copy)
    return copy


@pytest.mark.slow
def test_replay_splits_a_batch_that_duckdb_cannot_run_in_one_transaction(tmp_path: Path) -> None:
    changes = (
        "INSERT INTO t SELECT range, 0 FROM range(20)",
        "UPDATE t SET v = k",
        "CREATE INDEX i ON t (v)",
        "DELETE FROM t WHERE k = 3",
        "INSERT INTO t VALUES (3, 30)",
    )
    with Database.open(killed(tmp_path / "db", TABLE, *changes), threads=1) as database:
        session = database.session()
        assert rows(session, "SELECT count(*), sum(v) FROM t") == [(20, 217)]
        assert rows(session, "SELECT k FROM t WHERE v = 30") == [(3,)]


@pytest.mark.parametrize("moment", ["now()", "strptime('2026-01-31 12:00 +0000', '%Y-%m-%d %H:%M %z')"])
def test_replay_reproduces_a_conversion_to_local_time(tmp_path: Path, moment: str) -> None:
    with Database.open(tmp_path / "db", shards=2, threads=1) as database:
        session = database.session()
        session.execute("SET TimeZone = 'Asia/Tokyo'")
        session.execute("CREATE TABLE t (k INT PRIMARY KEY, local TIMESTAMP) SHARD BY HASH (k)")
        for k in range(3):  # From the second one on, the shape of the statement is known.
            session.execute(f"INSERT INTO t VALUES ({k}, {moment})")
        session.execute(f"UPDATE t SET local = {moment} WHERE k = 0")
        late = f"{moment}::TIMESTAMP - local > INTERVAL 1 HOUR"
        written = rows(session, f"SELECT k, local, {late} FROM t ORDER BY k")
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    assert not any(late for _, _, late in written)
    with Database.open(tmp_path / "killed", threads=1) as database:
        found = rows(database.session(), "FROM t ORDER BY k")
    assert found == [(k, local) for k, local, _ in written]


def test_replay_uses_the_casts_of_the_original_session(tmp_path: Path) -> None:
    changes = (
        "SET old_implicit_casting = true",
        "CREATE TABLE t (k INT PRIMARY KEY, v VARCHAR) SHARD BY HASH (k)",
        "INSERT INTO t VALUES (1, lower(42))",
    )
    with Database.open(killed(tmp_path / "db", *changes), threads=1) as database:
        assert rows(database.session(), "FROM t") == [(1, "42")]


def test_an_entry_that_cannot_be_replayed_is_named(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2, threads=1) as database:
        database.session().execute(TABLE)
        log = wal_of(database)
        impossible = encode([Operation("INSERT INTO no_such_table VALUES (1)")])
        sequence = log.append(EntryKind.COMMIT, "x", records.encode({1: impossible}))
        log.sync(sequence)
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    with pytest.raises(LogDamagedError, match=f"WAL record {sequence} of duckraft_s1: .*no_such_table"):
        Database.open(tmp_path / "killed")


def test_a_checkpoint_leaves_out_rows_that_are_not_committed(tmp_path: Path) -> None:
    path = tmp_path / "db"
    with Database.open(path, shards=2, threads=1) as database:
        session, other = database.session(), database.session()
        session.execute(TABLE)
        session.execute("BEGIN")
        session.execute("INSERT INTO t VALUES (1, 1), (2, 1), (3, 1), (4, 1)")
        other.execute("INSERT INTO t VALUES (100, 2)")
        other.execute("CHECKPOINT")
        for number in (0, 1):
            shutil.copy(path / "shards" / f"{number:04}.duckdb", tmp_path)
        session.execute("ROLLBACK")
    assert in_files(tmp_path) == [(100, 2)]


def test_duckdb_writes_no_checkpoints_by_itself() -> None:
    instance = duck.open_instance(1, None)
    assert duck.rows(instance, "SELECT current_setting('checkpoint_threshold')") == [("931.3 GiB",)]
    instance.close()


def test_a_blocked_checkpoint_waits_and_then_reports_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "db"
    with Database.open(path, shards=2, threads=1) as database:
        session, other = database.session(), database.session()
        session.execute(TABLE)
        session.execute("INSERT INTO t VALUES (1, 1), (2, 1), (3, 1), (4, 1)")
        session.execute("BEGIN")
        session.execute("UPDATE t SET v = 2")
        with monkeypatch.context() as patch:
            patch.setattr(transactions, "CHECKPOINT_WAIT_S", 0.0)
            with pytest.raises(OperationalError, match="open transactions have uncommitted writes") as raised:
                other.execute("CHECKPOINT")
        assert raised.value.sqlstate == "55006"
        monkeypatch.setattr(transactions, "CHECKPOINT_WAIT_S", 60.0)
        with ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(other.execute, "CHECKPOINT")
            session.execute("COMMIT")
            waiting.result()
        assert not list(wal_of(database))
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        session.execute("FROM t")
        other.execute("UPDATE t SET v = 3")
    with Database.open(path, threads=1) as database:
        assert not list(wal_of(database))
        assert rows(database.session(), "SELECT sum(v) FROM t") == [(12,)]


def test_wal_growth_triggers_a_checkpoint(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store, "CHECKPOINT_ENTRIES", 10)
    with Database.open(tmp_path / "db", shards=1, threads=1) as database:
        session = database.session()
        session.execute("CREATE TABLE t (k INT PRIMARY KEY) SHARD BY HASH (k) SHARDS 1")
        for k in range(25):
            session.execute(f"INSERT INTO t VALUES ({k})")
        log = wal_of(database)
        assert log.last_sequence >= 25
        assert log.last_sequence - log.first_sequence < 10


def test_nothing_is_applied_twice_if_a_reader_blocked_the_last_checkpoint(
    tmp_path: Path,
) -> None:
    database = Database.open(tmp_path / "data", shards=1)
    session, reader = database.session(), database.session()
    session.execute("CREATE TABLE t (v INTEGER)")
    session.execute("INSERT INTO t SELECT range FROM range(5000)")
    rows = reader.execute("SELECT * FROM t")  # They stream: the reader's snapshot stays.
    session.execute("UPDATE t SET v = v + 1")
    session.execute("INSERT INTO t VALUES (1)")
    assert rows.fetchone() is not None
    database.close()
    with Database.open(tmp_path / "data") as again:
        found = again.session().execute("SELECT count(*), sum(v) FROM t").fetchall()
    assert found == [(5001, sum(range(5001)) + 1)]


def test_a_default_may_read_a_sequence(tmp_path):
    with Database.open(tmp_path / "live", shards=2, threads=1) as live, live.session() as session:
        session.execute("CREATE SEQUENCE s")
        session.execute("CREATE TABLE t (k INT PRIMARY KEY, a INT DEFAULT currval('s'))")
        session.execute("SELECT nextval('s')").fetchall()
        session.execute("INSERT INTO t (k) VALUES (7)")
        session.execute("ALTER TABLE t ADD b INT DEFAULT currval('s')")
        shutil.copytree(tmp_path / "live", tmp_path / "crashed")
    with Database.open(tmp_path / "crashed", threads=1) as database, database.session() as session:
        assert session.execute("FROM t").fetchall() == [(7, 1, 1)]
