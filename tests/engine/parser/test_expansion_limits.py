"""Statements that double with each name are refused, and long ones are not."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.parser.expansion_limits import check


def _refusal(text: str) -> Error | None:
    try:
        check(text)
    except Error as error:
        return error
    return None


def _columns(count: int, column: str) -> str:
    """A SELECT whose columns each name the one before."""
    return "SELECT 1 AS c0" + "".join(
        ", " + column.format(before=number - 1, now=number) for number in range(1, count)
    )


def _withs(count: int, table: str) -> str:
    """WITHs that each name the one before."""
    tables = [table.format(before=number - 1, now=number) for number in range(1, count)]
    return f"WITH c0 AS (SELECT 1 AS x), {', '.join(tables)} SELECT * FROM c{count - 1}"


@pytest.mark.parametrize(
    "column",
    [
        "c{before} + c{before} AS c{now}",
        'f(C{before}, "c{before}") c{now}',
        "(c{before}) * [c{before}] c{now}",
    ],
)
def test_columns_that_double_are_refused(column: str) -> None:
    assert _refusal(_columns(13, column)) is None
    refusal = _refusal(_columns(25, column))
    assert refusal is not None
    assert refusal.sqlstate == "54001"


def test_withs_that_double_are_refused_unless_they_are_materialised() -> None:
    table = "c{now} AS %s (SELECT a.x FROM c{before} a, c{before} b)"
    assert _refusal(_withs(12, table % "NOT MATERIALIZED")) is None
    assert _refusal(_withs(40, table % "not materialized")) is not None
    assert _refusal(_withs(40, table % "MATERIALIZED")) is None
    assert _refusal(_withs(40, table % "")) is None


@pytest.mark.parametrize(
    "text",
    [
        _columns(1_000, "c{before} + 1 AS c{now}"),
        _columns(1_000, "t.c{before} + t.c{before} AS c{now}"),
        _columns(1_000, "coalesce(a, b, 0) AS a"),
        _columns(1_000, "x AND x"),
        _withs(300, "c{now} AS NOT MATERIALIZED (SELECT x + 1 AS x FROM c{before})"),
        _withs(300, "c{now} AS (SELECT x + x AS x FROM c{before})"),
        f"SELECT a IN ({', '.join(map(str, range(100_000)))}) AS b, b AND c AS d",
        f"SELECT * REPLACE ({', '.join(['a + 1 AS a'] * 100)}) FROM t",
    ],
)
def test_what_does_not_double_goes_on(text: str) -> None:
    assert _refusal(text) is None
