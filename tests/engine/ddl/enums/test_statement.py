"""ALTER TYPE changes an enum and everything that uses it, as in PostgreSQL."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

CHANGES = (
    "ALTER TYPE mood ADD VALUE 'ok' AFTER 'sad'",
    "ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'",
    "ALTER TYPE mood RENAME TO temper",
)


def run(session: Session, *statements: str) -> None:
    for sql in statements:
        session.execute(sql).close()


def fill(session: Session) -> None:
    run(
        session,
        "CREATE TYPE mood AS ENUM ('sad', 'glad')",
        "CREATE TYPE twin AS ENUM ('sad', 'glad')",
        "CREATE TABLE t (id INT PRIMARY KEY, m mood DEFAULT 'sad'::mood, many mood[], other twin DEFAULT 'sad')",
        "INSERT INTO t (id, many) VALUES (1, ['glad', 'sad'])",
    )


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


def check_changed(session: Session) -> None:
    run(session, "INSERT INTO t (id, m) VALUES (2, 'glad'), (3, 'ok'::temper), (4, DEFAULT)")
    assert rows(session, "FROM t ORDER BY m, id") == [
        (1, "blue", ["glad", "blue"], "sad"),
        (4, "blue", None, "sad"),
        (3, "ok", None, "sad"),
        (2, "glad", None, "sad"),
    ]


def test_columns_arrays_and_defaults_follow_but_not_those_of_a_type_with_the_same_labels(
    session: Session,
) -> None:
    run(session, *CHANGES, "ALTER TYPE temper ADD VALUE IF NOT EXISTS 'ok'")
    assert [notice.sqlstate for notice in session.take_notices()] == ["42710"]
    check_changed(session)
    assert error_of(session, "SELECT NULL::mood").sqlstate == "42704"
    assert error_of(session, "UPDATE t SET other = 'ok'").sqlstate == "22P02"


@pytest.mark.slow
def test_a_rollback_undoes_all_of_it(session: Session) -> None:
    run(session, "BEGIN", *CHANGES)
    check_changed(session)
    run(
        session, "ROLLBACK", "INSERT INTO t (id) VALUES (2)", "ALTER TYPE mood ADD VALUE 'first' BEFORE 'sad'"
    )
    assert rows(session, "SELECT m, enum_range(m) FROM t") == [("sad", ["first", "sad", "glad"])] * 2


@pytest.mark.slow
def test_constraints_views_macros_and_comments_follow(session: Session) -> None:
    run(
        session,
        "DROP TABLE t",
        "SET dialect = 'postgresql'",
        "CREATE SCHEMA s",
        "SET search_path = 's,main'",
        "CREATE TABLE p (id INT PRIMARY KEY, m mood UNIQUE, note TEXT, CHECK (m IN ('sad') OR note = 'sad'))",
        "CREATE TABLE c (id INT PRIMARY KEY, m mood REFERENCES p (m))",
        "CREATE VIEW low AS SELECT id FROM p WHERE m < 'glad'",
        "CREATE MACRO is_sad(x) AS x = 'sad'::mood",
        "COMMENT ON VIEW low IS 'a view'",
        "COMMENT ON TYPE mood IS 'a type'",
        *CHANGES,
        "INSERT INTO p VALUES (1, 'blue', ''), (2, 'ok', 'sad')",
    )
    assert rows(session, "SELECT id, is_sad(m) FROM low JOIN p USING (id) ORDER BY id") == [
        (1, True),
        (2, False),
    ]
    assert error_of(session, "INSERT INTO p VALUES (3, 'glad', 'blue')").sqlstate == "23514"
    assert error_of(session, "INSERT INTO c VALUES (1, 'glad')").sqlstate == "23503"
    comments = "SELECT comment FROM duckdb_types() WHERE type_name = 'temper' UNION SELECT comment FROM duckdb_views()"
    assert {("a type",), ("a view",)} <= set(rows(session, comments))


def test_a_view_names_the_type_of_its_own_schema(session: Session) -> None:
    run(session, "CREATE SCHEMA s", "CREATE TYPE s.mood AS ENUM ('sad')", "SET search_path = 's'")
    run(session, "CREATE VIEW v AS SELECT 'sad'::mood AS own, 'sad'::main.mood AS other", *CHANGES[1:])
    assert rows(session, "FROM v") == [("blue", "sad")]


def test_a_shard_key_gains_labels_but_cannot_rename_them(session: Session) -> None:
    run(session, "CREATE TABLE k (m twin PRIMARY KEY)", "INSERT INTO k VALUES ('sad'), ('glad')")
    run(session, "ALTER TYPE twin ADD VALUE 'new' BEFORE 'sad'", "INSERT INTO k VALUES ('new')")
    for label in ("new", "sad", "glad"):
        assert rows(session, f"FROM k WHERE m = '{label}'") == [(label,)]
    assert error_of(session, "ALTER TYPE twin RENAME VALUE 'sad' TO 'blue'").sqlstate == "0A000"


def test_a_column_declared_by_its_labels_must_be_given_a_type_if_two_fit(session: Session) -> None:
    run(session, "CREATE TABLE old AS SELECT 'sad'::ENUM('sad', 'glad') AS m")
    assert error_of(session, CHANGES[1]).sqlstate == "42P18"
    run(session, "ALTER TABLE old ALTER m TYPE twin", CHANGES[1])
    assert rows(session, "FROM old") == [("sad",)]
    run(
        session,
        "CREATE TABLE older AS SELECT 'sad'::ENUM('sad', 'glad') AS m",
        "ALTER TYPE twin RENAME VALUE 'sad' TO 'x'",
    )
    assert rows(session, "FROM old, older") == [("x", "x")]


@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("ALTER TYPE nothing ADD VALUE 'a'", "42704"),
        ("ALTER TYPE mood ADD VALUE 'sad'", "42710"),
        ("ALTER TYPE mood ADD VALUE 'a' BEFORE 'b'", "22023"),
        ("ALTER TYPE mood ADD VALUE a", "42601"),
        ("ALTER TYPE mood RENAME VALUE 'sad' TO 'glad'", "42710"),
        ("ALTER TYPE mood RENAME TO twin", "42710"),
    ],
)
def test_a_wrong_statement_is_rejected(session: Session, sql: str, sqlstate: str) -> None:
    assert error_of(session, sql).sqlstate == sqlstate


@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("CREATE UNIQUE INDEX one ON t (id) WHERE m = 'sad'", "2BP01"),
        ("CREATE VIEW v AS SELECT coalesce(m, 'sad') FROM t", "2BP01"),
        ("CREATE TABLE nested (s STRUCT(m mood))", "42P18"),
    ],
)
def test_a_dependent_that_cannot_be_updated_prevents_the_change(
    session: Session, sql: str, sqlstate: str
) -> None:
    run(session, sql)
    assert error_of(session, CHANGES[1]).sqlstate == sqlstate
    assert rows(session, "SELECT m, 'sad'::mood FROM t") == [("sad", "sad")]


@pytest.mark.internals
def test_only_the_owner_alters_a_type_and_remains_its_owner(database: Database, session: Session) -> None:
    run(session, "CREATE USER bob", "GRANT DEFINE ON SYSTEM TO bob", "CREATE TYPE own AS ENUM ('a')")
    run(
        session, "ALTER TYPE own OWNER TO bob", "ALTER TYPE own ADD VALUE 'b'", "ALTER TYPE own RENAME TO his"
    )
    with database.session(Client("bob", "postgres", "203.0.113.9:1")) as bob:
        run(bob, "ALTER TYPE his ADD VALUE 'c'")
        assert [error_of(bob, sql).sqlstate for sql in CHANGES] == ["42501"] * 3


@pytest.mark.slow
def test_it_survives_a_crash(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2) as database, database.session() as session:
        fill(session)
        run(session, *CHANGES[:2], "BEGIN", CHANGES[2])
        shutil.copytree(tmp_path / "db", tmp_path / "crashed")
    with Database.open(tmp_path / "crashed") as database, database.session() as session:
        run(session, CHANGES[2])
        check_changed(session)
