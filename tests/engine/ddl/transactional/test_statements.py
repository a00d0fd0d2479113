"""DDL is transactional: ROLLBACK restores the old state, and COMMIT gives the same state as autocommit."""

from __future__ import annotations

from functools import cache
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.ddl.transactional.migration import CHANGES, SETUP, orphaned_objects, run, seen
from tests.engine.gateway.support import error_of, rows
from tests.engine.legacy_tables import legacy_tables

pytestmark = pytest.mark.sql

LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]


@cache
def autocommit_state(count: int) -> dict[str, object]:
    """Return the visible state after the first `count` changes have run in autocommit mode."""
    with Database.open(shards=3, threads=2) as database:
        session = database.session()
        run(session, *SETUP, *CHANGES[:count])
        return seen(session)


@pytest.mark.slow
@pytest.mark.internals
def test_rollback_undoes_each_kind_of_change(database: Database, session: Session) -> None:
    before = seen(session)
    for statements in [
        ["CREATE SCHEMA more", "CREATE TABLE more.t AS FROM people", "CREATE VIEW more.v AS FROM more.t"],
        ["CREATE OR REPLACE TABLE notes AS SELECT 1 AS one"],
        ["DROP TABLE pets, people"],
        ["DROP TABLE kinds CASCADE"],
        ["DROP TABLE pets", "DROP SEQUENCE numbers CASCADE"],
        ["DROP VIEW adults", "CREATE TABLE adults (a INTEGER)"],
        ["DROP TABLE notes", "CREATE VIEW notes AS SELECT 1"],
        ["ALTER VIEW adults RENAME TO grown"],
        ["DROP INDEX by_age", "CREATE INDEX by_age ON shop.items (price)"],
        ["DROP MACRO twice"],
        ["DROP SCHEMA shop CASCADE", 'CREATE SCHEMA "Shop"'],
        ["ALTER TABLE notes DROP COLUMN parts"],
        ["ALTER TABLE notes ADD COLUMN parts.b INTEGER"],
        ["DROP INDEX by_twice", "ALTER TABLE notes ADD PRIMARY KEY (n)"],
        ["ALTER TABLE shop.items RENAME id TO number"],
        [
            "ALTER TABLE shop.items ALTER price SET DEFAULT 1",
            "ALTER TABLE shop.items ALTER price SET NOT NULL",
        ],
        [
            "ALTER TABLE shop.items ADD COLUMN x INTEGER",
            "UPDATE shop.items SET x = 1, price = 0",
            "DROP VIEW adults",
        ],
        ["ALTER TABLE things DROP CONSTRAINT things_kind_fkey", "ALTER TABLE kinds RENAME TO sorts"],
        [
            "COMMENT ON COLUMN people.age IS NULL",
            "COMMENT ON VIEW adults IS 'x'",
            "COMMENT ON INDEX by_age IS 'y'",
        ],
        ["TRUNCATE notes", "CREATE SEQUENCE more"],
        [
            "ALTER TABLE notes RENAME TO x",
            "ALTER TABLE kinds RENAME TO notes",
            "ALTER TABLE x RENAME TO kinds",
        ],
    ]:
        run(session, "BEGIN", *statements, "ROLLBACK")
        assert (seen(session), orphaned_objects(database)) == (before, []), statements
    run(session, "DELETE FROM notes WHERE n = 1", "DELETE FROM pets", "DELETE FROM people WHERE name = 'P3'")
    assert rows(session, "SELECT (SELECT count(*) FROM notes), count(*) FROM people") == [(8, 19)]
    assert error_of(session, "INSERT INTO things VALUES (2, 'z')").sqlstate == "23503"


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize("level", LEVELS)
def test_a_transaction_sees_its_own_ddl_and_is_atomic(
    database: Database, session: Session, level: str
) -> None:
    for end, count in [("ROLLBACK", 0), ("COMMIT", len(CHANGES))]:
        run(session, f"BEGIN ISOLATION LEVEL {level}", "SELECT count(*) FROM people", *CHANGES)
        assert seen(session) == autocommit_state(len(CHANGES))
        run(session, end)
        assert (seen(session), orphaned_objects(database)) == (autocommit_state(count), [])


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize("level", LEVELS)
def test_a_transaction_continues_after_rolling_back_to_savepoints(
    database: Database, session: Session, level: str
) -> None:
    run(session, f"BEGIN ISOLATION LEVEL {level}")
    for at, sql in enumerate(CHANGES):
        run(session, f"SAVEPOINT s{at}", sql)
    for at in (17, 11, 6, 3, 2):
        run(session, f"ROLLBACK TO s{at}")
        assert seen(session) == autocommit_state(at), at
    run(session, *CHANGES[2:6], "COMMIT")
    assert (seen(session), orphaned_objects(database)) == (autocommit_state(6), [])


@pytest.mark.slow
@pytest.mark.internals
def test_a_migration_that_fails_leaves_nothing(database: Database, session: Session) -> None:
    run(session, "BEGIN", *CHANGES[:7])
    assert error_of(session, "ALTER TABLE fresh ALTER v TYPE INTEGER").sqlstate == "22P02"
    assert (seen(database.session()), orphaned_objects(database)) == (autocommit_state(0), [])
    assert error_of(session, "CREATE TABLE more (a INTEGER)").sqlstate == "25P02"
    assert session.execute("COMMIT").tag == "ROLLBACK"


@pytest.mark.slow
@pytest.mark.internals
def test_a_savepoint_recovers_from_failed_ddl(session: Session) -> None:
    run(session, "BEGIN", *CHANGES[:3], "SAVEPOINT s")
    assert error_of(session, CHANGES[0]).sqlstate == "42P07"
    run(session, "ROLLBACK TO s", "COMMIT")
    assert seen(session) == autocommit_state(3)


@pytest.mark.slow
def test_savepoint_rollback_restores_rows_that_exceed_memory(tmp_path: Path) -> None:
    with Database.open(tmp_path, shards=2) as database:
        session = database.session()
        run(session, "CREATE TABLE t (id INTEGER PRIMARY KEY, v VARCHAR)", "BEGIN")
        run(session, "INSERT INTO t SELECT i, md5(random()::VARCHAR) FROM range(40000) t(i)", "SAVEPOINT s")
        before = rows(session, "SELECT count(*), bit_xor(hash(v)) FROM t")
        run(
            session,
            "DELETE FROM t WHERE id < 9",
            "ALTER TABLE t DROP v",
            "ROLLBACK TO s",
            "CREATE INDEX i ON t (v)",
        )
        run(session, "INSERT INTO t SELECT -i, md5(random()::VARCHAR) FROM range(1, 40000) t(i)", "COMMIT")
    with Database.open(tmp_path) as database:
        assert rows(database.session(), "SELECT count(*), bit_xor(hash(v)) FROM t WHERE id >= 0") == before
        assert rows(database.session(), "SELECT count(*) FROM t") == [(79999,)]


@pytest.mark.slow
@pytest.mark.internals
def test_sequences_give_no_value_twice(session: Session) -> None:
    run(session, "BEGIN", "ALTER SEQUENCE numbers OWNED BY notes", "SELECT nextval('numbers')", "ROLLBACK")
    assert session.database.catalog.sequences[0].owner is None
    assert rows(session, "SELECT nextval('numbers')") == [(22,)]
    run(session, "BEGIN", "SELECT nextval('numbers')", "ALTER SEQUENCE numbers RESTART")
    assert rows(session, "SELECT nextval('numbers')") == [(1,)]
    run(session, "ROLLBACK")
    assert rows(session, "SELECT nextval('numbers')") == [(24,)]
    run(
        session,
        "BEGIN",
        "DROP TABLE pets",
        "DROP SEQUENCE numbers CASCADE",
        "CREATE SEQUENCE numbers",
        "ROLLBACK",
    )
    assert rows(session, "INSERT INTO people (name) VALUES ('x') RETURNING id") == [(25,)]


@pytest.mark.slow
@pytest.mark.internals
def test_rollback_restores_owners_and_grants_and_leaves_roles(database: Database, session: Session) -> None:
    run(session, "CREATE ROLE ada", "CREATE ROLE bob", "GRANT SELECT ON notes TO ada, bob")
    run(
        session, "ALTER TABLE notes OWNER TO ada", "BEGIN", "GRANT INSERT ON kinds TO ada", "DROP TABLE notes"
    )
    run(database.session(), "DROP ROLE bob", "CREATE ROLE eve")
    run(session, "ROLLBACK")
    access = database.catalog.access
    assert {target[1:]: set(granted) for target, granted in access.grants.items()} == {
        ("main", "notes"): {"ada"}
    }
    assert (list(access.owners.values()), sorted(access.roles)) == (["ada"], ["ada", "eve"])


@pytest.mark.parametrize("count", [1, 3000])
def test_keys_stay_deferred_across_ddl_that_does_not_affect_them(session: Session, count: int) -> None:
    run(session, "CREATE TABLE late (item INTEGER REFERENCES shop.items DEFERRABLE INITIALLY DEFERRED)")
    begin = ["BEGIN", f"INSERT INTO late SELECT 100 + i FROM range({count}) t(i)"]
    defining = ["DROP TABLE things", "ALTER TABLE late ADD x INTEGER", "CREATE INDEX i ON late (x)"]
    for last in ("COMMIT", "ALTER TABLE late RENAME TO later"):
        run(session, *begin, *defining)
        assert error_of(session, last).sqlstate == "23503"
        run(session, *["ROLLBACK"] * session.in_transaction)
    run(session, *begin, *defining, "INSERT INTO shop.items SELECT item, 0 FROM late", "COMMIT")
    assert rows(session, "SELECT count(*) FROM late JOIN shop.items ON id = item") == [(count,)]


@pytest.mark.slow
@pytest.mark.internals
def test_export_has_what_the_transaction_sees(session: Session, tmp_path: Path) -> None:
    run(session, "BEGIN", *CHANGES[:2], f"EXPORT DATABASE '{tmp_path}/out'", "ROLLBACK")
    assert seen(session) == autocommit_state(0)
    with Database.open() as other:
        run(other.session(), f"IMPORT DATABASE '{tmp_path}/out'")
        assert rows(other.session(), "SELECT count(*) FROM fresh") == [(10,)]


def test_statements_that_cannot_be_rolled_back_are_rejected(session: Session) -> None:
    run(session, "BEGIN READ ONLY")
    assert error_of(session, CHANGES[0]).sqlstate == "25006"
    with legacy_tables():
        run(session, "ROLLBACK", "CREATE TABLE old (n INTEGER)", "CREATE INDEX doubled ON old ((twice(n)))")
    run(session, "DROP MACRO twice", "BEGIN")
    error = error_of(session, "DROP TABLE old")
    assert (error.sqlstate, "twice" in error.detail) == ("25001", True)


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize("level", LEVELS[::2])
def test_rollback_drops_objects_created_outside_the_database(session: Session, level: str) -> None:
    listed = "SELECT table_name FROM information_schema.tables WHERE table_catalog <> 'memory' ORDER BY 1"
    run(
        session,
        "ATTACH ':memory:' AS side",
        "CREATE TEMP TABLE a (x INTEGER)",
        f"BEGIN ISOLATION LEVEL {level}",
    )
    run(session, "INSERT INTO kinds VALUES ('c')", "CREATE TABLE side.b AS FROM kinds", "SAVEPOINT s")
    run(
        session,
        "CREATE TEMP TABLE IF NOT EXISTS a (x INTEGER)",
        "CREATE TEMP VIEW c AS FROM a",
        "ROLLBACK TO s",
    )
    assert (rows(session, listed), rows(session, "SELECT count(*) FROM side.b")) == ([("a",), ("b",)], [(3,)])
    run(session, "CREATE TEMP TABLE c (y INTEGER)", "ALTER TABLE c RENAME TO d", "ALTER TABLE a RENAME TO c")
    run(session, "ALTER TABLE side.b ADD y INTEGER", "CREATE TABLE side.e (x INTEGER)")
    assert [notice.sqlstate for notice in session.take_notices()] == ["01000"]
    session.database.gateway.instance.execute("CREATE OR REPLACE TABLE side.e AS SELECT 'of another'")
    run(session, "ROLLBACK")
    assert rows(session, listed) == [("c",), ("e",)]


@pytest.mark.parametrize("level", LEVELS)
def test_temporary_tables_get_their_rows_back(database: Database, level: str) -> None:
    session, begin, asked = (
        database.session(),
        f"BEGIN ISOLATION LEVEL {level}",
        "SELECT a, b FROM t ORDER BY a",
    )
    run(
        session,
        "CREATE TEMP TABLE t (a INTEGER PRIMARY KEY, b AS (a * 2))",
        begin,
        "INSERT INTO t VALUES (1)",
        "COMMIT",
    )
    run(session, begin, "UPDATE t SET a = 2", "INSERT INTO t VALUES (1)")
    if level != "REPEATABLE READ":
        run(session, "SAVEPOINT s", "TRUNCATE t", "ROLLBACK TO s")
    assert rows(session, asked) == [(1, 2), (2, 4)]
    assert error_of(session, "INSERT INTO t VALUES (2)").sqlstate == "23505"
    run(session, "ROLLBACK")
    assert rows(session, asked) == [(1, 2)]
    assert rows(session, "SELECT table_name FROM system.main.duckdb_tables() WHERE temporary") == [("t",)]


def test_rollback_reports_that_rows_in_attached_databases_remain(database: Database) -> None:
    session = database.session()
    run(session, "ATTACH ':memory:' AS side", "CREATE TABLE side.t (a INTEGER)")
    run(session, "BEGIN", "INSERT INTO side.t VALUES (1)", "ROLLBACK")
    assert ["not rolled back" in notice.message for notice in session.take_notices()] == [True]
