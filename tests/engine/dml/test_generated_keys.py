"""An INSERT that leaves its shard key to a sequence locks its rows, as one does that names the key."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


@pytest.fixture
def session(database: Database) -> Session:
    session = database.session()
    for sql in (
        "CREATE SEQUENCE s",
        "CREATE TABLE a (id BIGINT PRIMARY KEY DEFAULT nextval('s'), v VARCHAR UNIQUE)",
        "CREATE TABLE b (id INTEGER PRIMARY KEY DEFAULT nextval('s'), a BIGINT REFERENCES a, n BIGINT)",
    ):
        session.execute(sql)
    return session


def test_transactions_insert_into_the_same_tables_in_any_order(database: Database, session: Session) -> None:
    other = database.session()
    session.execute("INSERT INTO a (v) VALUES ('first')")
    for one in (session, other):
        one.execute("SET lock_timeout = '20ms'")
        one.execute("BEGIN")
    assert rows(session, "INSERT INTO a (v) VALUES (?), (?) RETURNING id, v", ["x", "y"]) == [
        (2, "x"),
        (3, "y"),
    ]
    assert rows(other, "INSERT INTO b VALUES (DEFAULT, 1, 0) RETURNING id") == [(4,)]
    assert rows(session, "INSERT INTO b VALUES (nextval('s'), $1, 0) RETURNING id", [2]) == [(5,)]
    assert rows(other, "INSERT INTO a DEFAULT VALUES RETURNING id") == [(6,)]
    assert error_of(other, "INSERT INTO a (v) VALUES ('x')").sqlstate == "55P03"
    session.execute("COMMIT")
    assert rows(session, "SELECT id FROM a UNION ALL SELECT id FROM b ORDER BY 1") == [(1,), (2,), (3,), (5,)]


def test_order_dependent_sequence_calls_are_left_to_duckdb(session: Session) -> None:
    assert rows(session, "INSERT INTO b VALUES (nextval('s'), NULL, currval('s')) RETURNING id, n") == [
        (1, 1)
    ]
    assert rows(session, "INSERT INTO b VALUES (7, NULL, nextval('s')) RETURNING id, n") == [(7, 2)]


def test_an_error_after_the_values_list_has_the_right_position(session: Session) -> None:
    sql = "INSERT INTO a (v) VALUES ('x') RETURNING nosuch"
    assert error_of(session, sql).position == sql.index("nosuch") + 1
