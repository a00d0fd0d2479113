"""An appender buffers single rows or Arrow data, and inserts them together."""

from __future__ import annotations

from collections.abc import Iterator

import pyarrow as pa
import pytest

import duckraft
from duckraft.engine.dbapi import Connection

from .deployments import DEPLOYMENTS, connected

TABLE = "CREATE OR REPLACE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR DEFAULT 'none')"


@pytest.fixture
def con() -> Iterator[Connection]:
    with connected("embedded") as connection:
        connection.execute(TABLE)
        yield connection


def keys(connection: Connection) -> list[int]:
    return [key for (key,) in connection.execute("SELECT k FROM t ORDER BY k").fetchall()]


def test_an_appender_inserts_all_or_none(con: Connection) -> None:
    with con.appender("t", columns=["k"]) as appender:
        appender.append_rows([[1], [1]])
        with pytest.raises(duckraft.ConstraintException):
            appender.flush()
        appender.clear()
        with pytest.raises(duckraft.ProgrammingError, match="expected 1 values per row, got 2"):
            appender.append_row(2, "two")
        appender.append_row(3)
    assert con.table("t").fetchall() == [(3, "none")]


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("place", DEPLOYMENTS)
def test_rows_and_arrow_of_several_schemas_go_in_together(place: str) -> None:
    with connected(place) as connection:
        connection.execute(TABLE)
        with connection.appender("t") as appender:
            appender.append_arrow(pa.record_batch({"v": [1], "k": ["by position"]}))
            appender.append_arrow(pa.table({"v": [2], "k": ["a table"]}))
            appender.append_row(3, "a row")
            appender.append_arrow(pa.table({"a": ["4"], "b": [None]}).to_reader())
            assert keys(connection) == []
        expected = [(1, "by position"), (2, "a table"), (3, "a row"), (4, None)]
        assert connection.execute("FROM t ORDER BY k").fetchall() == expected

        appender.append_row(5, "undone")
        appender.append_arrow(pa.table({"k": [6, 1], "v": ["undone", "again"]}))
        with pytest.raises(duckraft.ConstraintException):
            appender.flush()
        assert (keys(connection), connection.in_transaction) == ([1, 2, 3, 4], False)
        connection.execute("DELETE FROM t WHERE k = 1")
        appender.flush()
        assert keys(connection) == [1, 2, 3, 4, 5, 6]


@pytest.mark.slow
@pytest.mark.parametrize("autocommit", [True, False])
def test_a_flush_joins_the_callers_transaction(con: Connection, autocommit: bool) -> None:
    con.autocommit = autocommit
    if autocommit:
        con.begin()
    with con.appender("t", columns=["k"]) as appender:
        appender.append_row(1)
        appender.append_arrow(pa.table({"k": [2]}))
    assert con.execute("FROM t ORDER BY k").fetchall() == [(1, "none"), (2, "none")]
    con.rollback()
    assert keys(con) == []


def test_batches_may_have_dictionaries_that_do_not_fit_into_one(con: Connection) -> None:
    with con.appender("t") as appender:
        for numbers in (range(100), range(100, 200)):
            texts = pa.array(map(str, numbers), pa.dictionary(pa.int8(), pa.string()))
            appender.append_arrow(pa.table({"k": numbers, "v": texts}))
    assert con.execute("FROM t ORDER BY k").fetchall() == [(number, str(number)) for number in range(200)]


@pytest.mark.parametrize(
    ("rows", "message"),
    [
        ([(1, "a")], "cannot read Arrow data from an object of type list"),
        (pa.chunked_array([[1]]), "could not read rows from an object of type ChunkedArray"),
        (pa.table({"k": [1]}), "expected 2 values per row, got 1"),
    ],
)
def test_invalid_arrow_input_is_rejected_immediately(con: Connection, rows: object, message: str) -> None:
    with con.appender("t") as appender, pytest.raises(duckraft.InvalidInputException, match=message):
        appender.append_arrow(rows)
    assert keys(con) == []
