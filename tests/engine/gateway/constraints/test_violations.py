"""Errors say which constraint a row would violate, by the names that PostgreSQL or the user gives."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Violated
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of

pytestmark = pytest.mark.sql

TABLE = """CREATE TABLE t (id INT CONSTRAINT first PRIMARY KEY, name VARCHAR NOT NULL UNIQUE, a INT, b INT,
    CONSTRAINT "A" CHECK (a > 0), CHECK (b < 5), CHECK (a <> b), CONSTRAINT pair UNIQUE (a, b)) REFERENCE"""


def fill(session: Session) -> None:
    session.execute(TABLE)
    session.execute("INSERT INTO t VALUES (1, 'x', 1, 2)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


@pytest.mark.parametrize(
    ("sql", "sqlstate", "constraint", "column"),
    [
        ("INSERT INTO t VALUES (1, 'y', 2, 1)", "23505", "first", None),
        ("INSERT INTO t VALUES (2, 'x', 2, 1)", "23505", "t_name_key", None),
        ("INSERT INTO t VALUES (2, 'y', 1, 2)", "23505", "pair", None),
        ("INSERT INTO t VALUES (2, NULL, 2, 1)", "23502", None, "name"),
        ("UPDATE t SET a = -1", "23514", "A", None),
        ("UPDATE t SET b = 9", "23514", "t_b_check", None),
        ("UPDATE t SET b = 1", "23514", "t_check", None),
        ("INSERT INTO t VALUES (2, 'y', 2, 1), (3, 'y', 3, 1)", "23505", "t_name_key", None),
        ("INSERT INTO t VALUES (7, 'y', 2, 1), (7, 'z', 3, 1)", "23505", "first", None),
    ],
)
def test_the_error_names_the_constraint(
    session: Session, sql: str, sqlstate: str, constraint: str | None, column: str | None
) -> None:
    error = error_of(session, sql)
    assert (error.sqlstate, error.violated) == (sqlstate, Violated("main", "t", constraint, column))


@pytest.mark.slow
@pytest.mark.internals
def test_names_stay_when_the_table_changes(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db") as database:
        session = database.session()
        session.execute(TABLE)
        session.execute("INSERT INTO t VALUES (1, 'x', 1, 2)")
        session.execute("ALTER TABLE t RENAME a TO c")
        session.execute("ALTER TABLE t RENAME TO u")
        session.execute("ALTER TABLE u ADD CONSTRAINT more UNIQUE (c)")
    with Database.open(tmp_path / "db") as database:
        session = database.session()
        for sql, constraint in (
            ("UPDATE u SET c = -1", "A"),
            ("INSERT INTO u VALUES (2, 'y', 1, 3)", "more"),
            ("INSERT INTO u VALUES (2, 'x', 3, 4)", "u_name_key"),
        ):
            error = error_of(session, sql)
            assert error.violated == Violated("main", "u", constraint)


def test_sharded_tables_and_unique_indexes_have_names_too(session: Session) -> None:
    session.execute("CREATE TABLE s (id INT PRIMARY KEY, v VARCHAR) SHARD BY HASH (id)")
    session.execute("CREATE UNIQUE INDEX once ON s (id, lower(v))")
    session.execute("INSERT INTO s SELECT range, range FROM range(9)")
    assert error_of(session, "INSERT INTO s VALUES (3, 'x')").violated == Violated("main", "s", "s_pkey")
    session.execute("CREATE TABLE r (v VARCHAR) REFERENCE")
    session.execute("CREATE UNIQUE INDEX lowered ON r (lower(v))")
    session.execute("INSERT INTO r VALUES ('x')")
    assert error_of(session, "INSERT INTO r VALUES ('X')").violated == Violated("main", "r", "lowered")


@pytest.mark.parametrize("clause", ["", "REFERENCE"])
def test_a_duplicate_key_is_shown_as_postgresql_shows_it(session: Session, clause: str) -> None:
    session.execute(
        f'CREATE TABLE d (a INT, b TEXT, "eMail" TEXT UNIQUE, c TEXT, PRIMARY KEY (a, b)) {clause}'
    )
    session.execute("CREATE UNIQUE INDEX folded ON d (lower(c))")
    session.execute("INSERT INTO d VALUES (1, 'x, y: z', 'm', 'c')")
    for sql, constraint, key in (
        ("INSERT INTO d VALUES (1, 'x, y: z', 'n', 'd')", "d_pkey", "(a, b)=(1, x, y: z)"),
        ("INSERT INTO d VALUES (2, 'x', 'm', 'd')", "d_eMail_key", '("eMail")=(m)'),
        ("INSERT INTO d VALUES (2, 'x', 'n', 'C')", "folded", "(lower(c))=(c)"),
        (
            "WITH w AS (INSERT INTO d (a, b) VALUES (1, 'x, y: z') RETURNING a) FROM w",
            "d_pkey",
            "(a, b)=(1, x, y: z)",
        ),
    ):
        error = error_of(session, sql)
        assert (error.violated.constraint, error.detail) == (constraint, f"Key {key} already exists.")
