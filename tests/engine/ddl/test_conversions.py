"""ALTER COLUMN … TYPE converts the live rows, and only those."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows


def fill(session: Session) -> None:
    session.execute("CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR)")
    session.execute("INSERT INTO t SELECT i, if(i = 0, '12', 'junk') FROM range(9) AS r (i)")


@pytest.mark.sql
@pytest.mark.parametrize(
    "action",
    [
        "TYPE INT",
        "SET DATA TYPE INT USING v::INT",
        "SET TYPE INT",
        "TYPE INT USING if(year(now()) > 0, v, NULL)",
        "TYPE INT USING if(v = '', error('empty'), v)",
    ],
)
def test_deleted_rows_are_not_converted(session: Session, action: str) -> None:
    fill(session)
    assert error_of(session, f"ALTER TABLE t ALTER v {action}").sqlstate == "22P02"
    session.execute("DELETE FROM t WHERE id > 0")
    session.execute(f"ALTER TABLE t ALTER v {action}")
    assert rows(session, "FROM t") == [(0, 12)]


def test_a_transaction_converts_its_own_rows(tmp_path: Path) -> None:
    with Database.open(tmp_path, shards=2) as database, database.session() as session:
        fill(session)
        for sql in ("BEGIN", "TRUNCATE t", "INSERT INTO t VALUES (1, 'new junk')"):
            session.execute(sql)
        assert error_of(session, "ALTER TABLE t ALTER v TYPE INT").sqlstate == "22P02"
        for sql in (
            "ROLLBACK",
            "BEGIN",
            "DELETE FROM t WHERE id > 0",
            "ALTER TABLE t ALTER v TYPE INT",
            "COMMIT",
        ):
            session.execute(sql)
    with Database.open(tmp_path) as database, database.session() as session:
        assert rows(session, "FROM t") == [(0, 12)]
