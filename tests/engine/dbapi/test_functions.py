"""SQL can call Python user-defined functions (UDFs)."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.database import Database
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import serving


def twice(number: int) -> int:
    return number * 2


@pytest.mark.slow
def test_crash_recovery_does_not_need_the_udf(tmp_path: Path) -> None:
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


def test_a_udf_is_invisible_to_tables_and_other_sessions() -> None:
    with duckraft.connect() as connection, connection.duplicate() as other:
        connection.create_function("twice", twice)
        with pytest.raises(duckraft.CatalogException):
            connection.execute("CREATE TABLE t (n BIGINT CHECK (twice(n) > 0))")
        with pytest.raises(duckraft.CatalogException):
            other.sql("SELECT twice(1)")
        with pytest.raises(duckraft.CatalogException, match="already exists"):
            connection.create_function("twice", twice)
        assert connection.sql("SELECT twice(1)").fetchall() == [(2,)]


def test_udf_errors_are_reported() -> None:
    with duckraft.connect() as connection:
        connection.create_function("inverse", lambda n: 1 / n, ["BIGINT"], "DOUBLE")
        with pytest.raises(duckraft.Error, match="ZeroDivisionError"):
            connection.sql("SELECT inverse(0)").fetchall()
        with pytest.raises(duckraft.InvalidInputException, match="the number of arguments"):
            connection.create_function("any", lambda *_: 1)
        with pytest.raises(duckraft.InvalidInputException, match='function "other" was not created'):
            connection.remove_function("other")


def test_udfs_are_unsupported_on_a_server() -> None:
    with (
        Database.open() as database,
        serving(database, LinesConnection) as server,
        duckraft.connect(f"duckraft://127.0.0.1:{server.port}") as connection,
        pytest.raises(duckraft.NotSupportedError, match="only supported for an embedded database"),
    ):
        connection.create_function("twice", twice)


def test_persistent_ddl_cannot_call_a_udf() -> None:
    with duckraft.connect() as connection:
        connection.create_function("twice", twice)
        for definition in (
            "VIEW v AS SELECT twice(1)",
            "MACRO m(n) AS n.twice()",
            "MACRO r() AS TABLE SELECT twice(1)",
        ):
            with pytest.raises(duckraft.NotSupportedError, match="cannot use Python function"):
                connection.execute(f"CREATE {definition}")
            connection.execute(f"CREATE TEMP {definition}")
        with pytest.raises(duckraft.NotSupportedError, match="cannot use Python function"):
            connection.sql("SELECT twice(1)").create_view("w")
        assert connection.execute("SELECT m(2), * FROM v").fetchall() == [(4, 2)]


@pytest.mark.parametrize("sql", ["SELECT noted(a), INTERVAL '1 month' FROM t", "FROM v", "EXECUTE p"])
def test_a_udf_with_side_effects_is_called_once_per_row(sql: str) -> None:
    calls: list[int] = []

    def noted(number: int) -> int:
        calls.append(number)
        return number

    with duckraft.connect(shards=2) as connection:
        connection.create_function("noted", noted, side_effects=True)
        connection.execute("CREATE TABLE t AS SELECT range AS a FROM range(5000)")
        connection.execute(
            "CREATE TEMP VIEW v AS SELECT noted(a), INTERVAL '1 month' FROM t; PREPARE p AS FROM v"
        )
        table = connection.execute(sql).to_arrow_reader().read_all()
        assert sorted(calls) == sorted(table.column(0).to_pylist()) == list(range(5000))
        assert table.column(1)[0].as_py().months == 1
