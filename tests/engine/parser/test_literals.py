"""A query of only literals always returns the same row."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.literals import selects_literals


@pytest.mark.parametrize(
    "text",
    [
        "SELECT 1",
        "select 1;",
        " Select 1 AS one, 'it''s', -2.5 as x, NULL, true ",
        'select 1 as "One"',
        "select ''",
    ],
)
def test_literal_queries_are_constant(text: str) -> None:
    assert selects_literals(text)


@pytest.mark.parametrize(
    "text",
    ["SELECT now()", "SELECT 1 FROM t", "SELECT a", "SELECT 1 + 1", "SELECT $1", "SELECT 1; SELECT 2", "SELECT",
     "SELECT DATE '2020-01-01'", "SELECT E'a'", "SELECT 'a' 'b'", "INSERT INTO t VALUES (1)", "SELECT 1 AS x FROM t",
     "SELECT 1 -- comment", "SELECT '\\'"],
)  # fmt: skip
def test_variable_expressions_are_not_literals(text: str) -> None:
    assert not selects_literals(text)
