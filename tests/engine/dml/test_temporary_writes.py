"""A temporary table takes the writes that DuckDB alone would reject, atomically."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

ALL = "SELECT id, up FROM f ORDER BY id"
CHAIN = [(1, None), (2, 1), (3, 2)]


@pytest.fixture
def session(session: Session) -> Session:
    session.execute("CREATE TEMP TABLE f (id INT PRIMARY KEY, up INT REFERENCES f (id), s TEXT DEFAULT 'd')")
    inserted = rows(session, "INSERT INTO f (id, up) VALUES (3, 2), (1, NULL), (2, ?) RETURNING f.id, s", [1])
    assert inserted == [(3, "d"), (1, "d"), (2, "d")]
    return session


def test_parents_and_children_are_written_together(session: Session) -> None:
    for sql, sqlstate in (
        ("INSERT INTO f (id, up) VALUES (4, 3), (5, 4), (6, 99)", "23503"),
        ("INSERT INTO f (id, up) VALUES (4, 3), (1, 4)", "23505"),
        ("DELETE FROM f WHERE id <> 2", "23503"),
    ):
        assert error_of(session, sql).sqlstate == sqlstate, sql
        assert rows(session, ALL) == CHAIN
    assert sorted(rows(session, "DELETE FROM f AS x WHERE x.id > ? RETURNING x.id", [1])) == [(2,), (3,)]
    assert session.execute("INSERT INTO f (id, up) SELECT 9 - range, 8 - range FROM range(8)").rowcount == 8
    session.execute("TRUNCATE f")
    assert rows(session, ALL) == []


def test_a_rollback_restores_a_table_that_references_itself(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE f SET s = 'new' WHERE id = 1")
    session.execute("INSERT INTO f (id, up) VALUES (4, 3)")
    session.execute("ROLLBACK")
    assert rows(session, "FROM f ORDER BY id") == [(*row, "d") for row in CHAIN]


def test_do_update_takes_a_subquery(session: Session) -> None:
    session.execute("CREATE TEMP TABLE t (id INT PRIMARY KEY, n INT)")
    session.execute("INSERT INTO t VALUES (2, 0)")
    update = "DO UPDATE SET n = (SELECT max(up) FROM f WHERE f.id <= excluded.id)"
    result = session.execute(f"INSERT INTO t VALUES (2, 7), (3, 7) ON CONFLICT (id) {update} RETURNING *")
    assert (result.tag, sorted(result.fetchall())) == ("INSERT 0 2", [(2, 1), (3, 7)])
    assert (
        error_of(session, f"INSERT INTO t VALUES (4, 7), (4, 8) ON CONFLICT (id) {update}").sqlstate
        == "21000"
    )
    assert error_of(session, f"INSERT INTO t VALUES (4, 7) ON CONFLICT (n) {update}").sqlstate == "42P10"
