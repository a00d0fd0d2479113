"""Subscription statements manage mirrors, protect their tables and passwords, and report their status."""

from __future__ import annotations

import logging
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.catalog.store import FORMAT_WITH_SUBSCRIPTIONS, CatalogStore
from duckraft.engine.catalog.subscriptions import Subscription
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.monitoring.alerts.builtin import BUILT_IN
from duckraft.engine.restore import restore
from duckraft.engine.retry import until
from duckraft.engine.types import quote_string
from tests.engine.legacy_tables import format_without_tables

from .publisher import TIMEOUT_S, Mirror

TABLE = "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1)"
NOWHERE = "host=/run/missing"


def needs_postgresql(test):
    """Mark a test that starts PostgreSQL."""
    return pytest.mark.slow(pytest.mark.timed(test))


def refusal(session, sql):
    with pytest.raises(Error) as raised:
        session.execute(sql).fetchall()
    return raised.value


@pytest.mark.sql
@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        (f"CREATE SUBSCRIPTION s CONNECTION '{NOWHERE} password=hunter2' PUBLICATION p", "08001"),
        (f"CREATE SUBSCRIPTION s CONNECTION '{NOWHERE} password=a hunter2' PUBLICATION p", "42601"),
        ("CREATE SUBSCRIPTION s CONNECTION 'postgresql://u:a@hunter2@127.0.0.1:1/d' PUBLICATION p", "42601"),
        ("CREATE SUBSCRIPTION s CONNECTION 'postgresql://u:hunter2/a@127.0.0.1:1/d' PUBLICATION p", "42601"),
        (f"CREATE SUBSCRIPTION s CONNECTION '{NOWHERE};password=hunter2' PUBLICATION p", "42601"),
        ("CREATE SUBSCRIPTION s 'password=hunter2' PUBLICATION p", "42601"),
        ("CREATE SUBSCRIPTION s CONNECTION 'password='hunter2'' PUBLICATION p", "42601"),
        (f"CREATE SUBSCRIPTION s CONNECTION '{NOWHERE}' PUBLICATION p WITH ('password=hunter2')", "42601"),
        (f"CREATE SUBSCRIPTION s CONNECTION '{NOWHERE}' PUBLICATION p WITH (password = 'hunter2')", "0A000"),
        (f"CREATE SUBSCRIPTION s CONNECTION '{NOWHERE}' PUBLICATION p WITH (copy_data = 2)", "22023"),
        (f"CREATE SUBSCRIPTION s CONNECTION '{NOWHERE}' PUBLICATION p WITH (slot_name = 'A b')", "42602"),
        (f"ALTER SUBSCRIPTION s CONNECTION '{NOWHERE} password=hunter2'", "42704"),
        ("ALTER SUBSCRIPTION s SET (slot_name = 'other')", "42601"),
        ("DROP SUBSCRIPTION s", "42704"),
    ],
)
def test_a_refused_statement_does_not_show_its_password(database, sql, sqlstate, caplog):
    session = database.session()
    with caplog.at_level(logging.DEBUG, "duckraft"):
        error = refusal(session, sql)
    assert error.sqlstate == sqlstate
    shown = [
        database.session().execute(f"SHOW {name}").fetchall() for name in ("SESSIONS", "STATEMENTS", "AUDIT")
    ]
    assert "hunter2" not in f"{error.message} {error.hint} {error.detail} {shown} {caplog.text}"


def test_only_superusers_outside_transactions(database, session):
    session.execute("CREATE USER ada PASSWORD 'x'")
    session.execute("GRANT ALL ON SYSTEM TO ada")
    session.execute("BEGIN")
    ada = database.session(Client("ada", "lines"))
    for sql in (
        f"CREATE SUBSCRIPTION s CONNECTION '{NOWHERE}' PUBLICATION p",
        "ALTER SUBSCRIPTION s ENABLE",
        "DROP SUBSCRIPTION s",
    ):
        assert (refusal(ada, sql).sqlstate, refusal(session, sql).sqlstate) == ("42501", "25001")
        session.execute("ROLLBACK AND CHAIN")


def test_without_the_driver_the_error_names_the_extra(database, monkeypatch):
    monkeypatch.setitem(sys.modules, "psycopg", None)
    with pytest.raises(Error) as raised:
        database.subscriptions.create("s", NOWHERE, "p")
    assert raised.value.hint == "pip install 'duckraft[postgresql]'"


@needs_postgresql
@pytest.mark.sql
def test_mirrored_tables_refuse_other_writes_until_the_subscription_is_dropped(mirror):
    mirror.rows("CREATE TABLE t (id INT PRIMARY KEY, v INT)")
    mirror.rows("CREATE TABLE mine (n INT)")
    mirror.rows("CREATE TRIGGER g AFTER INSERT ON mine FOR EACH STATEMENT DELETE FROM t")
    known = ["INSERT INTO t VALUES (5, 5)", "UPDATE t SET v = 2 WHERE id = 5", "DELETE FROM t WHERE id = 5"]
    for sql in 3 * known:  # Their plans are cached then.
        mirror.rows(sql)
    mirror.subscribe(f"{TABLE}; CREATE SCHEMA x; CREATE TABLE x.u (n int)")
    mirror.wait()
    for sql in (
        *known,
        "INSERT INTO t SELECT range, 0 FROM range(2, 5)",
        "MERGE INTO t USING (SELECT 1 AS id) USING (id) WHEN MATCHED THEN DELETE",
        "WITH gone AS (DELETE FROM t RETURNING id) SELECT * FROM gone",
        "TRUNCATE mine, t",
        "INSERT INTO mine VALUES (1)",
        "UPDATE pg_replication.origins SET lsn = 0",
    ):
        assert refusal(mirror.session, sql).sqlstate == "55000", sql
    for sql in (
        "DROP TABLE mine, t",
        "DROP SCHEMA x CASCADE",
        "DROP TABLE pg_replication.origins",
        "ALTER TABLE t DROP COLUMN v",
        "CREATE OR REPLACE TABLE t SHARD BY HASH (id) AS FROM t WHERE false",
        "CREATE TRIGGER h AFTER INSERT ON t FOR EACH STATEMENT DELETE FROM mine",
    ):
        assert refusal(mirror.session, sql).sqlstate == "2BP01", sql
    assert (
        refusal(mirror.session, "CREATE TABLE c (id INT REFERENCES t ON DELETE CASCADE)").sqlstate == "42809"
    )
    mirror.rows("CREATE INDEX i ON t (v)")
    mirror.rows("ALTER TABLE t SET SORTED BY (v)")
    mirror.rows("OPTIMIZE TABLE t")
    mirror.publisher.run("UPDATE t SET v = 7")
    mirror.check("t")
    mirror.rows("DROP SUBSCRIPTION s")
    assert (mirror.publisher.slots(), mirror.database.catalog.table("pg_replication", "origins")) == (
        [],
        None,
    )
    mirror.rows(known[0])
    assert mirror.rows("FROM t ORDER BY id") == [(1, 7), (5, 5)]


@needs_postgresql
def test_a_mirrored_table_can_be_resharded(mirror):
    mirror.subscribe(TABLE)
    mirror.wait()
    mirror.rows("ALTER TABLE t SHARD BY RANGE (id) (VALUES LESS THAN (5), MAXVALUE)")
    mirror.publisher.run("INSERT INTO t VALUES (9, 9); UPDATE t SET v = 0")
    mirror.check("t")


@needs_postgresql
def test_the_python_api_and_the_options(publisher, database):
    mirror, subscriptions = Mirror(publisher, database), database.subscriptions
    publisher.run(f"{TABLE}; CREATE PUBLICATION p FOR ALL TABLES")
    with pytest.raises(Error, match='publication "q" does not exist'):
        subscriptions.create("s", publisher.address, ["p", "q"])
    publisher.run("SELECT pg_create_logical_replication_slot('mine', 'pgoutput')")
    with pytest.raises(Error, match='slot "mine" already exists'):
        subscriptions.create("s", publisher.address, "p", slot_name="mine")
    publisher.run("INSERT INTO t VALUES (2, 2)")
    subscriptions.create(
        "S", publisher.address, "p", copy_data=False, enabled=False, create_slot=False, slot_name="mine"
    )
    for name, message in (("s", "already exists"), ("other", "already mirrored")):
        with pytest.raises(Error, match=message):
            subscriptions.create(name, publisher.address, "p")
    with pytest.raises(Error, match='"s" is disabled'):
        subscriptions.wait("s")
    subscriptions.enable("s")
    mirror.wait()
    assert mirror.rows("FROM t") == [(2, 2)]
    publisher.run("CREATE TABLE u AS SELECT 1 AS n")
    subscriptions.refresh("s")
    assert (mirror.wait().copied_rows, mirror.rows("FROM u")) == (1, [(1,)])
    subscriptions.set_connection("s", NOWHERE)
    with pytest.raises(Error) as raised:
        subscriptions.drop("s")
    assert "SET (slot_name = NONE)" in raised.value.hint
    mirror.rows("ALTER SUBSCRIPTION s SET (slot_name = NONE)")
    subscriptions.drop("s")
    assert (subscriptions.statuses(), publisher.slots()) == ([], ["mine"])


@needs_postgresql
def test_a_creation_that_waits_for_the_publisher_can_be_canceled(mirror):
    mirror.publisher.run(f"{TABLE}; CREATE PUBLICATION p FOR ALL TABLES")
    with ThreadPoolExecutor(1) as pool, mirror.publisher.connect() as other:
        other.execute("BEGIN; UPDATE t SET v = 2")
        sql = f"CREATE SUBSCRIPTION s CONNECTION {quote_string(mirror.publisher.address)} PUBLICATION p"
        creating = pool.submit(refusal, mirror.session, sql)
        assert until(mirror.publisher.slots, TIMEOUT_S, 0.02)
        mirror.session.cancel()
        assert creating.result(TIMEOUT_S).sqlstate == "57014"
        assert mirror.rows("SHOW SUBSCRIPTIONS") == []
        assert mirror.publisher.slots() == []


@needs_postgresql
def test_an_unprivileged_role_with_a_password_and_what_is_shown(publisher, database, caplog):
    publisher.run(f"{TABLE}; CREATE PUBLICATION p FOR ALL TABLES; CREATE USER reader REPLICATION")
    mirror = Mirror(publisher, database)
    mirror.rows("SET slow_query_threshold = 0")
    database.subscriptions.create("s", f"{publisher.address} user=reader password=hunter2", "p")
    assert "permission denied for table t" in mirror.failing().error
    assert mirror.rows(f"SELECT {BUILT_IN['subscription_failing'].condition}") == [(True,)]
    publisher.run("GRANT SELECT ON t TO reader")
    database.subscriptions.enable("s")
    mirror.check("t")
    for name in ("subscription_behind", "subscription_failing", "subscription_retains_wal"):
        assert mirror.rows(f"SELECT {BUILT_IN[name].condition}") == [(False,)]
    metrics = {
        name for (name,) in mirror.rows("SELECT name FROM duckraft.metrics WHERE name LIKE '%subscription%'")
    }
    assert metrics == {
        f"duckraft_subscription_{name}" for name in ("lag_seconds", "retained_bytes", "failing")
    }
    shown = [
        mirror.rows(f"SHOW {name}") for name in ("SUBSCRIPTIONS", "SESSIONS", "STATEMENTS", "SLOW QUERIES")
    ]
    assert "hunter2" not in f"{shown} {caplog.text} {database.catalog}"


@needs_postgresql
def test_two_subscriptions_do_not_wait_for_each_other(mirror):
    mirror.subscribe(f"{TABLE}; CREATE TABLE u (n int); CREATE PUBLICATION q FOR TABLE u", "TABLE t")
    mirror.subscriptions.create("other", mirror.publisher.address, "q")
    mirror.subscriptions.wait("other", TIMEOUT_S)
    with mirror.database.session() as locker:
        locker.execute("BEGIN")
        locker.execute("LOCK TABLE u")
        mirror.publisher.run("INSERT INTO u VALUES (1)")
        assert until(lambda: mirror.rows("SHOW LOCKS WHERE NOT granted"), TIMEOUT_S, 0.02)
        mirror.publisher.run("UPDATE t SET v = 2")
        mirror.check("t")
        mirror.subscriptions.disable("other")
    assert mirror.rows("FROM u") == []


@needs_postgresql
def test_it_resumes_in_a_reopened_database_but_not_in_a_restored_one(publisher, tmp_path):
    with Database.open(tmp_path / "db") as database:
        database.backups.configure(str(tmp_path / "archive"))
        (mirror := Mirror(publisher, database)).subscribe(TABLE)
        mirror.wait()
        database.backups.back_up()
    (store := CatalogStore(tmp_path / "db")).load()
    assert format_without_tables(store.load()) == FORMAT_WITH_SUBSCRIPTIONS
    publisher.run("INSERT INTO t VALUES (2, 2)")
    restore(tmp_path / "archive", tmp_path / "copy")
    with Database.open(tmp_path / "copy") as database:
        assert "is a copy" in database.subscriptions.status("s").error
    with Database.open(tmp_path / "db") as database:
        Mirror(publisher, database).check("t")
    with Database.open(tmp_path / "copy") as database:
        database.subscriptions.enable("s")
        assert "older copy" in Mirror(publisher, database).stopped().error
        database.subscriptions.refresh("s")
        Mirror(publisher, database).check("t")


@needs_postgresql
def test_the_archive_omits_the_password_and_one_statement_sets_it_again(publisher, tmp_path):
    publisher.run(f"{TABLE}; CREATE PUBLICATION p FOR ALL TABLES")
    with Database.open(tmp_path / "db") as database:
        database.backups.configure(str(tmp_path / "archive"))
        database.subscriptions.create("s", address := f"{publisher.address} password=hunter2", "p")
        database.backups.back_up()
        Mirror(publisher, database).wait()
    restore(tmp_path / "archive", tmp_path / "copy")
    assert "hunter2" not in (tmp_path / "copy" / "catalog.json").read_text()
    publisher.run("INSERT INTO t VALUES (2, 2)")
    with Database.open(tmp_path / "copy") as database:
        database.subscriptions.set_connection("s", address)
        Mirror(publisher, database).check("t")


@pytest.mark.parametrize(
    ("conninfo", "kept"),
    [
        ("host=h password = 'a \\' b' user=u sslpassword=c", "host=h  user=u "),
        (
            "postgresql://u:a@h:1/d?password=b&sslmode=require&sslpassword=c",
            "postgresql://u@h:1/d?sslmode=require",
        ),
        ("postgresql://h:1/d", "postgresql://h:1/d"),
    ],
)
def test_each_spelling_of_a_password_is_removed(conninfo, kept):
    assert Subscription("s", conninfo, "", (), "").without_password().conninfo == kept


@needs_postgresql
@pytest.mark.sql("embedded", "distributed")
def test_a_mirrored_table_can_have_a_ttl(mirror):
    mirror.subscribe(
        "CREATE TABLE t (id int PRIMARY KEY, day date); INSERT INTO t VALUES (1, '2000-01-01'), (2, '2000-01-01')"
    )
    mirror.wait()
    mirror.rows("ALTER TABLE t SET (ttl = '1 second', ttl_column = 'day')")
    assert until(lambda: not mirror.rows("FROM t"), TIMEOUT_S, 0.05)
    mirror.publisher.run("DELETE FROM t WHERE id = 1; UPDATE t SET day = '3000-01-01'")
    mirror.check("t")
    assert mirror.rows("SELECT generation FROM pg_replication.origins") == [(1,)]
