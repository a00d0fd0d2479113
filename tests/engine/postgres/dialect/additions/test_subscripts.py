"""An element of an array or of a `jsonb` document can be assigned. The values are those of PostgreSQL 15."""

from __future__ import annotations

import json

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


@pytest.fixture
def session(session: Session) -> Session:
    session.execute("SET dialect = postgresql")
    session.execute("CREATE TABLE t (id INT PRIMARY KEY, a INT[], m INT[][], none TEXT[], doc JSONB)")
    session.execute("INSERT INTO t VALUES (1, '{4,4}', '{{1,2},{3,4}}', NULL, NULL)")
    return session


def test_elements_and_slices_of_arrays(session: Session) -> None:
    def assigned(sets: str, column: str = "a") -> object:
        return rows(session, f"UPDATE t AS x SET {sets} RETURNING {column}")[0][0]

    assert assigned("a[2] = 9") == [4, 9]
    assert assigned("a[5] = a[1], none[1] = 'x', a[1] = NULL", "(a, none)") == (
        [None, 9, None, None, 4],
        ["x"],
    )
    assert assigned("a[:2] = '{1,2,3}', a[4:] = ARRAY[7, 8], a[1:1] = NULL") == [1, 2, None, 7, 8]
    assert assigned("m[2][(SELECT 1)] = 0", "m") == [[1, 2], [0, 4]]
    upsert = "INSERT INTO t VALUES (1, '{6}') ON CONFLICT (id) DO UPDATE SET a[?] = excluded.a[1] RETURNING a"
    assert rows(session, upsert, [3]) == [([1, 2, 6, 7, 8],)]


def test_an_invalid_assignment_changes_nothing(session: Session) -> None:
    for sets, message in (
        ("a[0] = 1", "lower bound"),
        ("none[2] = 'x'", "lower bound"),
        ("a[NULL] = 1", "must not be null"),
        ("a[1:2] = '{1}'", "too small"),
        ("a[1] = '1.5'", "invalid input syntax"),
        ("a[1] = DEFAULT", "DEFAULT"),
        ("a[1][1] = 1", "wrong number"),
        ("m[3][1] = 1", "out of range"),
        ("m[1:1][1:1] = '{{1}}'", "slice"),
        ("id[1] = 1", '"id"'),
        ("missing[1] = 1", "missing"),
    ):
        assert message in error_of(session, f"UPDATE t SET {sets}").message, sets
    assert rows(session, "SELECT * FROM t") == [(1, [4, 4], [[1, 2], [3, 4]], None, None)]


def test_members_of_documents(session: Session) -> None:
    ((text,),) = rows(session, "UPDATE t SET doc['a/b'][2] = '1.50', doc['z'] = NULL RETURNING doc")
    assert json.loads(text, parse_float=str) == {"a/b": [None, None, "1.50"], "z": None}
    ((text,),) = rows(session, "UPDATE t SET doc['a/b'][-3] = ? RETURNING doc", ["true"])
    assert json.loads(text, parse_float=str) == {"a/b": [True, None, "1.50"], "z": None}
    assert "scalar" in error_of(session, "UPDATE t SET doc['z']['x'] = '1'").message
    assert "not an integer" in error_of(session, "UPDATE t SET doc['a/b']['1x'] = '1'").message
