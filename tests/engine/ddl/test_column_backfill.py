"""A new column with a sequence default is backfilled."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


def fill(session: Session) -> None:
    session.execute("CREATE TABLE t AS SELECT range AS k FROM range(9)")
    session.execute("CREATE SEQUENCE n MAXVALUE 12")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


def test_its_constraints_hold_and_no_trigger_fires(session: Session) -> None:
    session.execute("CREATE TABLE fired (x INTEGER)")
    session.execute("CREATE TRIGGER noting AFTER UPDATE ON t FOR EACH STATEMENT INSERT INTO fired VALUES (1)")
    session.execute(
        "ALTER TABLE t ADD id INTEGER NOT NULL DEFAULT nextval('n') * 2 CHECK (id IS NOT NULL OR k < 99)"
    )
    session.execute("ALTER TABLE t ADD COLUMN IF NOT EXISTS id INTEGER DEFAULT nextval('n')")
    assert rows(session, "SELECT id FROM t ORDER BY id") == [(2 * number,) for number in range(1, 10)]
    assert error_of(session, "INSERT INTO t VALUES (1, NULL)").sqlstate == "23502"
    assert rows(session, "FROM fired") == []


def test_a_sequence_that_runs_out_leaves_no_column(session: Session) -> None:
    session.execute("SELECT setval('n', 5)").fetchall()
    assert error_of(session, "ALTER TABLE t ADD id INTEGER DEFAULT nextval('n')")
    assert rows(session, "FROM t WHERE k = 1") == [(1,)]
