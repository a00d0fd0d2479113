"""The DuckDB adapter converts DuckDB's exceptions to duckraft's."""

from __future__ import annotations

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from duckraft.engine import errors
from duckraft.engine.adapter import duck
from duckraft.engine.retry import until

PROJECT = Path(__file__).parents[3] / "pyproject.toml"


@pytest.fixture
def connection() -> Iterator[duck.Connection]:
    """Connect to a private DuckDB instance."""
    connection = duck.open_instance(threads=1)
    yield connection
    connection.close()


@pytest.mark.parametrize(
    ("sql", "kind", "sqlstate", "at"),
    [
        ("SELEC 1", errors.ProgrammingError, "42601", "SELEC"),
        ("SELECT 'é鸭', nosuch", errors.ProgrammingError, "42703", "nosuch"),
        ("FROM nosuch", errors.ProgrammingError, "42P01", "nosuch"),
        ("SELECT nosuch(1)", errors.ProgrammingError, "42883", "nosuch"),
        ("FROM nosuch.t", errors.ProgrammingError, "42P01", None),
        ("CREATE SCHEMA main", errors.ProgrammingError, "42P06", None),
        ("SELECT CAST('x' AS INT)", errors.DataError, "22P02", None),
        ("SELECT 1000::TINYINT", errors.DataError, "22003", None),
        ("SELECT 1000::DECIMAL(4, 2)", errors.DataError, "22003", None),
        ("SELECT '-1000.5'::DECIMAL(4, 2)", errors.DataError, "22003", None),
        ("SELECT '300'::TINYINT", errors.DataError, "22003", None),
        ("SELECT '300 m'::TINYINT", errors.DataError, "22P02", None),
        ("SELECT DATE 'someday'", errors.DataError, "22007", None),
        (
            "SELECT a, count(*) FROM (SELECT 1 AS a, 2 AS b) GROUP BY b",
            errors.ProgrammingError,
            "42803",
            None,
        ),
        ("SELECT error('stop')", errors.ProgrammingError, "22023", None),
        ("ATTACH '/nosuch/nosuch.db'", errors.OperationalError, "58030", None),
        ("ROLLBACK", errors.OperationalError, "25P01", None),
        ("FROM (SELECT 1 AS a), (SELECT 2 AS a) WHERE a = 1", errors.ProgrammingError, "42702", None),
    ],
)
def test_exceptions_become_errors(
    duck_cursor: duck.Connection, sql: str, kind: type[errors.Error], sqlstate: str, at: str | None
) -> None:
    with pytest.raises(kind) as caught:
        duck.rows(duck_cursor, sql)
    error = caught.value
    assert error.sqlstate == sqlstate, error.message
    assert "{" not in error.message
    if at is not None:
        assert error.position == sql.index(at) + 1


def test_errors_of_a_stream_are_the_same(connection: duck.Connection) -> None:
    sql = "SELECT if(range = 900000, 'x', '1')::INT FROM range(1000000)"
    with pytest.raises(errors.DataError, match="Could not convert string 'x'") as caught:
        list(duck.arrow_stream(connection, sql, None, 2048))
    assert caught.value.sqlstate == "22P02"
    with pytest.raises(errors.ProgrammingError):
        list(duck.arrow_stream(connection, "SELECT nosuch", None, 2048))


def test_parameters_reach_a_stream(connection: duck.Connection) -> None:
    [batch] = duck.arrow_stream(connection, "SELECT $2 AS a", {"2": 5}, 2048)
    assert batch.to_pydict() == {"a": [5]}


@pytest.mark.parametrize("version", ["2.0.1", "2.0.17", "2.0.2.dev5"])
def test_compatible_duckdb_versions_are_accepted(version: str) -> None:
    duck.check_version(version)


@pytest.mark.parametrize("version", ["1.5.6", "2.0.0", "2.1.0", "2.1.0.dev3", "3.0"])
def test_other_versions_of_duckdb_are_refused(version: str) -> None:
    with pytest.raises(errors.OperationalError, match=re.escape(version)) as caught:
        duck.check_version(version)
    pinned = next(line for line in PROJECT.read_text().splitlines() if line.strip().startswith('"duckdb>='))
    assert caught.value.hint is not None
    assert caught.value.hint.split("'")[1] in pinned


def test_invalid_settings_are_rejected() -> None:
    with pytest.raises(errors.Error):
        duck.open_instance(memory_limit="much")


def test_closing_waits_for_a_call_of_another_thread(connection: duck.Connection) -> None:
    busy = duck.cursor(connection)
    duck.execute(busy, duck.ENABLE_PROGRESS)
    with ThreadPoolExecutor(1) as pool:
        endless = pool.submit(duck.rows, busy, "SELECT sum(hash(range)) FROM range(1e15::BIGINT)")
        assert until(lambda: duck.percent_done(busy) is not None, 30)
        duck.close_when_idle(busy)
        assert isinstance(endless.exception(), errors.QueryCanceledError)
    with pytest.raises(errors.Error, match="closed"):
        duck.execute(busy, "SELECT 1")
