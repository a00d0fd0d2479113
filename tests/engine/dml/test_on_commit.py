"""ON COMMIT drops or empties a temporary table when its transaction ends."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.services.access_control import EMBEDDED
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
@pytest.mark.parametrize("protocol", [EMBEDDED, "lines"])
def test_drop(database: Database, protocol: str, end: str) -> None:
    session = database.session(Client(protocol=protocol))
    session.execute("BEGIN")
    session.execute("CREATE TEMP TABLE t ON COMMIT DROP AS SELECT 1 AS x")
    assert rows(session, "FROM t") == [(1,)]
    session.execute(end)
    assert error_of(session, "FROM t").sqlstate == "42P01"
    session.execute("CREATE TEMP TABLE t AS SELECT 2 AS x")
    assert rows(session, "FROM t") == [(2,)]


def test_delete_rows_needs_the_postgresql_dialect(session: Session) -> None:
    create = "CREATE TEMP TABLE t (x INTEGER) ON COMMIT DELETE ROWS"
    assert error_of(session, create).sqlstate == "0A000"
    session.execute("SET dialect = 'postgresql'")
    session.execute(create)
    for _ in range(2):
        session.execute("BEGIN")
        session.execute("INSERT INTO t VALUES (1)")
        assert rows(session, "SELECT x FROM t") == [(1,)]
        session.execute("COMMIT")
    assert rows(session, "INSERT INTO t VALUES (2) RETURNING x") == [(2,)]
    assert rows(session, "SELECT x FROM t") == []
