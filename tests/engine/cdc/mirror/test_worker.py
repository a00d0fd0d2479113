"""Rows of real tables reach their mirrors: copied, changed, and in whole transactions."""

from __future__ import annotations

import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.cdc.mirror import apply_loop, batch, worker
from duckraft.engine.errors import OperationalError
from duckraft.engine.retry import until
from tests.engine.views.model import assert_current, create

from .publisher import TIMEOUT_S

pytestmark = [pytest.mark.slow, pytest.mark.timed, pytest.mark.sql]

LARGE = "(SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 200))"
"""Too large for its row, and incompressible."""


def test_rows_are_copied_and_then_followed(mirror):
    mirror.subscribe(
        "CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t SELECT g, 'old' FROM generate_series(1, 1000) g;"
        "CREATE SCHEMA shop; CREATE TABLE shop.lines (a int, b text, v int, PRIMARY KEY (b, a));"
        "INSERT INTO shop.lines VALUES (1, '', 1), (2, 'x', 2)"
    )
    mirror.check("t", "shop.lines")
    assert mirror.database.catalog.listed_table("shop", "lines").shard_key == ("b", "a")
    session, totals = mirror.database.session(), "SELECT v, count(*) AS n, sum(id) AS total FROM t GROUP BY v"
    create(session, "totals", totals)
    mirror.publisher.run(
        "INSERT INTO t VALUES (0, NULL); UPDATE t SET v = 'new' WHERE id % 3 = 0; DELETE FROM t WHERE id % 5 = 0;"
        "UPDATE t SET id = -id WHERE id % 7 = 0; DELETE FROM shop.lines WHERE a = 1; UPDATE shop.lines SET b = 'y'"
    )
    mirror.check("t", "shop.lines")
    assert_current(session, "totals", totals)
    mirror.publisher.run(
        "INSERT INTO t VALUES (5, 'gone'); TRUNCATE t, shop.lines; INSERT INTO t VALUES (1, 'again')"
    )
    mirror.check("t", "shop.lines")
    assert mirror.rows("FROM t") == [(1, "again")]
    assert_current(session, "totals", totals)


def test_unchanged_toast_values_are_kept(mirror):
    mirror.subscribe(
        f"CREATE TABLE t (id int PRIMARY KEY, n int, a text, b text); INSERT INTO t SELECT g, 0, {LARGE} || g, {LARGE}"
        " FROM generate_series(1, 9) g"
    )
    mirror.wait()
    mirror.publisher.run(
        "UPDATE t SET n = 1 WHERE id < 4; UPDATE t SET a = NULL WHERE id IN (3, 4); UPDATE t SET id = 50 WHERE id = 5;"
        "UPDATE t SET id = 0 WHERE id = 6; UPDATE t SET id = 6 WHERE id = 7; UPDATE t SET id = 7 WHERE id = 0;"
        f"INSERT INTO t VALUES (5, 0, {LARGE}, 'small'); UPDATE t SET n = 2 WHERE id = 5; DELETE FROM t WHERE id = 9"
    )
    mirror.check("t")


def test_a_table_without_a_key_keeps_its_duplicates(mirror):
    mirror.subscribe(
        "CREATE TABLE t (n int, span interval, v text); ALTER TABLE t REPLICA IDENTITY FULL;"
        "INSERT INTO t SELECT g % 3, '1 day', NULL FROM generate_series(1, 30) g;"
        f"INSERT INTO t VALUES (5, '1 day', NULL), (5, '24 hours', NULL), (7, NULL, {LARGE})"
    )
    mirror.wait()
    mirror.publisher.run(
        "DELETE FROM t WHERE ctid IN (SELECT ctid FROM t WHERE n = 0 LIMIT 4); UPDATE t SET n = 8 WHERE n = 7;"
        "UPDATE t SET v = 'x' WHERE ctid IN (SELECT ctid FROM t WHERE n = 1 LIMIT 3);"
        "DELETE FROM t WHERE n = 5 AND span::text = '24:00:00'"
    )
    mirror.check("SELECT n, span::text, v FROM t")


@pytest.mark.sql("embedded")
def test_odd_names_and_a_key_that_cannot_be_indexed(mirror):
    mirror.subscribe(
        'CREATE TABLE excluded (id int PRIMARY KEY, t int); CREATE TABLE spans ("a ""b" interval PRIMARY KEY, t int);'
        "INSERT INTO excluded VALUES (1, 1); INSERT INTO spans VALUES ('1 day', 1)"
    )
    mirror.wait()
    mirror.publisher.run("UPDATE excluded SET t = 2; UPDATE spans SET t = 2")
    mirror.check("excluded", "spans")


def test_other_replica_identities(mirror):
    mirror.subscribe(
        "CREATE TABLE whole (id int PRIMARY KEY, v int); ALTER TABLE whole REPLICA IDENTITY FULL;"
        "CREATE TABLE coded (id int PRIMARY KEY, code text NOT NULL);"
        "CREATE UNIQUE INDEX i ON coded (code) INCLUDE (id);"
        "ALTER TABLE coded REPLICA IDENTITY USING INDEX i; CREATE TABLE listed (path int[] PRIMARY KEY, v int);"
        "CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE); ALTER TABLE deferred REPLICA IDENTITY FULL;"
        "INSERT INTO whole VALUES (1, 1), (2, 2); INSERT INTO coded VALUES (1, 'a'), (2, 'b');"
        "INSERT INTO listed VALUES ('{1,2}', 1), ('{}', 2); INSERT INTO deferred VALUES (1), (2), (3)"
    )
    mirror.wait()
    mirror.publisher.run(
        "UPDATE whole SET id = 3 WHERE id = 1; UPDATE whole SET v = NULL; UPDATE coded SET id = id + 2;"
        "DELETE FROM coded WHERE code = 'a'; UPDATE listed SET v = 5 WHERE v = 1; DELETE FROM listed WHERE v = 2;"
        "UPDATE deferred SET id = id + 1"
    )
    mirror.check("whole", "coded", "listed", "deferred")


@pytest.mark.parametrize(("via_root", "tables"), [("true", ["t"]), ("false", ["low", "high"])])
def test_partitioned_tables(mirror, via_root, tables):
    mirror.subscribe(
        "CREATE TABLE t (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);"
        "CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO (10); CREATE TABLE high (v text, id int NOT NULL);"
        "ALTER TABLE t ATTACH PARTITION high DEFAULT; INSERT INTO t SELECT g, 'v' FROM generate_series(5, 15) g",
        f"TABLE t WITH (publish_via_partition_root = {via_root})",
    )
    mirror.check(*tables)
    mirror.publisher.run("UPDATE t SET id = id + 100 WHERE id IN (6, 12); DELETE FROM t WHERE id IN (7, 13)")
    mirror.check(*tables)
    assert mirror.status().tables == len(tables)


def test_row_filters_and_column_lists(mirror):
    mirror.subscribe(
        "CREATE TABLE t (id int PRIMARY KEY, secret text, v int, twice int GENERATED ALWAYS AS (2 * v) STORED);"
        "INSERT INTO t SELECT g, 'hidden', g FROM generate_series(1, 20) g;"
        'CREATE PUBLICATION "Q" FOR TABLE t (id, v) WHERE (id < 3)',
        "TABLE t (id, v) WHERE (id > 10)",
        ', "Q"',
    )
    mirror.wait()
    mirror.publisher.run(
        "UPDATE t SET id = 50 WHERE id = 5; UPDATE t SET id = 5 WHERE id = 15; UPDATE t SET v = 0"
    )
    mirror.wait()
    assert mirror.rows("FROM t ORDER BY id") == mirror.publisher.run(
        "SELECT id, v FROM t WHERE id > 10 OR id < 3 ORDER BY id"
    )


@pytest.mark.parametrize(
    "layout",
    [
        "(id BIGINT PRIMARY KEY, owner INT, v VARCHAR NOT NULL, note VARCHAR DEFAULT 'mine') SHARD BY HASH (id)",
        "(v VARCHAR, id INT PRIMARY KEY, owner INT, note VARCHAR DEFAULT 'mine') SHARD BY HASH (owner)",
        "(id INT, owner INT, v VARCHAR, note VARCHAR DEFAULT 'mine')"
        " SHARD BY RANGE (owner) (VALUES LESS THAN (2), MAXVALUE)",
        "(id INT PRIMARY KEY, owner INT, v VARCHAR, note VARCHAR DEFAULT 'mine') REFERENCE",
    ],
    ids=["hash", "other key", "no key", "reference"],
)
def test_a_table_that_the_user_created_keeps_its_layout(mirror, layout):
    mirror.rows(f"CREATE TABLE t {layout}")
    before = mirror.database.catalog.listed_table("main", "t")
    mirror.subscribe(
        "CREATE TABLE t (id int PRIMARY KEY, owner int, v text);"
        f"INSERT INTO t SELECT g, g % 4, CASE WHEN g < 5 THEN {LARGE} ELSE 'v' END FROM generate_series(1, 20) g"
    )
    mirror.wait()
    mirror.publisher.run(
        "UPDATE t SET owner = owner + 1; DELETE FROM t WHERE id > 15; UPDATE t SET id = 0 WHERE id = 1"
    )
    mirror.check("SELECT id, owner, v FROM t")
    assert mirror.rows("SELECT DISTINCT note FROM t") == [("mine",)]
    assert mirror.database.catalog.listed_table("main", "t").strategy == before.strategy


def test_readers_see_only_whole_transactions_of_any_size(mirror, monkeypatch):
    """The subscription begins, and a table is added to it, in the middle of the transfers."""
    monkeypatch.setattr(batch, "BUFFER_BYTES", 20_000)
    tables = "".join(
        f"CREATE TABLE {name} (id int PRIMARY KEY, v int);"
        f"INSERT INTO {name} SELECT g, 0 FROM generate_series(1, 300) g;"
        for name in "abc"
    )
    mirror.publisher.run(tables)
    sums, is_over, turns = [], False, threading.Semaphore(0)

    def transfer():
        with mirror.publisher.connect() as connection:
            while (
                turns.acquire() and not is_over
            ):  # Paced by the reader, or such small buffers would fall behind.
                first = random.choice([1, 298, 299, 300])
                connection.execute(
                    "".join(f"UPDATE {name} SET v = v + 1 WHERE id >= {first};" for name in "abc")
                )

    def read(names):
        (row,) = mirror.rows("SELECT " + ", ".join(f"(SELECT sum(v) FROM {name})" for name in names))
        if not any("stale" in one.message for one in mirror.session.take_notices()):
            sums.append(row)
        turns.release()
        return len({one for one in sums if len(one) == len(names) and None not in one}) > 3

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(transfer)
        try:
            mirror.subscribe(published="TABLE a, b")
            assert until(lambda: read("ab"), TIMEOUT_S, 0.2)
            mirror.publisher.run("ALTER PUBLICATION p ADD TABLE c")
            mirror.rows("ALTER SUBSCRIPTION s REFRESH PUBLICATION")
            assert until(lambda: read("abc"), TIMEOUT_S, 0.2)
        finally:
            is_over = True
            turns.release()
        writer.result()
    assert all(row[0] == row[1] and row[-1] in (row[0], None) for row in sums)
    mirror.check("a", "b", "c")


@pytest.mark.sql("embedded")
@pytest.mark.parametrize("mode", ["fast", "kill"])
def test_it_resumes_after_the_publisher_restarts(mirror, postgresql, mode):
    """After a crash the slot is back at its last checkpoint, and a table without a key would show repeated rows."""
    mirror.subscribe("CREATE TABLE t (n int)")
    mirror.wait()
    mirror.publisher.run("INSERT INTO t VALUES (1)")
    mirror.wait()
    postgresql.kill() if mode == "kill" else postgresql.stop(mode)
    try:
        assert until(lambda: mirror.status().state == "retrying", TIMEOUT_S, 0.05)
        assert "publisher" in mirror.status().error
    finally:
        postgresql.start()
    mirror.publisher.run("INSERT INTO t VALUES (2)")
    mirror.check("t")


@pytest.mark.sql("embedded")
def test_an_idle_publication_retains_no_wal(mirror, monkeypatch):
    monkeypatch.setattr(apply_loop, "IDLE_S", 0.1)
    mirror.subscribe("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE busy (n int)", "TABLE t")
    mirror.wait()
    mirror.rows("ALTER SUBSCRIPTION s DISABLE")
    mirror.publisher.run("INSERT INTO busy SELECT generate_series(1, 100000)")
    assert until(lambda: (mirror.status().retained_bytes or 0) > 5_000_000, TIMEOUT_S, 0.05)
    mirror.rows("ALTER SUBSCRIPTION s ENABLE")

    def is_released():
        mirror.publisher.run("CHECKPOINT")  # It logs a point from which decoding can restart.
        return mirror.wait().retained_bytes < 100_000

    assert until(is_released, TIMEOUT_S, 0.1)


@pytest.mark.sql("embedded")
@pytest.mark.parametrize(
    ("sabotage", "message"),
    [
        ("pg_replication_slot_advance('mine', pg_current_wal_lsn())", "advanced by another consumer"),
        ("pg_drop_replication_slot('mine')", "does not exist"),
    ],
)
def test_it_stops_rather_than_skip_changes_that_the_slot_has_lost(mirror, sabotage, message):
    mirror.subscribe("CREATE TABLE t (n int)", options="WITH (slot_name = 'mine')")
    mirror.wait()
    mirror.rows("ALTER SUBSCRIPTION s DISABLE")
    assert until(
        lambda: mirror.publisher.run("SELECT active FROM pg_replication_slots") == [(False,)],
        TIMEOUT_S,
        0.02,
    )
    mirror.publisher.run("INSERT INTO t VALUES (1)")
    mirror.publisher.run(f"SELECT {sabotage}")
    mirror.publisher.run("INSERT INTO t VALUES (2)")
    mirror.rows("ALTER SUBSCRIPTION s ENABLE")
    assert message in mirror.stopped().error
    assert mirror.rows("FROM t") == []
    mirror.rows("ALTER SUBSCRIPTION s REFRESH PUBLICATION")
    mirror.check("t")


@pytest.mark.sql("embedded")
def test_a_second_worker_cannot_apply_the_same_changes(mirror):
    """A deposed primary might try this. The test advances the origin while the only worker is running."""
    mirror.subscribe("CREATE TABLE t (n int)")
    mirror.wait()
    with mirror.database.session() as other:
        other.context.connections.is_subscriber = True
        other.execute("BEGIN")
        other.execute("INSERT INTO t VALUES (1)")
        other.execute("SELECT * FROM pg_replication.origins FOR UPDATE").fetchall()
        mirror.publisher.run("INSERT INTO t VALUES (1)")
        ((lsn,),) = mirror.publisher.run("SELECT (pg_current_wal_lsn() - '0/0')::int8")
        other.execute("UPDATE pg_replication.origins SET lsn = ?", [lsn])
        other.execute("COMMIT")
    mirror.check("t")


@pytest.mark.sql("embedded")
def test_a_copy_whose_thread_cannot_start_is_retried(mirror, monkeypatch):
    start_thread, failures = (
        worker.start_thread,
        [OperationalError("no thread", sqlstate="53000", retryable=True)],
    )

    def fail_once(target, *, name, daemon):
        if name.startswith("duckraft-copy") and failures:
            raise failures.pop()
        return start_thread(target, name=name, daemon=daemon)

    monkeypatch.setattr(worker, "start_thread", fail_once)
    mirror.subscribe("CREATE TABLE t AS SELECT 1 AS n")
    mirror.check("t")
    assert not failures
