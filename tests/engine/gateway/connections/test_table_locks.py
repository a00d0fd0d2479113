"""DDL waits only for the sessions that use its tables."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from duckraft.engine.transactions import lock_manager
from tests.engine.executor.support import BackgroundSession
from tests.engine.gateway.support import error_of, rows
from tests.support.configurations.groups import with_groups
from tests.support.waiting import until

pytestmark = pytest.mark.sql

MIGRATION = (
    "CREATE TYPE mood AS ENUM ('good', 'bad')",
    "CREATE MACRO twice(x) AS 2 * x",
    "CREATE TABLE fresh (id INTEGER PRIMARY KEY, t INTEGER REFERENCES t)",
    "ALTER TABLE t ADD COLUMN w INTEGER",
    "UPDATE t SET w = v",
    "DELETE FROM t WHERE id = 3",
    "ALTER TABLE t ALTER w SET NOT NULL",
    "CREATE INDEX by_w ON t (w)",
    "ALTER TABLE t ADD UNIQUE (v)",
    "CREATE VIEW over_t AS SELECT w FROM t",
    "DROP INDEX by_w",
    "DROP TABLE fresh",
)


def run(session: Session, *statements: str) -> Session:
    for sql in statements:
        session.execute(sql).fetchall()
    return session


@pytest.fixture
def session(database: Database) -> Session:
    """Provide a session with a short lock timeout, and the tables `t` and `other`."""
    return run(
        database.session(),
        "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER)",
        "CREATE TABLE other (id INTEGER PRIMARY KEY, t INTEGER)",
        "INSERT INTO t VALUES (1, 1), (2, 2), (3, 2)",
        "INSERT INTO other VALUES (1, 1), (2, 2)",
        "SET lock_timeout = '5s'",
    )


def is_waiting(database: Database) -> bool:
    return any(one.gateway.transactions.locks.has_waiters for one in with_groups(database))


@pytest.mark.parametrize("in_block", [False, True])
def test_a_migration_waits_for_no_user_of_another_table(
    database: Database, session: Session, in_block: bool
) -> None:
    report = "SELECT sum(t) AS t, 't' FROM other WHERE id = 1"
    reader = run(database.session(), "BEGIN ISOLATION LEVEL REPEATABLE READ", report)
    writer = run(database.session(), "BEGIN", "UPDATE other SET t = t + 10 WHERE id = 2")
    run(session, *(("BEGIN", *MIGRATION, "COMMIT") if in_block else MIGRATION))
    assert rows(reader, report) == [(1, "t")]
    run(writer, "INSERT INTO t VALUES (7, 7, twice(7))", "COMMIT")
    assert rows(session, "SELECT w FROM over_t ORDER BY w") == [(1,), (2,), (14,)]
    assert rows(session, "SELECT t FROM other ORDER BY id") == [(1,), (12,)]


def test_only_the_users_of_its_table_queue_behind_ddl(database: Database, session: Session) -> None:
    reader = run(database.session(), "BEGIN ISOLATION LEVEL SERIALIZABLE", "FROM t WHERE id = 1")
    with BackgroundSession(database, "ALTER TABLE t ADD COLUMN w INTEGER") as ddl:
        until(lambda: is_waiting(database))
        run(session, "INSERT INTO other VALUES (3, 3)", "ALTER TABLE other ADD x INTEGER")
        waits = "SELECT DISTINCT kind, table_name, mode FROM duckraft.locks WHERE NOT granted"
        assert rows(session, waits) == [("relation", "t", "EXCLUSIVE")]
        assert rows(reader, "FROM t WHERE id = 2") == [(2, 2)]
        reader.execute("COMMIT")
        ddl.rows()


@pytest.mark.slow_except(2)
@pytest.mark.parametrize(
    ("link", "use"),
    [
        ("CREATE VIEW v AS FROM t", "FROM v"),
        ("CREATE MACRO m() AS (SELECT max(v) FROM t)", "SELECT m()"),
        ("SET VARIABLE name = 't'", "FROM query_table(getvariable('name'))"),
        ("CREATE TEMP VIEW mine AS FROM t", "FROM mine"),
        ("SELECT 1", "UPDATE other SET t = (SELECT max(v) FROM t)"),
        ("ALTER TABLE other ADD FOREIGN KEY (t) REFERENCES t", "INSERT INTO other VALUES (3, 3)"),
        (
            "CREATE TRIGGER g AFTER DELETE ON other INSERT INTO t VALUES (9, 9)",
            "DELETE FROM other WHERE id = 1",
        ),
    ],
)
def test_ddl_waits_for_indirect_users(database: Database, session: Session, link: str, use: str) -> None:
    user = run(database.session(), link, "BEGIN ISOLATION LEVEL REPEATABLE READ", use)
    session.execute("SET lock_timeout = '20ms'")
    error = error_of(session, "ALTER TABLE t ADD COLUMN w INTEGER")
    assert (error.sqlstate, "relation main.t" in str(error.detail)) == ("55P03", True)
    user.execute("ROLLBACK")


def test_a_table_of_the_same_name_in_another_schema_is_another_table(
    database: Database, session: Session
) -> None:
    run(session, "CREATE SCHEMA tenant", "CREATE TABLE tenant.t (id INTEGER)")
    user = run(
        database.session(), "SET search_path = tenant", "BEGIN ISOLATION LEVEL REPEATABLE READ", "FROM t"
    )
    run(session, "ALTER TABLE t ADD w INTEGER", "SET lock_timeout = '20ms'")
    assert error_of(session, "DROP SCHEMA tenant CASCADE").sqlstate == "55P03"
    user.execute("ROLLBACK")


def test_a_new_foreign_key_waits_for_the_writers_of_its_parent(database: Database, session: Session) -> None:
    writer = run(database.session(), "BEGIN", "DELETE FROM t WHERE id = 1")
    with BackgroundSession(database, "ALTER TABLE other ADD FOREIGN KEY (t) REFERENCES t") as ddl:
        until(lambda: is_waiting(database))
        writer.execute("COMMIT")
        assert ddl.error().sqlstate == "23503"


@pytest.mark.slow_except(2)
@pytest.mark.parametrize(
    ("ddl", "use"),
    [
        ("CREATE OR REPLACE TABLE t SHARD BY HASH (v) AS SELECT 1 AS id, 5 AS v", "FROM t WHERE v = 2"),
        ("CREATE INDEX by_v ON t (v)", "INSERT INTO t VALUES (4, 4)"),
        ("ALTER TABLE t DROP COLUMN v", "SELECT count(*) FROM t"),
        ("CREATE TABLE fresh AS FROM t", "FROM fresh"),
        ("CREATE TABLE child (t INTEGER REFERENCES t)", "DELETE FROM t WHERE id = 1"),
    ],
)
def test_a_snapshot_is_refused_a_table_that_has_changed_since(
    database: Database, session: Session, ddl: str, use: str
) -> None:
    reader = run(database.session(), "BEGIN ISOLATION LEVEL REPEATABLE READ", "FROM other")
    session.execute(ddl)
    assert error_of(reader, use).sqlstate == "40001"
    run(reader, "ROLLBACK", "BEGIN ISOLATION LEVEL REPEATABLE READ", use, "COMMIT")


def test_a_snapshot_lasts_through_its_own_ddl(database: Database, session: Session) -> None:
    run(session, "BEGIN ISOLATION LEVEL REPEATABLE READ", "UPDATE t SET v = 0", "ALTER TABLE t ADD w INTEGER")
    database.session().execute("DELETE FROM other")
    assert rows(session, "SELECT sum(v), count(w) FROM t") == [(0, 0)]
    assert rows(session, "SELECT count(*) FROM other") == [(2,)]


def test_an_open_writer_sees_a_new_table_without_a_key(database: Database, session: Session) -> None:
    writer = run(database.session(), "BEGIN", "UPDATE other SET t = 5")
    session.execute("CREATE TABLE events (n INTEGER) SHARD BY EVENLY")
    run(writer, *["INSERT INTO events VALUES (1)"] * 6, "COMMIT")
    assert rows(session, "SELECT (SELECT count(*) FROM events), (SELECT sum(t) FROM other)") == [(6, 10)]


@pytest.mark.sql("embedded", "server")
def test_a_deadlock_over_tables_is_detected(database: Database, session: Session) -> None:
    run(session, "BEGIN", "DELETE FROM t")
    with BackgroundSession(
        database, "BEGIN", "ALTER TABLE other ADD x INTEGER", "ALTER TABLE t ADD x INTEGER"
    ) as ddl:
        until(lambda: is_waiting(database))
        session.execute("INSERT INTO other VALUES (3, 3)")
        assert ddl.error().sqlstate == "40P01"


@pytest.mark.internals
def test_others_pass_ddl_that_waits_for_all_transactions(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lock_manager, "YIELD_S", 0.0)
    session.execute("CREATE MACRO m() AS 1")
    reader = run(database.session(), "BEGIN ISOLATION LEVEL REPEATABLE READ", "FROM t")
    with BackgroundSession(database, "DROP MACRO m") as ddl:
        until(lambda: is_waiting(database))
        session.execute("INSERT INTO other VALUES (3, 3)")
        assert not ddl.is_done
        reader.execute("COMMIT")
        ddl.rows()
