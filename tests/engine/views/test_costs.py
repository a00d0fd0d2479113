"""A view is read where that is cheaper, and neither that nor its compaction flushes the writes of its table."""

import pytest

from duckraft.engine.views import costs, maintenance

from .model import create, rows

_QUERY = (
    "SELECT sum(v) FROM event WHERE ts >= TIMESTAMP '2026-01-01 01:30' AND ts < TIMESTAMP '2026-01-01 05:30'"
)


@pytest.fixture
def flushes(database, session, rows_stay_pending):
    """Create a row for each minute, and return a function that counts the flushes of their shard."""
    rows(
        session,
        "CREATE TABLE event (id INT PRIMARY KEY, ts TIMESTAMP, v INT) SHARD BY HASH (id) SHARDS 1",
        "INSERT INTO event SELECT range, TIMESTAMP '2026-01-01' + to_minutes(range), 1 FROM range(600)",
    )
    create(session, "hours", "SELECT date_trunc('hour', ts), sum(v) FROM event GROUP BY ALL")
    database.close_tasks()
    assert rows(session, "SET view_rewrite = always", _QUERY) == [(240,)]
    (number,) = database.catalog.table("main", "event").placements
    return lambda: database.gateway.transactions.stores[number].memtable.flushes.total()


@pytest.mark.parametrize("condition", ["id = {}", "id IN (SELECT unnest([{}, -1]))"])
@pytest.mark.parametrize(
    ("minute", "time", "total"), [(200, "08:00", 239), (100, "08:00", 239), (500, "05:29", 241)]
)
def test_a_write_into_or_out_of_an_edge_is_seen_without_a_flush(
    session, flushes, condition, minute, time, total
):
    update = f"UPDATE event SET ts = '2026-01-01 {time}' WHERE {condition}"
    rows(session, update.format(9000), update.format(9001), update.format(minute))
    before = flushes()
    assert rows(session, _QUERY) == [(total,)]
    assert flushes() == before


def test_a_compaction_waits_for_a_pause_in_a_few_writes_and_flushes_none(database, session, flushes):
    def compact():
        with database.session() as job:
            return maintenance.maintain(database.gateway, job, ("main", "hours"), may_defer=True)

    assert compact() == 0
    rows(session, "DELETE FROM event WHERE id IN (SELECT unnest([200, 201]))")
    before = flushes()
    assert (compact(), compact(), flushes()) == (0, 2, before)
    assert rows(session, _QUERY) == [(238,)]


def test_more_deltas_wait_for_their_fold_while_no_query_reads_them(database, session, flushes, monkeypatch):
    def compact_after_deleting(*ids):
        rows(session, f"DELETE FROM event WHERE id IN (SELECT unnest({list(ids)}))")
        with database.session() as job:
            return maintenance.maintain(database.gateway, job, ("main", "hours"), may_defer=True)

    monkeypatch.setattr(maintenance, "_FEW_DELTAS", 2)
    monkeypatch.setattr(maintenance, "_UNREAD_DELTAS", 5)
    assert compact_after_deleting(-1) == 0
    assert rows(session, _QUERY) == [(240,)]
    assert compact_after_deleting(200, 201) == 2
    assert compact_after_deleting(202, 203) == 0
    assert compact_after_deleting(204, 205, 206) == 5
    assert compact_after_deleting(207, 208) == 0
    assert rows(session, _QUERY) == [(231,)]
    assert compact_after_deleting(209) == 3


@pytest.mark.parametrize(("order", "is_used"), [("tenant, ts", True), ("ts", False)])
def test_a_short_range_of_all_tenants_reads_the_view_unless_the_table_prunes_it(
    database, session, monkeypatch, order, is_used
):
    monkeypatch.setattr(costs, "FIXED_COST", 2500)
    rows(
        session,
        f"CREATE TABLE event (tenant INT, ts TIMESTAMP) SHARD BY HASH (tenant) SORTED BY ({order})",
        "INSERT INTO event SELECT range % 2, TIMESTAMP '2026-01-01' + to_minutes(4 * range) FROM range(36000)",
    )
    create(session, "days", "SELECT tenant, date_trunc('day', ts), count(*) FROM event GROUP BY ALL")
    session.execute("RESET view_rewrite")
    before = database.gateway.monitor.view_reads
    assert rows(session, "SELECT count(*) FROM event WHERE ts >= '2026-04-10'") == [(360,)]
    assert database.gateway.monitor.view_reads - before == is_used
