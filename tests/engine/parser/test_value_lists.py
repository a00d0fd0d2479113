"""A long list is split into the cells that a lexer would find, or else not at all."""

from __future__ import annotations

import weakref

import pytest

from duckraft.engine.parser.value_lists import find_value_list

ROWS = 200


def listed(row):
    return ", ".join([row] * ROWS)


def test_cells_and_strings_are_split_by_column():
    row = "(-1.5e3, 'a'', (b', NULL, $2::decimal(9,2), now())"
    sql = f"INSERT INTO t VALUES {listed(row)} RETURNING 'x'"
    found = find_value_list(sql)
    assert [column[-1] for column in found.cells] == [
        "-1.5e3",
        "'",
        "NULL",
        "$2::decimal<9;2>",
        "current_timestamp",
    ]
    assert found.strings_by_column() == [None, ["a', (b"] * ROWS, None, None, None]
    assert sql[found.start : found.end].strip() == listed(row)
    assert sql[found.sample_start : found.sample_end].strip() == f", {row}"


def test_calls_of_cast_and_parentheses_become_plain_cells():
    row = "(('1'::int4), (NULL), CAST('a' AS timestamp with time zone), cast(-1.5 as numeric(9, 2)), ('b'))"
    sql = f"INSERT INTO t VALUES {listed(row)} RETURNING CAST(1 AS int), (2)"
    found = find_value_list(sql)
    assert [column[-1] for column in found.cells] == [
        "'::int4",
        "NULL",
        "'::timestamp with time zone",
        "-1.5::numeric<9; 2>",
        "'",
    ]
    assert sql[found.start : found.end].strip() == listed(row)


@pytest.mark.parametrize("row", ["(f(1), 2)", "((1, 2), 3)", "((1)::int, 2)", "(try_cast(1 AS int), 2)"])
def test_other_parentheses_are_left_to_the_lexer(row):
    assert find_value_list(f"INSERT INTO t VALUES {listed(row)}") is None


def test_a_list_that_is_too_long_to_cache_is_kept_only_while_it_is_in_use():
    sql = "INSERT INTO t VALUES " + ", ".join(["(1, 'a')"] * 40_000)
    listed = find_value_list(sql)
    assert find_value_list(sql) is listed
    kept = weakref.ref(listed)
    del listed
    assert kept() is None


def test_a_column_may_mix_strings_and_other_cells():
    found = find_value_list(f"""INSERT INTO t VALUES {listed("('a', 1), (NULL, 'b')")}""")
    assert found.strings_by_column() == [["a", None] * ROWS, [None, "b"] * ROWS]


def test_a_list_of_single_keys_has_one_column():
    found = find_value_list(f"DELETE FROM t WHERE k IN ({listed('123456')}) AND v > 0")
    assert (found.keyword, found.cells) == ("IN", [["123456"] * ROWS])


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT * FROM (VALUES {})",
        "INSERT INTO t VALUES {}, (1)",
        "INSERT INTO t VALUES {}, (1, 2 + 3)",
        "INSERT INTO t VALUES {}, (1, E'a\\'')",
        "INSERT INTO t VALUES {}, (1, 'open)",
        "INSERT INTO t VALUES {} UNION VALUES (1, 2)",
        "INSERT INTO t /* VALUES {}; */ DEFAULT VALUES",
        "INSERT INTO t SELECT $$ VALUES {}; $$",
    ],
)
def test_anything_else_is_left_to_the_lexer(sql):
    assert find_value_list(sql.format(listed("(1000, 2000)"))) is None
