"""After ALTER SEQUENCE with options, the next values match PostgreSQL's, even after reopening."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

NEXT = "SELECT nextval('s')"


@pytest.mark.parametrize(
    ("options", "following"),
    [
        ("RESTART WITH 100", [100, 101]),
        ("RESTART 100", [100, 101]),
        ("RESTART", [5, 6]),
        ("START WITH 30 RESTART", [30, 31]),
        ("START WITH 30", [8, 9]),
        ("INCREMENT BY 10", [17, 27]),
        ("INCREMENT -3", [4, 1]),
        ("MAXVALUE 8 CYCLE", [8, 1]),
        ("CACHE 20 NO CYCLE NO MAXVALUE", [8, 9]),
        ("AS bigint", [8, 9]),
    ],
)
def test_options_change_the_next_values(session: Session, options: str, following: list[int]) -> None:
    session.execute("CREATE SEQUENCE s START 5")
    rows(session, f"{NEXT} FROM range(3)")
    session.execute(f"ALTER SEQUENCE s {options}")
    assert [rows(session, NEXT)[0][0] for _ in following] == following


def test_a_bare_restart_uses_the_defined_start_value(session: Session) -> None:
    session.execute("CREATE SEQUENCE s START 5")
    session.execute("ALTER SEQUENCE s RESTART WITH 100")
    session.execute("ALTER SEQUENCE s RESTART")
    assert rows(session, NEXT) == [(5,)]


def test_a_restart_outlasts_a_crash(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db") as database:
        session = database.session()
        session.execute("CREATE SEQUENCE s")
        rows(session, NEXT)
        session.execute("ALTER SEQUENCE s RESTART WITH 100")
        shutil.copytree(tmp_path / "db", tmp_path / "restarted")
        assert rows(session, NEXT) == [(100,)]
        shutil.copytree(tmp_path / "db", tmp_path / "drawn")
    with Database.open(tmp_path / "restarted") as database:
        assert rows(database.session(), NEXT) == [(100,)]
    with Database.open(tmp_path / "drawn") as database:
        assert rows(database.session(), NEXT)[0][0] > 100


@pytest.mark.parametrize(
    ("statement", "sqlstate"),
    [
        ("ALTER SEQUENCE s RESTART WITH 0", "22023"),
        ("ALTER SEQUENCE s MAXVALUE 2", "22023"),
        ("ALTER SEQUENCE s INCREMENT BY 0", "42601"),
        ("ALTER SEQUENCE s RESTART WITH x", "42601"),
        ("ALTER SEQUENCE s", "42601"),
        ("ALTER SEQUENCE nosuch RESTART", "42P01"),
    ],
)
def test_invalid_options_leave_the_sequence_unchanged(
    session: Session, statement: str, sqlstate: str
) -> None:
    session.execute("CREATE SEQUENCE s")
    rows(session, f"{NEXT} FROM range(3)")
    assert error_of(session, statement).sqlstate == sqlstate
    assert rows(session, NEXT) == [(4,)]
    session.execute("ALTER SEQUENCE IF EXISTS nosuch RESTART")


def test_truncate_restarts_identities_with_its_transaction(session: Session) -> None:
    session.execute("CREATE SEQUENCE s START 5")
    session.execute("CREATE TABLE t (id INT DEFAULT nextval('s') PRIMARY KEY, v INT) REFERENCE")
    session.execute("CREATE TABLE u (v INT) REFERENCE")
    session.execute("INSERT INTO t (v) VALUES (1), (2)")
    session.execute("BEGIN")
    session.execute("TRUNCATE t, u RESTART IDENTITY")
    assert rows(session, "INSERT INTO t (v) VALUES (3) RETURNING id") == [(5,)]
    session.execute("ROLLBACK")
    session.execute("INSERT INTO t (v) VALUES (3)")
    assert rows(session, "SELECT max(id) FROM t") == [(7,)]
    session.execute("BEGIN")
    session.execute("TRUNCATE t, u RESTART IDENTITY")
    session.execute("COMMIT")
    assert rows(session, "INSERT INTO t (v) VALUES (4) RETURNING id") == [(5,)]
    session.execute("TRUNCATE TABLE t RESTART IDENTITY")
    assert rows(session, "INSERT INTO t (v) VALUES (5) RETURNING id") == [(5,)]


def test_truncate_leaves_the_sequence_of_another_table(session: Session) -> None:
    session.execute("CREATE SEQUENCE s")
    for name in ("owner", "other"):
        session.execute(f"CREATE TABLE {name} AS SELECT nextval('s') AS id")
        session.execute(f"ALTER TABLE {name} ALTER id SET DEFAULT nextval('s')")
    session.execute("ALTER SEQUENCE s OWNED BY owner.id")
    session.execute("TRUNCATE other RESTART IDENTITY")
    assert rows(session, "SELECT nextval('s')") == [(3,)]


def test_explain_analyze_also_restarts_identities(session: Session) -> None:
    session.execute("CREATE SEQUENCE numbers")
    session.execute("CREATE TABLE numbered (id BIGINT DEFAULT nextval('numbers'), n INTEGER)")
    session.execute("INSERT INTO numbered (n) VALUES (1), (2)")
    session.execute("EXPLAIN ANALYZE TRUNCATE numbered RESTART IDENTITY")
    session.execute("INSERT INTO numbered (n) VALUES (3)")
    assert rows(session, "FROM numbered") == [(1, 3)]
