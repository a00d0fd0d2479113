"""Migrations are followed without an operator, and one table's trouble stops no other."""

from __future__ import annotations

import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from duckraft.engine.cdc.mirror import worker
from duckraft.engine.cdc.mirror.failures import TableError
from duckraft.engine.cdc.mirror.migrations import Migrations
from duckraft.engine.retry import until

from .publisher import BOTH_VERSIONS, TIMEOUT_S

pytestmark = [pytest.mark.slow, pytest.mark.timed, pytest.mark.sql("embedded"), BOTH_VERSIONS]

TABLES = (
    "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 5), (2, 6); CREATE TABLE u (id int)"
)
PARTITIONED = (
    "CREATE TABLE t (id int PRIMARY KEY, n int) PARTITION BY LIST (id);"
    "CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1); INSERT INTO t VALUES (1)"
)


def copies(mirror):
    return mirror.rows("SELECT generation FROM pg_replication.origins")[0][0]


@pytest.mark.sql("embedded", "distributed")
def test_locally_created_objects_survive(mirror):
    mirror.subscribe(TABLES)
    mirror.wait()
    for sql in (
        *("CREATE INDEX i ON t (n)", "ALTER TABLE t SET SORTED BY (n)", "CREATE VIEW v AS SELECT id FROM t"),
        *("CREATE ROLE app", "GRANT SELECT (n) ON t TO app", "CREATE POLICY p ON t USING (n > 500)"),
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
    ):
        mirror.rows(sql)
    for change in (
        "ALTER TABLE t ALTER n TYPE int USING n * 100",
        "ALTER TABLE t ALTER id TYPE bigint, ALTER n TYPE bigint, ADD x int",
        "ALTER TABLE t RENAME n TO m; ALTER TABLE t DROP x",
        "CREATE TABLE new (LIKE t INCLUDING ALL); INSERT INTO new SELECT id + 1, m FROM t;"
        "ALTER TABLE t RENAME TO old; ALTER TABLE new RENAME TO t",
    ):
        mirror.publisher.run(f"{change}; INSERT INTO u VALUES (1)")
        mirror.check("t", "u")
    mirror.publisher.run("ALTER TABLE t RENAME TO w; DROP TABLE old")
    mirror.check("w")
    table = mirror.database.catalog.listed_table("main", "w")
    assert (bool(table.sort_key), mirror.rows("SELECT index_name FROM duckdb_indexes()")) == (True, [("i",)])
    assert (mirror.rows("FROM v ORDER BY id"), mirror.status().tables) == ([(2,), (3,)], 2)
    mirror.rows("SET ROLE app")
    assert mirror.rows("SELECT m FROM w") == [(600,)]


def test_only_partitions_that_add_or_remove_rows_need_a_copy(mirror):
    mirror.subscribe(PARTITIONED, "TABLE t WITH (publish_via_partition_root)")
    for change, expected in (
        ("SELECT 1", 1),
        ("CREATE TABLE t2 PARTITION OF t FOR VALUES IN (2); INSERT INTO t VALUES (2)", 1),
        ("CREATE TABLE t3 (LIKE t); INSERT INTO t3 VALUES (3); ALTER TABLE t ATTACH PARTITION t3 DEFAULT", 2),
        ("DROP TABLE t1", 3),
        ("TRUNCATE t2", 4),
    ):
        mirror.publisher.run(change)
        mirror.check("t")
        assert copies(mirror) == expected, change


def test_partitions_that_are_published_as_tables_come_and_go(mirror):
    mirror.subscribe(PARTITIONED, "TABLE t")
    mirror.wait()
    mirror.publisher.run("CREATE TABLE t2 PARTITION OF t DEFAULT; INSERT INTO t VALUES (2); DROP TABLE t1")
    mirror.check("t2")
    assert mirror.database.catalog.listed_table("main", "t1") is None


def test_a_users_table_is_neither_taken_nor_dropped(mirror):
    mirror.rows("CREATE TABLE t (id INT PRIMARY KEY, n INT)")
    mirror.rows("CREATE TABLE mine AS SELECT 1 AS n")
    mirror.subscribe(TABLES)
    mirror.wait()
    mirror.publisher.run("DROP TABLE t; CREATE TABLE mine (n int)")
    status = mirror.wait()
    assert ('"mine" is not mirrored' in status.notices, "it was dropped" in status.stale_tables) == (
        True,
        True,
    )
    assert mirror.rows("SELECT count(*) FROM t, mine") == [(2,)]


def test_rows_that_only_the_mirror_has_stay_until_a_resync(mirror):
    mirror.subscribe(TABLES, "TABLE t WITH (publish = 'insert')")
    for change in (
        "DELETE FROM t; INSERT INTO t VALUES (2, 0)",
        "ALTER TABLE t ALTER n TYPE bigint, ADD x serial",
    ):
        mirror.wait()
        mirror.publisher.run(change)
    mirror.wait()
    assert mirror.rows("FROM t ORDER BY id") == [(1, 5, None), (2, 0, 1)]
    mirror.subscriptions.refresh("s", resync=True)
    mirror.check("t")


def test_a_publish_list_that_was_narrowed_for_a_while_is_noticed(mirror):
    mirror.subscribe(TABLES, "TABLE t")
    mirror.wait()
    mirror.subscriptions.disable("s")
    mirror.publisher.run("ALTER PUBLICATION p SET (publish = 'insert')")
    mirror.publisher.run("DELETE FROM t WHERE id = 1; UPDATE t SET n = 0")
    mirror.publisher.run("ALTER PUBLICATION p SET (publish = 'insert, update, delete, truncate')")
    mirror.subscriptions.enable("s")
    assert "keeps rows that the publisher lacks" in mirror.wait().notices
    assert mirror.rows("FROM t ORDER BY id") == [(1, 5), (2, 0)]


def test_a_failing_table_is_stale_and_recovers_automatically(mirror):
    mirror.rows("CREATE TABLE t (id INT PRIMARY KEY, n TINYINT)")
    mirror.subscribe(TABLES)
    mirror.wait()
    mirror.publisher.run("UPDATE t SET n = 1000; INSERT INTO u VALUES (1)")
    assert '"t" is stale since 2' in mirror.failing().stale_tables
    assert until(lambda: mirror.rows("FROM u"), TIMEOUT_S, 0.05)
    mirror.session.take_notices()
    for _ in range(5):
        assert mirror.session.execute("SELECT n FROM t WHERE id = ?", [1]).fetchall() == [(5,)]
        assert ["is stale" in one.message for one in mirror.session.take_notices()] == [True]
    mirror.publisher.run("UPDATE t SET n = 9")
    assert until(lambda: not mirror.status().stale_tables, TIMEOUT_S, 0.05)
    mirror.check("t")


def test_locks_and_drops_on_the_publisher_do_not_block_the_mirror(mirror):
    mirror.subscribe(f"{TABLES}; CREATE TABLE scratch (n int)", "TABLE t, u WHERE (id > 0), scratch")
    mirror.wait()
    with mirror.publisher.connect() as other:
        other.execute("BEGIN; LOCK TABLE u; DROP TABLE scratch")
        mirror.publisher.run("INSERT INTO t VALUES (3, 3)")
        mirror.check("t")
        other.execute("COMMIT")
    assert mirror.wait().tables == 2


@contextmanager
def streamed_but_invisible(publisher, sql):
    """Commit SQL, but let it wait for a synchronous standby during the block, which hides it from other sessions."""

    def configure(**settings):
        for name, value in settings.items():
            publisher.run(f"ALTER SYSTEM SET {name} = '{value}'")
        publisher.run("SELECT pg_reload_conf()")

    def is_waiting():
        return publisher.run("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'")

    with ThreadPoolExecutor(1) as pool:
        try:
            configure(synchronous_commit="local", synchronous_standby_names="absent")
            assert until(
                lambda: publisher.run("SHOW synchronous_standby_names") == [("absent",)], TIMEOUT_S, 0.05
            )
            publisher.run("CHECKPOINT")  # The checkpointer is what makes commits wait.
            committed = pool.submit(publisher.run, f"SET synchronous_commit = on; {sql}")
            assert until(is_waiting, TIMEOUT_S, 0.05)
            yield
        finally:
            configure(synchronous_commit="on", synchronous_standby_names="")
        committed.result()


@pytest.mark.parametrize(
    ("published", "options", "migration", "is_copied"),
    [
        ("ALL TABLES", "", "ALTER TABLE t ADD x int; UPDATE t SET x = 1", False),
        (
            "TABLE t (id)",
            "WITH (on_schema_change = 'stop')",
            "ALTER PUBLICATION p SET TABLE t; INSERT INTO t VALUES (3, 3)",
            True,
        ),
    ],
    ids=["new column", "wider publication"],
)
def test_a_migration_that_waits_for_a_synchronous_standby(
    mirror, monkeypatch, published, options, migration, is_copied
):
    """The migration appears in the stream before it is visible in the catalog, and is followed once it is."""
    mirror.subscribe(TABLES, published, options)
    mirror.wait()
    has_looked, has_pending = threading.Event(), Migrations.has_pending

    def note_look(migrations):
        found = has_pending(migrations)
        if isinstance(sys.exception(), TableError):
            has_looked.set()
        return found

    monkeypatch.setattr(Migrations, "has_pending", note_look)
    with streamed_but_invisible(mirror.publisher, migration):
        assert has_looked.wait(TIMEOUT_S)
    mirror.check("t")
    assert copies(mirror) == 1 + is_copied


def test_a_name_that_differs_only_in_case_does_not_take_over(mirror):
    mirror.subscribe(TABLES)
    mirror.wait()
    mirror.publisher.run('CREATE TABLE "T" (id int)')
    mirror.check("t")
    assert '"T"' in mirror.status().notices


def test_a_table_that_was_never_copied_keeps_its_rows_and_their_values(mirror):
    mirror.rows("CREATE TABLE t (id INT PRIMARY KEY, n INT)")
    mirror.rows("INSERT INTO t VALUES (9, 9)")
    mirror.subscribe(TABLES, "TABLE t", "WITH (copy_data = false, enabled = false)")
    mirror.publisher.run("ALTER TABLE t RENAME n TO m")
    mirror.subscriptions.enable("s")
    mirror.wait()
    mirror.publisher.run("ALTER TABLE t DROP m, ADD m int")
    assert "former name" in mirror.failing().error
    assert mirror.rows("SELECT m FROM t ORDER BY id") == [(5,), (6,), (9,)]


def test_copies_that_keep_failing_do_not_retain_wal(mirror, monkeypatch):
    monkeypatch.setattr(worker, "COPY_RETRY_S", 0)
    late = "".join(f"; CREATE TABLE late{at} AS SELECT '294270-01-01'::timestamp" for at in range(12))
    mirror.subscribe(TABLES)
    mirror.wait()
    mirror.publisher.run(f"INSERT INTO u VALUES (1){late}")
    ((lsn,),) = mirror.publisher.run("SELECT pg_current_wal_lsn(); INSERT INTO u VALUES (2)")
    confirmed = f"SELECT 1 FROM pg_replication_slots WHERE NOT temporary AND confirmed_flush_lsn > '{lsn}'"
    assert until(lambda: mirror.publisher.run(confirmed), TIMEOUT_S, 0.05)
