"""DuckDB's exception classes catch the same errors as in DuckDB."""

from __future__ import annotations

import pickle
from collections.abc import Iterator
from typing import Any

import duckdb
import pytest

import duckraft
from duckraft.engine import errors
from duckraft.engine.dbapi.exceptions import with_duckdb_class

SETUP = "CREATE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR NOT NULL); INSERT INTO t VALUES (1, 'a')"


@pytest.fixture(scope="module")
def both() -> Iterator[tuple[Any, Any]]:
    with duckdb.connect() as plain, duckraft.connect(shards=2) as ours:
        plain.execute(SETUP)
        ours.execute(SETUP)
        yield plain, ours


@pytest.mark.parametrize(
    "sql",
    [
        *(
            "SELECT (",
            "CREATE TABLE t (k INTEGER)",
            "DROP TABLE nope",
            "DROP VIEW t",
            "FROM nope.t",
            "SELECT nope()",
        ),
        *("SELECT 1::nope", "SELECT x.k FROM t", "SELECT abs('a', 1)", "SELECT k, count(*) FROM t"),
        *(
            "INSERT INTO t VALUES (1)",
            "INSERT INTO t VALUES (2, NULL)",
            "UPDATE t SET nope = 1",
            "SET nope = 1",
        ),
        *("INSERT INTO nope VALUES (1)", "ALTER TABLE t ADD k INTEGER", "INSERT INTO t VALUES ('x', 'y')"),
        *("SELECT 300::TINYINT", "SELECT '300'::TINYINT", "SELECT 'x'::DATE", "SELECT 99.9::DECIMAL(2, 1)"),
        *("SELECT 127::TINYINT + 1::TINYINT", "SELECT error('no')", "SELECT ?", "CREATE SCHEMA main"),
        "SELECT CASE WHEN range = 500_000 THEN 'x' ELSE '1' END::INTEGER FROM range(600_000)",
    ],
)
def test_the_exception_class_matches_duckdb(both: tuple[Any, Any], sql: str) -> None:
    plain, ours = both
    with pytest.raises(duckdb.Error) as expected:
        plain.execute(sql).fetchall()
    with pytest.raises(getattr(duckraft, type(expected.value).__name__)):
        ours.execute(sql).fetchall()


def test_all_exception_classes_exist() -> None:
    names = [name for name in dir(duckdb) if name.endswith("Exception")]
    assert len(names) > 20
    assert all(issubclass(getattr(duckraft, name), duckraft.Error) for name in names)


def test_an_error_stays_what_it_was_and_can_be_pickled() -> None:
    error = pickle.loads(pickle.dumps(with_duckdb_class(errors.DeadlockError("both wait", hint="Again."))))
    assert isinstance(error, duckraft.TransactionException)
    assert isinstance(error, errors.DeadlockError)
    assert (str(error), error.hint, error.sqlstate, error.retryable) == ("both wait", "Again.", "40P01", True)


def test_using_a_closed_connection_raises() -> None:
    connection = duckraft.connect()
    relation = connection.sql("SELECT 1")
    connection.close()
    for call in (relation.fetchall, connection.fetchall, connection.cursor, lambda: connection.table("t")):
        with pytest.raises(duckraft.ConnectionException, match="closed") as refused:
            call()
        assert isinstance(refused.value, duckraft.InterfaceError)
