"""The parser recognizes VALUES lists of plain literals, long and short."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.value_lists import before_constants, without_rows
from duckraft.engine.parser.value_rows import insert_head, inserts_constants, parse_value_rows

_MORE = ", (2, 'b''), (')" * 100


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("INSERT INTO t VALUES (default, $1){} RETURNING a", "INSERT INTO t VALUES (NULL) RETURNING a"),
        ('insert into s."T" (a, b)\nvalues (-2.5e3, ?){}', 'insert into s."T" (a, b)\nvalues (NULL) '),
        ("INSERT INTO t VALUES (1, 2){}, (f(2), 3)", None),
        ("INSERT INTO t VALUES (1, E'\\'), (f(2), '){}", None),
        ("INSERT INTO t SELECT f(1) -- VALUES (1, 2){}", None),
    ],
)
def test_constant_rows_collapse_to_one_placeholder_row(text: str, expected: str | None) -> None:
    assert without_rows(text := text.format(_MORE)) == (expected or text)


@pytest.mark.parametrize("more", ["", _MORE])
@pytest.mark.parametrize(
    ("rest", "expected"),
    [
        ("(DEFAULT, '1/2/26'){};", True),
        ("(-1.5, $1){}", True),
        ("(1, 'a'::text){}", False),
        ("(1, lower('a')){}", False),
        ("(1, 'a'){} ON CONFLICT DO UPDATE SET b = a", False),
    ],
)
def test_an_insert_of_constants_is_recognized_at_any_length(more: str, rest: str, expected: bool) -> None:
    text = f"INSERT OR REPLACE INTO t VALUES {rest.format(more)}"
    assert inserts_constants(text) == expected
    assert before_constants(text) == ("INSERT OR REPLACE INTO t VALUES " if more and expected else text)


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


@pytest.mark.parametrize("more", ["", _MORE])
def test_a_list_after_a_query_is_not_the_whole_source(more: str) -> None:
    assert not inserts_constants(f"INSERT INTO t SELECT a, b FROM u UNION ALL VALUES (1, 'a'){more}")
