"""A replica keeps replayed change batches in its memtables, and still has exactly the rows of the primary."""

from __future__ import annotations

import pytest

from duckraft.engine.cluster.replication.replay import Replay
from duckraft.engine.commands import jobs
from duckraft.engine.errors import IntegrityError
from duckraft.engine.storage.memtable import Memtable
from duckraft.engine.storage.store import LOAD_BYTES
from tests.engine.duckdb_faults import internal_error
from tests.support.pending_rows import flush, flush_counts, has_pending_rows

from .in_process import Members, others

pytestmark = pytest.mark.usefixtures("rows_stay_pending")

TABLE = "CREATE TABLE t (id INT PRIMARY KEY, v INT{}) SHARD BY HASH (id) SHARDS 2"
LOAD = "INSERT INTO t (id, v) SELECT range, 0 FROM range(100)"
UPSERT = "INSERT INTO t (id, v) SELECT range, 1 FROM range({}, {}) ON CONFLICT (id) DO UPDATE SET v = t.v + 1"
DELETE = "DELETE FROM t USING range(0, 150, 7) AS gone(id) WHERE t.id = gone.id"
BATCHES = UPSERT.format(80, 120), DELETE, UPSERT.format(60, 140)
ROWS = "SELECT CAST(COLUMNS(*) AS VARCHAR) FROM t ORDER BY id"


@pytest.fixture
def pair(tmp_path):
    with Members(tmp_path, count=2) as members:
        yield members
        assert [member.failures for member in members.running.values()] == [[], []]


def written(members, *statements, columns=""):
    """Return the primary and a replica that has replayed some statements, one by one, on a stored table."""
    primary = members.primary()
    replica = others(members, primary)[0]
    for sql in (TABLE.format(columns), LOAD):
        primary.run(sql)
    replica.caught_up()
    flush(replica.database)
    for sql in statements:
        primary.run(sql)
        replica.caught_up()
    return primary, replica


@pytest.mark.parametrize(
    "columns",
    [
        ", twice INT AS (2 * v), seen TIMESTAMPTZ DEFAULT now(), u UUID DEFAULT uuid(), j JSON DEFAULT '[]'",
        ", e ENUM('a', 'b') DEFAULT 'b', s STRUCT(a DECIMAL(9, 2)[]) DEFAULT {a: [1.5]}, h HUGEINT DEFAULT 1",
    ],
)
def test_batches_are_read_without_a_flush_and_survive_a_crash(pair, columns):
    primary, replica = written(pair, *BATCHES, columns=columns)
    expected, flushes = primary.run(ROWS), flush_counts(replica.database)
    assert replica.run(ROWS) == expected
    assert replica.run("SELECT v FROM t WHERE id = 85") == [(2,)]
    assert has_pending_rows(replica.database)
    assert flush_counts(replica.database) == flushes
    flush(replica.database)
    assert replica.run(ROWS) == expected
    again = pair.crash(replica.number)
    pair.primary()
    again.caught_up()
    assert again.run(ROWS) == expected


def test_the_deltas_of_a_view_stay_pending_with_their_batch(pair, monkeypatch):
    monkeypatch.setattr(jobs, "_MAINTENANCE_S", 600)
    monkeypatch.setattr(jobs, "_IDLE_MAINTENANCE_S", 600)
    primary, replica = written(pair, "CREATE INCREMENTAL MATERIALIZED VIEW total AS SELECT sum(v) FROM t")
    for sql in BATCHES:
        primary.run(sql)
    replica.caught_up()
    assert replica.run("FROM total") == primary.run("SELECT sum(v) FROM t") == [(114,)]
    assert has_pending_rows(replica.database)


@pytest.mark.parametrize(
    "between",
    [
        "UPDATE t SET v = v * 10",
        "DELETE FROM t WHERE id = 85",
        "ALTER TABLE t ALTER v TYPE BIGINT",
        "ALTER TABLE t SET SORTED BY (v)",
    ],
)
def test_other_statements_see_the_batches_before_them(pair, between):
    primary, replica = written(pair, *BATCHES, between, UPSERT.format(0, 90))
    assert has_pending_rows(replica.database)
    assert replica.run(ROWS) == primary.run(ROWS)


def test_a_pending_commit_is_not_applied_twice(pair, monkeypatch):
    keep = Replay._keep
    monkeypatch.setattr(Replay, "_keep", lambda *arguments: keep(*arguments) and keep(*arguments))
    primary, replica = written(
        pair, "CREATE TABLE log (n INT) SHARD BY HASH (n)", "INSERT INTO log FROM range(50)"
    )
    assert has_pending_rows(replica.database)
    assert replica.run("SELECT count(*) FROM log") == primary.run("SELECT count(*) FROM log") == [(50,)]


def test_only_a_catalog_that_changes_a_definition_flushes(pair):
    primary, replica = written(pair, "CREATE SEQUENCE s", *BATCHES, "SELECT nextval('s') FROM range(5000)")
    assert has_pending_rows(replica.database)
    primary.run("CREATE MACRO one() AS 1")
    replica.caught_up()
    assert not has_pending_rows(replica.database)


def test_a_table_with_a_global_key_is_replayed_in_duckdb(pair):
    primary, replica = written(pair, *BATCHES, columns=", u UUID UNIQUE DEFAULT uuid()")
    assert not has_pending_rows(replica.database)
    assert replica.run(ROWS) == primary.run(ROWS)


def test_a_backlog_beyond_the_memtable_is_replayed_in_duckdb(pair, monkeypatch):
    monkeypatch.setattr(
        Memtable, "batch_limit_bytes", 4000
    )  # The WAL needs less for a batch, and its keys more.
    primary, replica = written(pair, *BATCHES)
    assert not has_pending_rows(replica.database)
    assert replica.run(ROWS) == primary.run(ROWS)


def test_batches_are_replayed_during_a_checkpoint_and_after_a_restart_of_duckdb(pair):
    primary, replica = written(pair, *BATCHES)

    def write():
        primary.run(UPSERT.format(0, 90))
        replica.caught_up()

    store = replica.database.gateway.transactions.stores[0]
    store.note_logged(LOAD_BYTES)  # Replay must not wait to write the checkpoint that is due.
    assert store.checkpoint(before_writing=write)
    assert has_pending_rows(replica.database)
    internal_error(replica.database.gateway.instance)
    assert replica.run(ROWS) == primary.run(ROWS)


@pytest.mark.slow
def test_a_promoted_replica_writes_on_top_of_its_pending_rows(members):
    old, _ = written(members, *BATCHES)
    for member in others(members, old):
        member.caught_up()
    members.cut.add(old.number)
    new = members.primary()
    assert has_pending_rows(new.database)
    new.run(UPSERT.format(130, 150))
    with pytest.raises(IntegrityError):
        new.run("INSERT INTO t VALUES (125, 0)")
    members.cut.clear()
    old.caught_up()
    assert old.run(ROWS) == new.run(ROWS)
    assert new.run("SELECT count(*), sum(v) FROM t") == [(141, 134)]
