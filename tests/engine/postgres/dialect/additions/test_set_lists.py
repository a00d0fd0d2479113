"""A SET list can assign the row of a subquery to several columns."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


@pytest.fixture
def session(session: Session) -> Session:
    session.execute("CREATE TABLE t (id INT PRIMARY KEY, n INT, s TEXT)")
    session.execute("CREATE TABLE d (item INT, extra INT, note TEXT)")
    session.execute("INSERT INTO t VALUES (1, 0, ''), (2, 0, '')")
    session.execute("INSERT INTO d VALUES (1, 5, 'z'), (1, 6, 'a')")
    session.execute("SET dialect = postgresql")
    return session


def test_all_columns_come_from_one_row(session: Session) -> None:
    first = "(SELECT extra, note FROM d WHERE item = id AND extra > ? ORDER BY item LIMIT 1)"
    session.execute(f"UPDATE t SET (n, s) = {first} WHERE id < ?", [0, 3])
    assert rows(session, "SELECT * FROM t ORDER BY id") == [(1, 5, "z"), (2, None, None)]
    upsert = "INSERT INTO t VALUES (2, 7, 'b') ON CONFLICT (id) DO UPDATE SET"
    assert rows(session, f"{upsert} (s, n) = (SELECT excluded.s AS a, excluded.n / 2 b) RETURNING *") == [
        (2, 3, "b")
    ]
    session.execute(
        "MERGE INTO t USING d ON id = extra - 4 WHEN MATCHED THEN UPDATE SET (n, s) = (VALUES (item, note))"
    )
    assert rows(session, "SELECT * FROM t ORDER BY id") == [(1, 1, "z"), (2, 1, "a")]


def test_a_subquery_that_gives_no_single_row_changes_nothing(session: Session) -> None:
    for query, sqlstate in (
        ("SELECT extra, note FROM d", "21000"),
        ("SELECT extra, note, item FROM d LIMIT 1", "42601"),
        ("SELECT * FROM d LIMIT 1", "42000"),
        ("SELECT extra, note FROM d ORDER BY random() LIMIT 1", "0A000"),
    ):
        assert error_of(session, f"UPDATE t SET (n, s) = ({query})").sqlstate == sqlstate, query
    assert rows(session, "SELECT DISTINCT n, s FROM t") == [(0, "")]
