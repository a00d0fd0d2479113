"""Compaction frees deleted rows, changes no data, and yields to whatever it could harm."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch

import pytest

from duckraft.engine.adapter import memory_budget
from duckraft.engine.database import Database
from duckraft.engine.storage.compaction import merge, policy, service, steps
from duckraft.engine.storage.compaction.rounds import ShardHistory
from duckraft.engine.storage.flush_reason import FlushReason
from tests.engine.cluster.replication.in_process import Members, others
from tests.engine.gateway.support import error_of, rows
from tests.engine.legacy_tables import legacy_tables
from tests.support.waiting import until


@pytest.fixture
def on_disk(tmp_path):
    with Database.open(tmp_path, shards=1) as database:
        yield database


def stored(database):
    """Return how many rows t stores, deleted or not, and in how many row groups."""
    with database.gateway.flushed_connection() as connection:
        return connection.execute(
            "SELECT sum(count), count(DISTINCT row_group_id) FROM pragma_storage_info('duckraft_s0.t')"
            " WHERE column_path = '[0, 0]'"
        ).fetchone()


def thin_out(session, columns="id INT PRIMARY KEY, v INT DEFAULT 0", count=100):
    session.execute(f"CREATE TABLE t ({columns})")
    session.execute(f"INSERT INTO t (id) FROM range({count})")
    session.execute("DELETE FROM t WHERE id % 2 = 1")
    return session


@pytest.mark.sql
@pytest.mark.parametrize("sql", ["VACUUM t", "VACUUM"])
def test_vacuum_rewrites_rows_and_keeps_their_keys(session, sql):
    before = rows(thin_out(session), "SELECT sum(rowid) FROM t")
    session.execute(sql)
    assert rows(session, "SELECT sum(rowid) FROM t") > before
    assert rows(session, "SELECT id FROM t ORDER BY id") == [(one,) for one in range(0, 100, 2)]
    assert error_of(session, "INSERT INTO t VALUES (2, 0)").sqlstate == "23505"


@pytest.mark.parametrize(
    "columns",
    [
        "rowid INT DEFAULT 7000000, id INT",
        "twice INT AS (2 * id), id INT, c0 DOUBLE DEFAULT '-0.0', \"a \"\"b\" DATE DEFAULT 'infinity'",
        "s STRUCT(a INT[]) DEFAULT {a: [1, NULL]}, id INT, e ENUM('x') DEFAULT 'x', j JSON DEFAULT '{ }'",
        "v VARIANT DEFAULT 1.5, id INT, n VARCHAR COLLATE nocase DEFAULT 'Ab', u UUID DEFAULT uuid()",
    ],
)
def test_values_and_their_order_stay(on_disk, columns):
    session = thin_out(on_disk.session(), columns)
    before = rows(session, "SELECT CAST(COLUMNS(*) AS VARCHAR) FROM t")
    session.execute("VACUUM t")
    assert stored(on_disk) == (50, 1)
    assert rows(session, "SELECT CAST(COLUMNS(*) AS VARCHAR) FROM t") == before


@pytest.mark.parametrize(
    "statements",
    [
        ["BEGIN", "UPDATE t SET v = 0 WHERE id < 9"],
        ["BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT sum(v) FROM t"],
    ],
)
def test_vacuum_yields_to_an_open_transaction(on_disk, monkeypatch, statements):
    monkeypatch.setattr(service, "MAX_WAIT_S", 0)
    session, other = thin_out(on_disk.session()), on_disk.session()
    for sql in statements:
        other.execute(sql).fetchall()
    session.execute("VACUUM t")
    assert "An open transaction" in session.take_notices()[-1].detail
    other.execute("UPDATE t SET v = v + 1")
    other.execute("COMMIT")
    session.execute("VACUUM t")
    assert (rows(session, "SELECT sum(v) FROM t"), stored(on_disk)) == ([(50,)], (50, 1))


def test_a_prepared_transaction_commits_after_its_rows_have_moved(on_disk):
    session = thin_out(on_disk.session())
    for sql in ("BEGIN", "UPDATE t SET v = 1", "PREPARE TRANSACTION 'p'", "VACUUM t", "COMMIT PREPARED 'p'"):
        session.execute(sql)
    assert rows(session, "SELECT sum(v), min(rowid) FROM t") == [(50, 100)]


def test_compaction_is_invisible_to_the_wal_and_triggers(on_disk):
    session, log = thin_out(on_disk.session()), on_disk.gateway.transactions.stores[0].log
    session.execute("CREATE TABLE seen (n INT)")
    session.execute("CREATE TRIGGER noting AFTER DELETE ON t FOR EACH STATEMENT INSERT INTO seen VALUES (1)")
    before = log.last_sequence
    session.execute("VACUUM t")
    assert (stored(on_disk), log.last_sequence, rows(session, "FROM seen")) == ((50, 1), before, [])


def test_a_table_with_a_duckdb_index_is_compacted(on_disk):
    with legacy_tables():
        session = thin_out(on_disk.session())
    session.execute("VACUUM t")
    assert stored(on_disk) == (50, 1)
    assert error_of(session, "INSERT INTO t VALUES (2, 0)").sqlstate == "23505"


@pytest.mark.slow
def test_a_replica_compacts_for_itself_while_it_replays(tmp_path, monkeypatch):
    monkeypatch.setattr(service, "PERIOD_S", 0.05)
    with Members(tmp_path, count=2, shards=1) as members:
        primary, updates = members.primary(), []
        (replica,) = others(members, primary)
        thin_out(primary.database.session(), count=100_000)

        def is_compacted():
            updates.append(primary.run("UPDATE t SET v = v + 1 WHERE id < 3"))
            return stored(replica.database) == (50_000, 2)

        replica.caught_up()
        until(is_compacted)
        replica = members.crash(replica.number)
        members.primary()
        replica.caught_up()
        assert replica.run("SELECT count(*), sum(v) FROM t") == [(50_000, 2 * len(updates))]


def test_no_row_moves_during_resharding_or_a_backup(on_disk):
    session, transactions = thin_out(on_disk.session()), on_disk.gateway.transactions
    with transactions.stores[0].without_checkpoints():
        session.execute("VACUUM t")
    for tables, first in (({}, 0), ({("main", "t"): 0}, 0), ({("main", "other"): 0}, 100)):
        transactions.watches.begin(tables)
        session.execute("VACUUM t")
        assert rows(session, "SELECT min(rowid) FROM t") == [(first,)]
        transactions.watches.end()


def test_rows_whose_check_depends_on_the_writers_time_zone_are_kept(on_disk):
    session = on_disk.session()
    session.execute("SET TimeZone = 'Asia/Tokyo'")
    thin_out(session, "id INT, seen TIMESTAMPTZ DEFAULT '2020-01-01 00:00Z' CHECK (hour(seen) = 9)")
    session.execute("VACUUM t")
    assert "23514" in session.take_notices()[-1].detail
    assert rows(session, "SELECT count(*) FROM t") == [(50,)]


@pytest.mark.slow
def test_space_is_reclaimed_under_continuous_reads(on_disk, monkeypatch):
    monkeypatch.setattr(service, "PERIOD_S", 0.1)
    session, is_over = thin_out(on_disk.session(), count=100_000), threading.Event()

    def read(reader):
        while not is_over.is_set():
            reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
            assert rows(reader, "SELECT count(v) FROM t") == [(50_000,)]
            is_over.wait(0.02)
            reader.execute("COMMIT")

    with ThreadPoolExecutor(4) as pool:
        readers = [pool.submit(read, on_disk.session()) for _ in range(4)]
        try:
            until(lambda: on_disk.gateway.compactor.rounds["done"])
            assert stored(on_disk) == (50_000, 2)
        finally:
            is_over.set()
    for reader in readers:
        reader.result()
    assert rows(session, "SELECT id FROM t") == [(one,) for one in range(0, 100_000, 2)]
    until(lambda: on_disk.gateway.compactor._thread is None)


@pytest.mark.slow
def test_an_unexpected_error_is_logged_and_compaction_continues(on_disk, monkeypatch, caplog):
    begin_move = steps._begin_move

    def failing(*arguments):
        count, rowids = begin_move(*arguments)
        if count > 1:  # These are the table's rows, and not the shard's identity.
            monkeypatch.setattr(steps, "_begin_move", begin_move)
            raise ZeroDivisionError
        return count, rowids

    monkeypatch.setattr(steps, "_begin_move", failing)
    monkeypatch.setattr(service, "PERIOD_S", 0.01)
    monkeypatch.setattr(service, "_MAX_SLEEP_S", 0.01)
    session = thin_out(on_disk.session(), count=100_000)
    until(lambda: stored(on_disk) == (50_000, 2))
    assert on_disk.gateway.compactor.rounds["failed"] == 1
    assert "Traceback" in caplog.text
    assert rows(session, "SELECT id FROM t") == [(one,) for one in range(0, 100_000, 2)]


@pytest.mark.slow
def test_the_row_groups_of_many_checkpoints_are_merged_in_order(on_disk, monkeypatch):
    monkeypatch.setattr(service, "PERIOD_S", 0.01)
    session = on_disk.session()
    session.execute("CREATE TABLE t (id INT)")
    for number in range(16):
        session.execute(f"INSERT INTO t VALUES ({-number})")
        session.execute("CHECKPOINT")
    until(lambda: stored(on_disk) == (16, 1))
    assert rows(session, "FROM t") == [(-number,) for number in range(16)]


def test_the_background_does_not_scan_a_table_that_optimize_has_just_sorted(on_disk, monkeypatch):
    monkeypatch.setattr(service, "PERIOD_S", 3600)
    session, compactor = on_disk.session(), on_disk.gateway.compactor
    session.execute("CREATE TABLE t (id INT)")
    session.execute(f"INSERT INTO t SELECT hash(range) % 1000 FROM range({policy.STEP_ROWS})")
    session.execute("ALTER TABLE t SET SORTED BY (id)")
    session.execute("OPTIMIZE TABLE t")
    with patch.object(merge, "blocks_by_group", wraps=merge.blocks_by_group) as survey:
        assert compactor._visit(0)
        assert not survey.called
        session.execute(f"INSERT INTO t SELECT 1000 + range FROM range({policy.STEP_ROWS})")
        assert compactor._visit(0)
        assert survey.called


def test_the_background_waits_while_queries_fill_the_memory(on_disk, monkeypatch):
    monkeypatch.setattr(service, "PERIOD_S", 3600)
    monkeypatch.setattr(memory_budget, "_FRESH_S", 0)
    session, compactor = thin_out(on_disk.session()), on_disk.gateway.compactor
    session.execute("SET memory_limit = '64MB'")
    sorting = session.execute("SELECT hash(range) FROM range(3000000) ORDER BY range % 1000, 1")
    assert sorting.fetchmany(1)
    assert not compactor._visit(0)
    sorting.close()
    assert compactor._visit(0)
    assert compactor.rounds["failed"] == 0


def test_the_background_scans_the_sort_key_of_new_row_groups_only(on_disk, monkeypatch):
    def first_scanned(*statements):
        for sql in (*statements, "CHECKPOINT"):
            session.execute(sql)
        with patch.object(merge, "blocks_by_group", wraps=merge.blocks_by_group) as survey:
            assert on_disk.gateway.compactor._visit(0)
        return [call.args[2][0].start for call in survey.call_args_list]

    monkeypatch.setattr(service, "PERIOD_S", 3600)
    session, count = on_disk.session(), policy.STEP_ROWS
    load = f"INSERT INTO t SELECT {{}} + range FROM range({count})"
    assert first_scanned("CREATE TABLE t (id INT) SORTED BY (id)", load.format(0)) == [0]
    assert first_scanned(load.format(count)) == [count]
    reloads = [load.format(start) for start in (-3 * count, -2 * count, -count)]
    assert first_scanned("DELETE FROM t", "CHECKPOINT", *reloads) == [0]


def test_a_database_that_is_only_opened_briefly_collects_no_row_groups(tmp_path):
    for _ in range(3):
        with Database.open(tmp_path, shards=1) as database:
            database.session().execute("CREATE TABLE IF NOT EXISTS t (id INT)")
            database.session().execute("INSERT INTO t VALUES (1)")
            assert stored(database)[1] <= 2


@pytest.mark.parametrize(
    ("deleted", "reason", "queries", "is_written"),
    [
        (2000, FlushReason.OVERLAY, 0, True),
        (2000, FlushReason.AGE, 5, False),
        (2000, FlushReason.AGE, 32, True),
        (100, FlushReason.QUERY, 0, False),
    ],
)
def test_a_shard_in_demand_is_checkpointed_after_many_deletes(on_disk, deleted, reason, queries, is_written):
    session, compactor = on_disk.session(), on_disk.gateway.compactor
    session.execute("CREATE TABLE t (id INT PRIMARY KEY)")
    session.execute("INSERT INTO t FROM range(100000)")
    store, history = on_disk.gateway.transactions.stores[0], ShardHistory()
    compactor.close()
    on_disk.gateway.transactions.flusher.close()
    session.execute(f"DELETE FROM t WHERE id IN ({', '.join(str(40 * at) for at in range(deleted))})")
    for _ in range(queries):
        assert rows(session, "SELECT id FROM t WHERE id = 40 OR id = 41 ORDER BY id") == [(41,)]
    store.memtable.flush(reason)
    before = store.checkpoints
    for _ in range(2):
        compactor._compress_deletes(store, history)
    assert store.checkpoints - before == is_written
    assert rows(session, "SELECT count(*) FROM t") == [(100000 - deleted,)]
