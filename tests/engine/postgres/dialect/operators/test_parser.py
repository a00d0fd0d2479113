"""Expressions are found with PostgreSQL's precedence, in any statement."""

from __future__ import annotations

import pytest

from duckraft.engine.postgres.dialect.operators.parser import Expressions

_NO_OPERATORS = ("", "NAME", "VALUE", "()", "ROW", "SIGN", "LITERAL")


def operations(sql: str) -> list[str]:
    """Return the text of each operation, innermost first."""
    found = Expressions(sql)
    return [sql[slice(*found.span(node))] for node in found.nodes if node.operator not in _NO_OPERATORS]


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("SELECT d -> 'a' || e = f", ["d -> 'a'", "d -> 'a' || e", "d -> 'a' || e = f"]),
        ("SELECT d -> 'a' - 'b'", ["'a' - 'b'", "d -> 'a' - 'b'"]),
        ("SELECT -a::int[], * FROM t WHERE x=-1", ["a::int[]", "x=-1"]),
        ("SELECT a NOT BETWEEN b AND c AND d", ["a NOT BETWEEN b AND c"]),
        ("SELECT d ?| $1, ? FROM t FETCH FIRST ? ROWS ONLY", ["d ?| $1"]),
        ("UPDATE t SET a = b, (c, d) = (1, 2), e = f = g WHERE h = i", ["f = g", "h = i"]),
        ("SELECT CASE a WHEN 1 THEN b END.x > c", ["CASE a WHEN 1 THEN b END", "CASE a WHEN 1 THEN b END.x > c"]),
        ("SELECT interval '1' day > c", ["interval '1' day > c"]),
        ("SELECT f() OVER (w) + 1", ["f() OVER (w)", "f() OVER (w) + 1"]),
        ("SELECT a OPERATOR(pg_catalog.||) b", ["a OPERATOR(pg_catalog.||) b"]),
    ],
)  # fmt: skip
def test_operator_precedence_matches_postgresql(sql: str, expected: list[str]) -> None:
    assert operations(sql) == expected


def test_the_parser_survives_truncation_and_deep_nesting() -> None:
    sql = "SELECT CAST(a AS int)[1:2], CASE WHEN x.y::z THEN ARRAY[1] END, (a, b) < ROW(1, 2), f() OVER (ORDER BY q)"
    for end in range(len(sql)):
        for part in (sql[:end], sql[end:]):
            assert all(text for text in operations(part))
    assert len(operations("SELECT " + "(" * 2000 + "a" + " + 1)" * 2000)) == 2000
