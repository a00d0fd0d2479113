"""Statements that expand exponentially are rejected, but merely long ones are not."""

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
    """Return a SELECT in which each column references the previous one."""
    return "SELECT 1 AS c0" + "".join(
        ", " + column.format(before=number - 1, now=number) for number in range(1, count)
    )


def _ctes(count: int, table: str) -> str:
    """Return a query in which each CTE references the previous one."""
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
def test_exponential_column_expansion_is_rejected(column: str) -> None:
    assert _refusal(_columns(13, column)) is None
    refusal = _refusal(_columns(25, column))
    assert refusal is not None
    assert refusal.sqlstate == "54001"


def test_exponential_cte_expansion_is_rejected_unless_materialized() -> None:
    table = "c{now} AS %s (SELECT a.x FROM c{before} a, c{before} b)"
    assert _refusal(_ctes(12, table % "NOT MATERIALIZED")) is None
    assert _refusal(_ctes(40, table % "not materialized")) is not None
    assert _refusal(_ctes(40, table % "MATERIALIZED")) is None
    assert _refusal(_ctes(40, table % "")) is None


@pytest.mark.parametrize(
    "text",
    [
        _columns(1_000, "c{before} + 1 AS c{now}"),
        _columns(1_000, "t.c{before} + t.c{before} AS c{now}"),
        _columns(1_000, "coalesce(a, b, 0) AS a"),
        _columns(1_000, "x AND x"),
        _ctes(300, "c{now} AS NOT MATERIALIZED (SELECT x + 1 AS x FROM c{before})"),
        _ctes(300, "c{now} AS (SELECT x + x AS x FROM c{before})"),
        f"SELECT a IN ({', '.join(map(str, range(100_000)))}) AS b, b AND c AS d",
        f"SELECT * REPLACE ({', '.join(['a + 1 AS a'] * 100)}) FROM t",
    ],
)
def test_statements_without_exponential_expansion_are_accepted(text: str) -> None:
    assert _refusal(text) is None
