"""Nesting is rejected up front only if DuckDB's parser would take too long on it."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.parser.nesting_limits import MAX_CTE_DEPTH, MAX_PARENTHESES, MAX_SIGNS, check
from duckraft.engine.session import Session


@pytest.fixture(scope="module")
def session() -> Iterator[Session]:
    """Provide a session on an empty database."""
    with Database.open(None) as database, database.session() as session:
        yield session


def _refusal(text: str) -> Error | None:
    """Return the error for a statement that is nested too deeply."""
    try:
        check(text, lambda _: None)
    except Error as error:
        return error
    return None


_DEEPEST = [
    ("SELECT ", "(", MAX_PARENTHESES),
    ("SELECT ", "(/* \n */", MAX_PARENTHESES),
    ("SELECT ", "(1, ", MAX_PARENTHESES),
    ("SELECT ", "- ", MAX_SIGNS),
    ("SELECT ", "+ - ", MAX_SIGNS // 2),
    ("", "WITH a AS (SELECT (", MAX_CTE_DEPTH),
    ("", "with recursive a as NOT MATERIALIZED ( ((", MAX_CTE_DEPTH),
    ("", "WITH a AS (SELECT (1)), b AS (", MAX_CTE_DEPTH),
]


@pytest.mark.parametrize(("before", "repeated", "most"), _DEEPEST)
def test_each_limit_is_exact(before: str, repeated: str, most: int) -> None:
    longest = before + repeated * most
    assert _refusal(longest) is None
    refusal = _refusal(longest + repeated)
    assert refusal is not None
    assert refusal.sqlstate == "54001"
    assert refusal.position is not None
    assert refusal.position > len(longest)


@pytest.mark.parametrize(
    "text",
    [
        f"SELECT {'(1), ' * 1000} 1",
        f"SELECT '{'(' * 1000}', \"{'-' * 1000}\" /* {'(' * 1000} */ -- {'-' * 1000}",
        f"SELECT {'1 - ' * 400} 1",
        f"SELECT {'1 + -' * 200} 1",
        f"SELECT {', '.join(f'WITH{number}' for number in range(100))}",
        f"SELECT * FROM {'(WITH a AS (SELECT 1) SELECT * FROM ' * 20} a {')' * 20}",
        f"WITH a0 AS (SELECT 1){', a AS (WITH b AS (SELECT 1) SELECT 1)' * 100} SELECT 1",
        f"SELECT 1 {')' * 1000}",
    ],
)
def test_flat_constructs_do_not_count_as_nesting(text: str) -> None:
    assert _refusal(text) is None


@pytest.mark.parametrize(
    ("text", "tables"),
    [
        ("WITH a AS (SELECT 1) SELECT 1", []),
        ("WITH a AS (SELECT (1)), b AS (SELECT 2) SELECT (WITH c AS (SELECT 3) SELECT 4)", []),
        ("WITH a AS (WITH b AS (SELECT 1) SELECT 2) SELECT 3", ["WITH b AS (SELECT 1) SELECT 2"]),
        (
            "WITH a AS (WITH b AS MATERIALIZED (INSERT INTO c WITH d",
            ["INSERT INTO c WITH d", "WITH b AS MATERIALIZED (INSERT INTO c WITH d"],
        ),
        ("WITH a AS ((WITH b AS (SELECT 1) SELECT 2)", ["(WITH b AS (SELECT 1) SELECT 2)"]),
        ("WITH a AS (SELECT 1) SELECT 2 WINDOW w AS (ORDER BY (WITH b AS (SELECT 3) SELECT 4))", []),
        ("CREATE MACRO m() AS ((WITH a AS (SELECT 1) FROM a) + (WITH b AS (SELECT 2) FROM b))", []),
    ],
)
def test_nested_ctes_are_parsed_separately_innermost_first(text: str, tables: list[str]) -> None:
    parsed: list[str] = []
    check(text, parsed.append)
    assert parsed == tables


@pytest.mark.parametrize(
    "sql",
    [f"SELECT {'(' * 501}", f"SELECT {'- ' * 101}", f"SELECT {'(' * 501}1{')' * 501}", "WITH a AS (" * 60],
)
def test_a_session_rejects_excessive_nesting(session: Session, sql: str) -> None:
    for ask in (session.execute, session.describe):
        with pytest.raises(Error) as caught:
            ask(sql)
        assert caught.value.sqlstate == "54001"


@pytest.mark.parametrize("within", ["", "SELECT 1), b AS (", "((", "INSERT INTO b "])
def test_a_syntax_error_in_many_ctes_is_found_quickly(session: Session, within: str) -> None:
    sql = f"WITH a AS ({within}" * 20 + "SELEC 1"
    for ask in (session.execute, session.describe):
        with pytest.raises(Error) as caught:
            ask(sql)
        assert caught.value.sqlstate == "42601"
        assert caught.value.position is not None
        assert caught.value.position > len(sql) - 20


def test_a_statement_may_nest_as_deep_as_the_limits(session: Session) -> None:
    deep = "(SELECT " * 20 + "1" + ")" * 20
    tables = "WITH a AS (" * 40 + "SELECT 7 AS x" + ") FROM a" * 40
    assert session.execute(f"SELECT {deep}, {'- ' * MAX_SIGNS}3").fetchall() == [(1, 3)]
    assert session.execute(tables).fetchall() == [(7,)]
