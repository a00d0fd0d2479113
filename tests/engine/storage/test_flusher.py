"""The flusher empties the memtables by age and by size, outlasts failures, and has a thread only while it has work."""

import threading

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.storage import flusher, memtable
from duckraft.engine.storage.flush_reason import FlushReason
from duckraft.engine.storage.write_set import TableWrites
from tests.support.pending_rows import flush_counts, has_pending_rows, memtables
from tests.support.waiting import until

INSERT = "INSERT INTO t VALUES (?)"
NEVER_S = 3600


@pytest.fixture
def database(monkeypatch):
    """Provide a database without pending rows, whose next inserts go to the memtables of shards 0 and 1."""
    monkeypatch.setattr(flusher, "PERIOD_S", 0.01)
    monkeypatch.setattr(flusher, "_MAX_PERIOD_S", 0.01)
    others = flusher_threads()
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        database.close_tasks()
        session.execute(
            "CREATE TABLE t (id INT PRIMARY KEY) SHARD BY RANGE (id) (VALUES LESS THAN (100), MAXVALUE)"
        )
        for number in (0, 100):
            session.execute(INSERT, [number])
        until(lambda: flusher_threads() <= others, "the end of the flusher's thread")
        yield database


def flusher_threads():
    return {thread for thread in threading.enumerate() if thread.name == "duckraft-flusher"}


def stored(database):
    with database.gateway.internal_connection(about_rows=False) as connection:
        return [number for (number,) in connection.execute("FROM t ORDER BY id").fetchall()]


def test_rows_are_flushed_by_age_also_after_an_idle_time(database):
    before = flush_counts(database)
    database.session().execute(INSERT, [1])
    until(lambda: not has_pending_rows(database))
    assert stored(database) == [0, 1, 100]
    assert flush_counts(database) - before == {FlushReason.AGE: 1}


def test_only_a_large_memtable_is_flushed_early(database, monkeypatch):
    monkeypatch.setattr(flusher, "PERIOD_S", NEVER_S)
    monkeypatch.setattr(memtable, "FLUSH_BYTES", 1200)
    before = flush_counts(database)
    for number in (1, 101, 102, 103):
        database.session().execute(INSERT, [number])
    assert until(lambda: flush_counts(database) - before) == {FlushReason.SIZE: 1}
    assert stored(database) == [0, 100, 101, 102, 103]


def test_a_pinned_shard_is_skipped_until_its_pin_ends(database):
    with database.gateway.transactions.stores[0].memtable.pinned():
        for number in (1, 101):
            database.session().execute(INSERT, [number])
        until(lambda: 101 in stored(database))
        assert 1 not in stored(database)
    until(lambda: 1 in stored(database))


@pytest.mark.parametrize("error", [OperationalError("no room", sqlstate="53200"), ValueError("a bug")])
def test_a_failed_flush_is_retried(database, monkeypatch, error):
    batched, errors = TableWrites.batched, [error] * 2

    def failing(*given):
        if errors:
            raise errors.pop()
        return batched(*given)

    monkeypatch.setattr(TableWrites, "batched", failing)
    database.session().execute(INSERT, [1])
    until(lambda: not has_pending_rows(database))
    assert (errors, stored(database)) == ([], [0, 1, 100])


def test_closing_ends_the_thread_without_waiting_for_its_period(database, monkeypatch):
    monkeypatch.setattr(flusher, "PERIOD_S", NEVER_S)
    others = flusher_threads()
    database.session().execute(INSERT, [1])
    (thread,) = flusher_threads() - others
    database.gateway.transactions.flusher.close()
    assert not thread.is_alive()
    database.session().execute(INSERT, [2])
    assert flusher_threads() <= others
    assert not all(one.is_empty for one in memtables(database))
