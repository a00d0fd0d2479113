"""`lastval()` returns the session's own last value, or fails."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

LAST = "SELECT lastval()"


@pytest.fixture
def session(database: Database) -> Session:
    session = database.session()
    session.execute("CREATE SEQUENCE s")
    session.execute("CREATE TABLE t (id BIGINT PRIMARY KEY DEFAULT nextval('s'), n BIGINT)")
    session.execute("SET dialect = 'postgresql'")
    return session


def test_lastval_is_per_session(database: Database, session: Session) -> None:
    assert error_of(session, LAST).sqlstate == "55000"
    other = database.session()
    for key in (2, 5, 8):  # The later ones take the fast path.
        session.execute("INSERT INTO t (n) VALUES (0), (0)")
        other.execute("INSERT INTO t (n) VALUES (0)")
        assert rows(session, "SELECT id FROM t WHERE id = lastval()") == [(key,)]
    assert rows(session, "SELECT nextval('s')") == [(10,)]
    assert rows(session, "INSERT INTO t VALUES (0, lastval()) RETURNING n") == rows(session, LAST) == [(10,)]
    session.execute("CREATE TABLE keyless (n INT, id INT DEFAULT nextval('s'))")
    session.execute("INSERT INTO keyless VALUES (1)")
    assert rows(session, LAST) == [(11,)]


def test_lastval_fails_instead_of_returning_a_stale_value(session: Session) -> None:
    session.execute("CREATE VIEW drawing AS SELECT nextval('s')")
    for sql in ("INSERT INTO t (n) SELECT 1", "SELECT nextval('s') + 1", "SELECT * FROM drawing"):
        assert rows(session, "SELECT nextval('s')") == rows(session, LAST)
        rows(session, sql)
        assert error_of(session, LAST).sqlstate == "55000", sql
    for sql in ("INSERT INTO t (n) VALUES (lastval())", f"CREATE VIEW frozen AS {LAST}"):
        assert error_of(session, sql).sqlstate == "0A000"
