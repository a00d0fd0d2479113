"""A connection has extensions to PEP 249."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.dbapi import Connection


@pytest.fixture
def con() -> Iterator[Connection]:
    with duckraft.connect(shards=2) as connection:
        connection.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR DEFAULT 'none')")
        yield connection


def test_the_last_result_is_fetchable_until_the_next_statement(con: Connection) -> None:
    cursor = con.execute("FROM range(4)")
    assert (cursor.fetchone(), con.fetchone(), con.description[0][0]) == ((0,), (1,), "range")
    con.cursor().execute("SELECT 1")
    with pytest.raises(duckraft.ProgrammingError, match="no result to fetch"):
        con.fetchall()
    assert cursor.fetchall() == [(2,), (3,)]


@pytest.mark.slow
def test_dml_returns_a_count_row_except_on_a_pep_249_cursor(con: Connection) -> None:
    con.executemany("INSERT INTO t (k) VALUES (?)", [[1], [2]])
    assert (con.description, con.rowcount, con.fetchall(), con.fetchall(), con.rowcount) == (
        None,
        2,
        [(2,)],
        [],
        2,
    )
    with pytest.raises(duckraft.ProgrammingError, match="did not return rows"):
        con.cursor().execute("DELETE FROM t").fetchall()


@pytest.mark.slow
def test_an_unread_result_does_not_block_other_connections(con: Connection) -> None:
    con.execute("CREATE TYPE mood AS ENUM ('calm'); INSERT INTO t (k) FROM range(20_000)")
    con.execute("FROM t").fetchone()
    with con.duplicate() as other:
        other.execute("SET statement_timeout = '60s'")
        other.execute("UPDATE t SET v = 'x' WHERE k = 1; CHECKPOINT; ALTER TABLE t ADD n INTEGER")
        assert other.execute("SELECT v, n FROM t WHERE k = 1").fetchall() == [("x", None)]
        other.execute("DROP TYPE mood; DROP TABLE t")
        assert other.execute("SHOW TABLES").fetchall() == []


@pytest.mark.slow
def test_duplicates_of_a_read_only_connection_are_read_only(tmp_path: Path) -> None:
    with duckraft.connect(tmp_path) as writer, duckraft.connect(tmp_path, True) as reader:
        writer.execute("CREATE TABLE t AS SELECT 1")
        for connection in (reader, reader.duplicate()):
            with pytest.raises(duckraft.Error) as refused:
                connection.execute("DELETE FROM t")
            assert refused.value.sqlstate == "25006"
