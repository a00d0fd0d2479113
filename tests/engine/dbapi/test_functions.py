"""Functions of Python in SQL."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.database import Database
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.serving import serving


def twice(number: int) -> int:
    return number * 2


def test_what_a_function_has_written_is_there_after_a_crash_without_it(tmp_path: Path) -> None:
    with duckraft.connect(tmp_path / "db", shards=2) as connection:
        connection.create_function("twice", twice)
        connection.execute("CREATE TABLE t (k BIGINT PRIMARY KEY, v BIGINT)")
        connection.execute("INSERT INTO t SELECT range, twice(range) FROM range(3)")
        connection.execute("INSERT INTO t VALUES (3, twice(3))")
        connection.execute("UPDATE t SET v = twice(v) WHERE k = 1")
        connection.execute("DELETE FROM t WHERE twice(k) = 4")
        shutil.copytree(tmp_path / "db", tmp_path / "crashed")
    with duckraft.connect(tmp_path / "crashed") as connection:
        assert connection.table("t").order("k").fetchall() == [(0, 0), (1, 4), (3, 6)]


def test_neither_tables_nor_other_sessions_know_it() -> None:
    with duckraft.connect() as connection, connection.duplicate() as other:
        connection.create_function("twice", twice)
        with pytest.raises(duckraft.CatalogException):
            connection.execute("CREATE TABLE t (n BIGINT CHECK (twice(n) > 0))")
        with pytest.raises(duckraft.CatalogException):
            other.sql("SELECT twice(1)")
        with pytest.raises(duckraft.CatalogException, match="already exists"):
            connection.create_function("twice", twice)
        assert connection.sql("SELECT twice(1)").fetchall() == [(2,)]


def test_what_goes_wrong_is_told() -> None:
    with duckraft.connect() as connection:
        connection.create_function("inverse", lambda n: 1 / n, ["BIGINT"], "DOUBLE")
        with pytest.raises(duckraft.Error, match="ZeroDivisionError"):
            connection.sql("SELECT inverse(0)").fetchall()
        with pytest.raises(duckraft.InvalidInputException, match="how many arguments"):
            connection.create_function("any", lambda *_: 1)
        with pytest.raises(duckraft.InvalidInputException, match='no function "other"'):
            connection.remove_function("other")


def test_a_server_has_none() -> None:
    with (
        Database.open() as database,
        serving(database, LinesConnection) as server,
        duckraft.connect(f"duckraft://127.0.0.1:{server.port}") as connection,
        pytest.raises(duckraft.NotSupportedError, match="a server cannot call"),
    ):
        connection.create_function("twice", twice)
