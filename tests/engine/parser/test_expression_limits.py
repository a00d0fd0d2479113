"""Operator chains are rejected only if DuckDB's optimizer would take minutes on them."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.parser.expression_limits import MAX_CHAINS, MAX_OPERATORS, check


def _refusal(text: str) -> Error | None:
    try:
        check(text)
    except Error as error:
        return error
    return None


@pytest.mark.parametrize(
    ("before", "repeated"),
    [
        ("SELECT a", " + a"),
        ("SELECT a", "||a"),
        ("SELECT a", "::int"),
        ("SELECT x", "[1]"),
        ("SELECT a", " IS NULL"),
        ("SELECT a", " collate nocase"),
        ("SELECT ", "~ "),
        ("SELECT a, f(1), b", " - f(1, 2)"),
        ("SELECT 1 WHERE a = 1 AND a", " * (b)"),
    ],
)
def test_operator_chains_are_limited(before: str, repeated: str) -> None:
    at_most = before + repeated * (MAX_OPERATORS - 3)
    assert _refusal(at_most + " FROM t") is None
    refusal = _refusal(before + repeated * (MAX_OPERATORS + 1))
    assert refusal is not None
    assert refusal.sqlstate == "54001"
    assert refusal.position is not None
    assert refusal.position > len(at_most)


def test_operators_within_operands_count() -> None:
    half = " + 1" * (MAX_OPERATORS // 2 + 1)
    assert _refusal(f"SELECT (1{half}), 1{half}") is None
    assert _refusal(f"SELECT (1{half}){half}") is not None


def test_a_statement_may_have_several_long_chains() -> None:
    row = "1" + " + 1" * MAX_OPERATORS
    assert _refusal(f"SELECT {', '.join([row] * MAX_CHAINS)}") is None
    assert _refusal(f"SELECT {', '.join([row] * (MAX_CHAINS + 1))} FROM t") is not None


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    "text",
    [
        f"SELECT 1 WHERE a IN ({', '.join(map(str, range(-50_000, 50_000)))})",
        f"SELECT 1 WHERE a = 0{''.join(f' OR a = {number} AND b.c = {number}' for number in range(5_000))}",
        f"INSERT INTO t VALUES {', '.join(['(-1, 2 + 3, a.b)'] * 50_000)}",
        f"SELECT {', '.join(f't.c{number} + 1 AS c{number}' for number in range(1_000))} FROM t",
        " UNION ALL ".join(["SELECT a * b FROM t WHERE a > b"] * 500),
        f"SELECT CASE {' '.join(f'WHEN a = {number} THEN b - {number}' for number in range(2_000))} END",
        f"SELECT '{'+' * 5_000}' /* {'-' * 5_000} */",
    ],
)
def test_typical_generated_sql_is_accepted(text: str) -> None:
    assert _refusal(text) is None
