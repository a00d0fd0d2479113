"""PostgreSQL's array syntax works, even in statements on user tables."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.lexer import significant
from duckraft.engine.postgres.dialect.additions import translated
from duckraft.engine.postgres.dialect.additions.arrays import as_list
from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")


@pytest.mark.parametrize(
    ("literal", "expected"),
    [
        ("'{}'", "[]"),
        ("'{1, 2}'", "['1', '2']"),
        (r"""'{a,"b, {c}","x\"y",NULL,"NULL",it''s}'""", """['a', 'b, {c}', 'x"y', NULL, 'NULL', 'it''s']"""),
        (r"""E'{"{\\"k\\": 0}"}'""", """['{"k": 0}']"""),
        ("'{{1},{2}}'", None),
        ("""'{"a": 1}'""", None),
        ("'a'", None),
    ],
)
def test_a_literal_is_a_list(literal: str, expected: str | None) -> None:
    assert as_list(significant(literal)[0]) == expected


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("SELECT '{1,2}'::int[], ('{a}')::character varying(9)[]", [([1, 2], ["a"])]),
        ("SELECT 'b' = ANY('{a,b}'), 1 = ANY ('{2}'::pg_catalog.int4[])", [(True, False)]),
        (
            "SELECT 2 = ANY('{1,2}'), date '2026-01-02' <> ALL ('{2026-01-02}'), 1 = ANY('{}')",
            [(True, False, False)],
        ),
        ("SELECT * FROM unnest(ARRAY[1, 2], '{a,b}'::text[]) AS t(n, word)", [(1, "a"), (2, "b")]),
    ],
)
def test_lists_are_read_and_unnested(ask: Asking, sql: str, expected: list[tuple[object, ...]]) -> None:
    assert ask(sql) == expected


def test_defaults_of_arrays_are_lists(empty: Asking) -> None:
    empty(
        "CREATE TABLE posts (id INTEGER PRIMARY KEY, tags varchar(9)[] NOT NULL DEFAULT '{}',"
        """ marks int[] CHECK (len(marks) > 1) DEFAULT '{1,2}', "data" jsonb DEFAULT '{}', note text DEFAULT '{}')"""
    )
    empty("ALTER TABLE posts ADD COLUMN more text[] DEFAULT '{a}'")
    empty("INSERT INTO posts (id) VALUES (1)")
    assert empty("SELECT * FROM posts") == [(1, [], [1, 2], "{}", "{}", ["a"])]


@pytest.mark.parametrize(
    "sql",
    ["SELECT '{1,2}'", "SELECT '{\"a\": [1]}'::JSON", "SELECT unnest([1, 2]), 'a'", "SELECT '{1}' = tags"],
)
def test_other_strings_keep_their_meaning(ask: Asking, sql: str) -> None:
    assert translated(ask.session.context, sql) is sql
