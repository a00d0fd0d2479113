"""Statements that sqlglot would parse too slowly are not passed to it."""

from __future__ import annotations

import pytest

from duckraft.engine.planner.sqlglot_parser import parse


@pytest.mark.parametrize(
    "text",
    [
        f"SELECT x{'[1]' * 1_000} FROM t",
        f"SELECT x{'[1:2]' * 1_000} FROM t",
        f"SELECT v{'.upper()' * 1_000} FROM t",
        f"SELECT {', '.join(['x' + '[1]' * 60] * 100)} FROM t",
        f"SELECT {'(' * 90}x{'[1])' * 90}{'[1]' * 100} FROM t",
        f"SELECT {'list_transform([1], lambda x: ' * 200}1{')' * 200}",
    ],
)
def test_sql_with_superlinear_parse_time_is_not_parsed(text: str) -> None:
    assert parse(text) is None


@pytest.mark.parametrize(
    "text",
    [
        f"SELECT {', '.join(['x[1][2].y[3]'] * 300)} FROM t",
        f"SELECT {', '.join(['s.f(1)'] * 300)} FROM t",
        f"SELECT 1 FROM t WHERE a IN ({', '.join(map(str, range(5_000)))})",
        f"SELECT {', '.join(f't.c{number} AS c{number}' for number in range(1_000))} FROM t",
        "SELECT a FROM t WHERE b = $1",
    ],
)
def test_ordinary_sql_is_parsed(text: str) -> None:
    assert parse(text) is not None
