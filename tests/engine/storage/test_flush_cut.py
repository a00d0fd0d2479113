"""A queued query reads the flush of another one, but only if that is recent enough and consistent."""

import pytest

from duckraft.engine.database import Database
from duckraft.engine.executor.queries.overlay_costs import OverlayCosts
from duckraft.engine.gateway.admission.scheduler import Scheduler
from duckraft.engine.storage.flush_cut import FlushCut
from tests.engine.gateway.support import rows
from tests.support.pending_rows import flush_counts

SHARDED = "SHARD BY RANGE (id) (VALUES LESS THAN (2), MAXVALUE)"
SUMS = "SELECT sum(v) FILTER (id = 1), sum(v) FILTER (id = 2) FROM t"


@pytest.fixture
def database(rows_stay_pending):
    with Database.open(shards=2, threads=1) as database:
        database.close_tasks()
        rows(database.session(), f"CREATE TABLE t (id INT PRIMARY KEY, v INT) {SHARDED}")
        write(database, 0)
        yield database


def write(database, value):
    """Commit one value on both shards."""
    rows(database.session(), f"INSERT OR REPLACE INTO t VALUES (1, {value}), (2, {value})")


def cut(database):
    with database.gateway.transactions.frozen([0, 1]):
        pass


def read_after_queueing(database, monkeypatch, meanwhile, *before):
    """Run a query, and `meanwhile` while it waits for admission. Return its row, and whether it had an overlay."""
    admit, session = Scheduler.admit, database.session()
    for sql in before:
        session.execute(sql)

    def queued(*given):
        monkeypatch.setattr(Scheduler, "admit", admit)
        meanwhile()
        admit(*given)

    monkeypatch.setattr(Scheduler, "admit", queued)
    (row,) = rows(session, SUMS)
    return row, any(session.context.execution.pending_rows)


def test_a_query_shares_a_flush_that_follows_its_arrival(database, monkeypatch):
    monkeypatch.setattr(OverlayCosts, "prefers_flush", lambda *_: True)
    write(database, 1)
    before = flush_counts(database)
    found = read_after_queueing(database, monkeypatch, lambda: (cut(database), write(database, 2)))
    assert found == ((1, 1), False)
    assert (flush_counts(database) - before).total() == 2


def test_a_flush_before_the_arrival_is_too_old(database, monkeypatch):
    cut(database)
    write(database, 1)
    assert read_after_queueing(database, monkeypatch, lambda: None) == ((1, 1), True)


def test_a_transaction_reads_the_latest_rows(database, monkeypatch):
    """It may have waited for a lock, and must see what the holder wrote."""
    found = read_after_queueing(database, monkeypatch, lambda: (cut(database), write(database, 2)), "BEGIN")
    assert found == ((2, 2), True)


@pytest.mark.parametrize(("is_planted", "row"), [(False, (2, 2)), (True, (2, 0))])
def test_a_later_flush_of_one_shard_tears_no_commit(database, monkeypatch, is_planted, row):
    def meanwhile():
        cut(database)
        write(database, 2)
        database.gateway.transactions.flush_memtables([0])

    if is_planted:
        monkeypatch.setattr(FlushCut, "serves", lambda *_: True)
    assert read_after_queueing(database, monkeypatch, meanwhile)[0] == row


def test_the_result_cache_keeps_no_older_rows_than_it_has_recorded(database, monkeypatch):
    def meanwhile():
        database.session().execute("CREATE TABLE restarts_the_query (v INT)")
        write(database, 1)
        cut(database)
        write(database, 2)

    read_after_queueing(database, monkeypatch, meanwhile, "SET GLOBAL result_cache_size = '1MB'")
    assert rows(database.session(), SUMS) == [(2, 2)]
