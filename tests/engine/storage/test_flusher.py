"""The flusher empties the memtables by age, size and cost, outlasts failures, and has a thread only for work."""

import threading
from functools import reduce

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.executor.queries import overlay_costs
from duckraft.engine.gateway.admission.scheduler import Scheduler
from duckraft.engine.storage import flusher, memtable
from duckraft.engine.storage.flush_reason import FlushReason
from duckraft.engine.storage.write_set import TableWrites
from tests.support.pending_rows import flush_counts, has_pending_rows, memtables
from tests.support.waiting import until

INSERT = "INSERT INTO t VALUES (?)"
NEVER_S = 3600
TABLE, OTHER = ("main", "t"), ("main", "other")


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
    with database.gateway.internal_connection() as connection:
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


@pytest.fixture
def pending(database, monkeypatch):
    """Provide the flusher, with a pending row on each shard that is never flushed by age."""
    monkeypatch.setattr(flusher, "PERIOD_S", NEVER_S)
    monkeypatch.setattr(flusher, "_MAX_WAIT_S", NEVER_S)
    monkeypatch.setattr(flusher, "_SHORT_FLUSH_S", NEVER_S)
    for number in (1, 101):
        database.session().execute(INSERT, [number])
    return database.gateway.transactions.flusher


def test_a_shard_is_flushed_once_its_overlays_have_cost_as_much(database, pending):
    before, flush_s = flush_counts(database), database.gateway.transactions.stores[0].memtable.flush_s
    pending.note_overlay(TABLE, 0, 0.6 * flush_s)
    assert not pending.wait_for_early_flush(0)
    assert stored(database) == [0, 100]
    pending.note_overlay(TABLE, 0, 0.6 * flush_s)
    pending.wait_for_early_flush(0)
    assert stored(database) == [0, 1, 100]
    assert flush_counts(database) - before == {FlushReason.OVERLAY: 1}


def test_an_early_flush_of_all_rows_does_not_end_the_thread(database, pending):
    threads = flusher_threads()
    for number in (2, 3):
        for shard in (0, 1):
            pending.note_overlay(TABLE, shard, NEVER_S)
            pending.wait_for_early_flush(shard)
        until(lambda: not has_pending_rows(database))
        database.session().execute(INSERT, [number])
    assert flusher_threads() <= threads


def test_queries_report_their_overlays_while_others_are_queued(database, pending, monkeypatch):
    before, session = flush_counts(database), database.session()
    query = "SELECT count(*) FROM t WHERE id < 50"
    monkeypatch.setattr(overlay_costs, "MIN_SLOW_S", NEVER_S)
    assert session.execute(query).fetchall() == [(2,)]
    assert database.gateway.transactions.stores[0].memtable.overlay_s == 0
    monkeypatch.setattr(Scheduler, "queued", 1)
    until(lambda: session.execute(query).fetchall() == [(2,)] and flush_counts(database) - before)
    assert flush_counts(database) - before == {FlushReason.OVERLAY: 1}
    assert stored(database) == [0, 1, 100]


def flush_early(pending, table):
    """Have shard 0 flushed early for the sake of a table, and wait until the flusher knows how long that takes."""
    pending.note_overlay(table, 0, NEVER_S)
    until(lambda: pending._early_flush_s)


@pytest.mark.parametrize(("overlaid", "expected"), [(TABLE, [0, 1, 100]), (OTHER, [0, 1, 100, 101, 102])])
def test_early_flushes_pause_only_for_commits_to_a_table_that_is_read(
    database, pending, monkeypatch, overlaid, expected
):
    monkeypatch.setattr(flusher, "_EARLY_CPU_SHARE", 1e-9)
    flush_early(pending, overlaid)
    database.session().execute(INSERT, [102])
    pending.note_overlay(overlaid, 1, NEVER_S)
    pending.wait_for_early_flush(1)
    assert stored(database) == expected


def test_early_flushes_resume_soon_after_the_last_commit(database, pending, monkeypatch):
    flush_early(pending, TABLE)
    monkeypatch.setattr(flusher, "_EARLY_CPU_SHARE", pending._early_flush_s / 0.05)
    for _ in range(10_000):  # Each adds 50 ms to the pause.
        pending.note_write(database.gateway.transactions.stores[1].memtable, {TABLE})
    until(lambda: pending.note_overlay(TABLE, 1, NEVER_S) or 101 in stored(database))


def test_the_estimate_of_an_early_flush_ignores_an_outlier_but_follows_a_trend():
    assert flusher._updated(0.01, 5) < 0.02
    assert reduce(flusher._updated, [0.3] * 20, 0) == pytest.approx(0.3, rel=0.05)


def test_no_query_waits_for_a_pinned_shard_or_a_closed_flusher(database, pending):
    shard = database.gateway.transactions.stores[0].memtable
    with shard.pinned():
        pending.note_overlay(TABLE, 0, NEVER_S)
        pending.wait_for_early_flush(0)
        assert shard.overlay_s == 0
    pending.close()
    pending.note_overlay(TABLE, 0, NEVER_S)
    assert not pending.wait_for_early_flush(0)
    assert stored(database) == [0, 100]
