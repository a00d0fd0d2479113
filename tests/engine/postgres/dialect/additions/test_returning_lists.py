"""RETURNING sees the alias of an INSERT's target, and the relations of FROM and USING."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


@pytest.fixture
def session(session: Session) -> Session:
    session.execute("CREATE TABLE t (id INT PRIMARY KEY, n INT)")
    session.execute("CREATE TABLE d (item INT PRIMARY KEY, extra INT)")
    session.execute("INSERT INTO t VALUES (1, 17), (2, 40)")
    session.execute("INSERT INTO d VALUES (1, 5)")
    session.execute("SET dialect = postgresql")
    return session


def test_the_alias_of_an_insert(session: Session) -> None:
    assert rows(session, "INSERT INTO t AS x VALUES (3, 4) RETURNING x.id, x.*, (x.n + 1) x") == [
        (3, 3, 4, 5)
    ]
    assert rows(session, "WITH w AS (INSERT INTO t AS n SELECT 4, 9 RETURNING n.id, n) SELECT * FROM w") == [
        (4, 9)
    ]


def test_a_star_includes_the_joined_relations_only_in_this_dialect(session: Session) -> None:
    update = (
        "UPDATE t SET n = n + extra FROM d JOIN (VALUES (1, 'a')) AS v (k, s) ON k = item WHERE item = id"
    )
    result = session.execute(f"{update} RETURNING *")
    assert [column.name for column in result.columns] == ["id", "n", "item", "extra", "k", "s"]
    assert (result.tag, result.fetchall()) == ("UPDATE 1", [(1, 22, 1, 5, 1, "a")])
    session.execute("SET dialect = duckdb")
    assert rows(session, f"{update} RETURNING *") == [(1, 27)]


def test_bare_names_of_joined_columns(session: Session) -> None:
    assert rows(session, "UPDATE t SET n = n FROM d WHERE item = id RETURNING n / extra, extra e") == [(3, 5)]
    assert error_of(session, "DELETE FROM t USING d, d AS e RETURNING extra").sqlstate == "42702"
    assert error_of(session, "DELETE FROM t USING d JOIN d AS e USING (item) RETURNING *").sqlstate == "0A000"
    moved = "WITH c AS (SELECT 2 AS k), gone AS (DELETE FROM t USING c WHERE k = id RETURNING n, k) SELECT * FROM gone"
    assert rows(session, moved) == [(40, 2)]
    assert rows(session, "SELECT id FROM t") == [(1,)]
