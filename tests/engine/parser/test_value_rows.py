"""The parser recognizes long VALUES lists of plain literals."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.value_rows import insert_head, parse_value_rows, without_rows

_MORE = ", (2, 'b''), (', NULL, -2.5, true)" * 1_000


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (
            "INSERT INTO t VALUES (1, 'a''b'), (default, $1) RETURNING a",
            "INSERT INTO t VALUES (NULL) RETURNING a",
        ),
        ('insert into s."T" (a, b)\nvalues (-2.5e3, ?)', 'insert into s."T" (a, b)\nvalues (NULL)'),
        ("INSERT INTO t VALUES (1), (f(2))", "INSERT INTO t VALUES (NULL), (f(2))"),
        ("INSERT INTO t VALUES (f(1))", "INSERT INTO t VALUES (f(1))"),
        ("INSERT INTO t VALUES ('\\x41')", "INSERT INTO t VALUES ('\\x41')"),
    ],
)
def test_constant_rows_collapse_to_one_placeholder_row(text: str, expected: str) -> None:
    assert without_rows(text) == expected


@pytest.mark.parametrize(
    "text",
    [
        "INSERT INTO t VALUES /* first */ (1) UNION ALL VALUES (2)",
        "EXPLAIN INSERT INTO t VALUES (1)",
        "WITH a AS (SELECT 1) INSERT INTO t VALUES (1)",
        "INSERT INTO t /* VALUES (1) */ SELECT 2",
        "INSERT INTO t VALUES /**/ (NULL) -- VALUES (1)",
    ],
)
def test_a_list_that_is_only_a_part_of_the_statement_is_not_batched(text: str) -> None:
    assert insert_head(text) is None


@pytest.mark.parametrize(
    ("row", "expected"),
    [("?, ?", True), ("$1, $2", True), ("$2, $1", False), ("?, 1", False), ("?), (?", False)],
)
def test_a_row_of_parameters_has_them_in_order(row: str, expected: bool) -> None:
    assert parse_value_rows(f"/* load */ INSERT INTO t VALUES ({row});").are_parameters == expected
