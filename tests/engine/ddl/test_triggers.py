"""Triggers are created, listed and dropped as in DuckDB, and protect their dependencies."""

from __future__ import annotations

from pathlib import Path

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.ddl import triggers
from duckraft.engine.session import Session
from tests.comparisons.differential.harness import Failure, Statement, run_plain
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

SETUP = (
    "CREATE SCHEMA s",
    "CREATE TABLE t (id INTEGER, v INTEGER)",
    "CREATE TABLE s.log (id INTEGER, v INTEGER)",
    "CREATE VIEW one AS SELECT 1 AS v",
    "CREATE SEQUENCE numbers",
    "CREATE SEQUENCE s.numbers",
    "CREATE MACRO twice(x) AS 2 * x",
    "CREATE TRIGGER g AFTER UPDATE OF v ON t INSERT INTO s.log SELECT nextval('numbers'), twice(v) /* / */ FROM one",
)
LISTED = "SELECT * EXCLUDE (database_oid, schema_oid, trigger_oid) FROM duckdb_triggers() ORDER BY ALL"


def fill(session: Session) -> None:
    for sql in SETUP:
        session.execute(sql)


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


@pytest.mark.parametrize(
    "sql",
    [
        'CREATE TRIGGER "G 2" BEFORE DELETE ON s.log FOR EACH STATEMENT INSERT INTO s.log VALUES (1, 1)',
        "CREATE TRIGGER h AFTER DELETE ON t FOR EACH ROW DELETE FROM s.log WHERE id = old.id",
        "CREATE TRIGGER h AFTER INSERT ON s.log UPDATE t SET v = 1",
        "CREATE TRIGGER h AFTER INSERT ON t INSERT INTO s.log VALUES (nope, 1)",
        "CREATE TRIGGER h AFTER INSERT ON one DELETE FROM t",
        "CREATE TRIGGER h INSTEAD OF INSERT ON t DELETE FROM s.log",
        "CREATE TRIGGER G AFTER DELETE ON t DELETE FROM s.log",
        "CREATE TRIGGER IF NOT EXISTS g AFTER DELETE ON t DELETE FROM s.log",
        "CREATE OR REPLACE TRIGGER g AFTER DELETE ON t DELETE FROM s.log",
        "DROP TRIGGER g ON main.t",
        "DROP TRIGGER g ON s.log",
        "DROP TRIGGER IF EXISTS h ON t",
        "DROP SEQUENCE IF EXISTS t",
        "DROP TABLE t",
        "DROP TABLE s.log",
        "DROP TABLE s.log CASCADE",
        "DROP SCHEMA s CASCADE",
        "DROP VIEW one",
        "DROP SEQUENCE numbers",
        "DROP MACRO twice CASCADE",
        "CREATE OR REPLACE MACRO twice(x) AS x",
        "CREATE OR REPLACE TABLE t (id INTEGER)",
        "CREATE OR REPLACE TABLE s.log (id INTEGER)",
        "CREATE OR REPLACE TABLE t AS FROM t",
        "ALTER TABLE t RENAME TO u",
        "ALTER TABLE t RENAME COLUMN v TO w",
        "ALTER TABLE s.log DROP COLUMN v",
        "ALTER TABLE s.log ALTER v TYPE BIGINT",
        "ALTER TABLE s.log ADD COLUMN w INTEGER",
    ],
)
def test_ddl_affects_triggers_as_in_duckdb(session: Session, sql: str) -> None:
    with duckdb.connect() as plain:
        plain.execute(";".join(SETUP))
        expected = run_plain(plain, Statement(sql))
        if isinstance(expected, Failure):
            assert error_of(session, sql).sqlstate[:2] == expected.sqlstate[:2]
        else:
            session.execute(sql)
        assert rows(session, LISTED) == plain.execute(LISTED).fetchall()


@pytest.mark.parametrize("sql", ["DROP TRIGGER g ON t", "DROP TABLE t", "DROP TABLE s.log CASCADE"])
def test_a_rollback_restores_a_trigger(session: Session, sql: str) -> None:
    before = rows(session, LISTED)
    for step in ("BEGIN", sql, "ROLLBACK", "UPDATE t SET v = 1"):
        session.execute(step)
    assert rows(session, LISTED) == before
    assert rows(session, "SELECT v FROM s.log") == [(2,)]


def test_system_tables_reject_triggers(session: Session) -> None:
    sql = "CREATE TRIGGER h AFTER DELETE ON duckraft.tables DELETE FROM duckraft.shards"
    assert error_of(session, sql).sqlstate == "42501"


@pytest.mark.slow
@pytest.mark.internals
def test_a_trigger_orphaned_by_a_crash_does_not_fire_for_a_new_table(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(triggers, "_publish_triggers", lambda *_: None)
        session.execute("DROP TABLE t")
    session.execute("CREATE TABLE t (id INTEGER, v INTEGER)")
    session.execute("UPDATE t SET v = 1")
    assert rows(session, LISTED) == rows(session, "FROM s.log") == []


@pytest.mark.slow
@pytest.mark.internals
def test_an_import_creates_triggers_after_loading_rows(session: Session, tmp_path: Path) -> None:
    session.execute("INSERT INTO t VALUES (1, 1)")
    session.execute("CREATE TRIGGER h AFTER INSERT ON t INSERT INTO s.log VALUES (0, length('*/; -- x'))")
    session.execute(f"EXPORT DATABASE '{tmp_path}'")
    with Database.open(shards=2) as database:
        other = database.session()
        other.execute(f"IMPORT DATABASE '{tmp_path}'")
        assert rows(other, LISTED) == rows(session, LISTED)
        assert rows(other, "FROM s.log") == []
    with duckdb.connect() as plain:
        plain.execute(f"IMPORT DATABASE '{tmp_path}'")
    assert rows(session, "SELECT kind FROM duckraft.definitions ORDER BY position DESC LIMIT 1") == [
        ("trigger",)
    ]


@pytest.mark.slow
@pytest.mark.internals
def test_triggers_survive_resharding(database: Database, session: Session) -> None:
    session.execute("INSERT INTO t VALUES (1, 1)")
    session.execute("CREATE TRIGGER h AFTER INSERT ON t INSERT INTO s.log VALUES (0, 0)")
    for table in ("t", "s.log"):
        session.execute(f"ALTER TABLE {table} SHARD BY HASH (id) SHARDS 2").fetchall()
    session.execute("UPDATE t SET v = 2")
    assert rows(session, "SELECT v FROM s.log") == [(2,)]
    with Database.open(shards=1) as group:
        database.gateway.groups = InProcess({"east": group})
        for sql in (
            "CREATE OR REPLACE TABLE s.log (id INTEGER) SHARD BY HASH (id) ON GROUPS (east)",
            "CREATE OR REPLACE TABLE s.log SHARD BY HASH (v) AS FROM s.log",
        ):
            assert error_of(session, sql).sqlstate in ("0A000", "2BP01"), sql
        for table in ("t", "s.log"):
            session.execute(f"ALTER TABLE {table} SHARD BY HASH (id) ON GROUPS (east)").fetchall()
        session.execute("UPDATE t SET v = 3")
        assert rows(session, "SELECT id, v FROM s.log ORDER BY id") == [(1, 2), (2, 2)]
        assert len(rows(session, LISTED)) == 2
