"""Concurrent commits share fsyncs, and stay in order when one fails."""

from __future__ import annotations

import errno
import threading
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.storage.store import ShardStore
from duckraft.engine.transactions.transaction import State
from tests.engine.damage import create_database, error_of, values, values_in, wal_of
from tests.support.waiting import until

KEYS = range(10, 15)


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    create_database(tmp_path / "db")
    with Database.open(tmp_path / "db", threads=1) as database:
        yield database


def insert_on_both_shards(database: Database, key: int) -> None:
    with database.session() as session:
        session.execute("SET fast_path = off")
        session.execute("BEGIN")
        for each in (key, key + 100):
            session.execute("INSERT INTO t VALUES (?, 1)", [each])
        session.execute("COMMIT")


def commit_during_one_fsync(database: Database, sync: Mock) -> list[Future[None]]:
    """Return the finished commits of `KEYS`, which were all logged before the first fsync returned."""
    log, logged = wal_of(database), threading.Event()
    expected = log.last_sequence + len(KEYS)
    log._sync = lambda _: sync(logged.wait(30))
    with ThreadPoolExecutor(len(KEYS)) as pool:
        commits = [pool.submit(insert_on_both_shards, database, key) for key in KEYS]
        until(lambda: log.last_sequence == expected)
        assert sum(values(database.session()).values()) == 0
        logged.set()
    assert log.last_sequence == expected
    return commits


def test_commits_of_the_same_shards_are_one_record_each_and_share_an_fsync(database: Database) -> None:
    sync = Mock()
    for commit in commit_during_one_fsync(database, sync):
        commit.result()
    assert sync.call_count in (1, 2)
    assert sum(values(database.session()).values()) == 2 * len(KEYS)


def test_a_failed_fsync_leaves_all_logged_commits_in_doubt(database: Database) -> None:
    sync = Mock(side_effect=OSError(errno.EIO, "I/O error"))
    assert {error_of(commit.result).sqlstate for commit in commit_during_one_fsync(database, sync)} == {
        "40003"
    }
    assert sync.call_count == 1
    assert sum(values(database.session()).values()) == 0


def test_commits_after_one_that_duckdb_rejects_succeed_and_are_replayed_in_order(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    commit = Mock(side_effect=OperationalError("out of memory", sqlstate="53200"))
    execute = ShardStore._execute
    monkeypatch.setattr(
        ShardStore, "_execute", lambda *call: commit() if call[2] == "COMMIT" else execute(*call)
    )
    for done in commit_during_one_fsync(database, Mock()):
        done.result()
    assert commit.call_count == 1
    assert sum(values(database.session()).values()) == 2 * len(KEYS)


def test_a_paused_shard_delays_only_its_own_commits(database: Database) -> None:
    transactions, session = database.gateway.transactions, database.session()
    with ThreadPoolExecutor(1) as pool, transactions.stores[1].mutex:
        waiting = pool.submit(insert_on_both_shards, database, 10)
        until(lambda: any(one.state is State.COMMITTING for one in list(transactions.active.values())))
        session.execute("UPDATE t SET v = 5 WHERE k = 1")
        assert not waiting.done()
    waiting.result()
    assert sum(values(session).values()) == 7


@pytest.mark.slow
def test_a_commit_that_is_interrupted_after_logging_is_replayed_before_the_next(
    database: Database, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    session = database.session()
    with monkeypatch.context() as patch:
        patch.setattr(database.gateway.transactions.gate, "committing", Mock(side_effect=KeyboardInterrupt))
        with pytest.raises(KeyboardInterrupt):
            session.execute("UPDATE t SET v = 1 WHERE k = 1")
    session.execute("UPDATE t SET v = v + 2 WHERE k = 1")
    database.close()
    assert values_in(tmp_path / "db")[1] == 3


def test_a_transaction_that_duckdb_has_aborted_unnoticed_is_not_logged(database: Database) -> None:
    session, log = database.session(), wal_of(database)
    session.execute("BEGIN")
    session.execute("UPDATE t SET v = 1")
    before = log.last_sequence
    with pytest.raises(Error):
        duck.execute(session.transaction.writers[1].connection, "SELECT error('ignored by its caller')")
    assert error_of(lambda: session.execute("COMMIT")).sqlstate == "40001"
    assert (log.last_sequence, sum(values(session).values())) == (before, 0)


def test_an_interrupt_while_waiting_for_an_earlier_commit_is_deferred(database: Database) -> None:
    session, earlier = database.session(), MagicMock(is_set=False)

    def wait():
        earlier.is_set = earlier.wait.call_count > 1
        if not earlier.is_set:
            raise KeyboardInterrupt

    earlier.wait.side_effect = wait
    database.gateway.transactions.stores[0].mutex.last_commit = earlier
    with pytest.raises(KeyboardInterrupt):
        session.execute("UPDATE t SET v = 1 WHERE k = 1")
    session.execute("UPDATE t SET v = v + 1 WHERE k = 1")
    assert values(session)[1] == 2
