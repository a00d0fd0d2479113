"""PIVOT without a value list is rewritten, because DuckDB runs it as several statements and cannot export it.

`with_values` produces one equivalent statement that lists the values DuckDB would have looked up.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import accumulate
from math import prod

from ..types import quote_string
from .lexer import Lexeme, matching_parenthesis, significant

_PIVOTS = ("PIVOT", "PIVOT_WIDER")
_ENDS = frozenset({"USING", "GROUP", "ORDER", "LIMIT", "OFFSET", "UNION", "INTERSECT", "EXCEPT"})
_QUERIES = frozenset({"SELECT", "FROM", "WITH", "VALUES"})
_BEFORE_QUERY = frozenset({"(", ")", "UNION", "INTERSECT", "EXCEPT", "ALL"})
_NESTING = {"[": 1, "{": 1, "CASE": 1, "]": -1, "}": -1, "END": -1}
_NO_VALUE = "no value to pivot on"


def with_values(sql: str, run_query: Callable[[str], Sequence[str]]) -> str:
    """Return SQL in which every PIVOT lists its values in `IN (…)`, looking up missing lists with queries.

    `run_query` runs a query that returns one text column.
    """
    if "PIVOT" not in sql.upper():
        return sql
    lexemes = significant(sql)
    for at, lexeme in enumerate(lexemes):
        if lexeme.upper in _PIVOTS and (listed := _add_value_list(sql, lexemes, at, run_query)) is not None:
            return with_values(listed, run_query)
    return sql


def max_pivot_columns(sql: str) -> int:
    """Return an upper bound on the value combinations that a query's PIVOTs list, or 1 without any."""
    lexemes = significant(sql) if "PIVOT" in sql.upper() else []
    if not any(lexeme.upper in _PIVOTS for lexeme in lexemes):
        return 1
    lists = (
        at + 2
        for at, lexeme in enumerate(lexemes[:-1])
        if lexeme.upper == "IN" and lexemes[at + 1].text == "("
    )
    return prod(1 + sum(lexemes[at].text == "," for at in _level(lexemes, start)) for start in lists)


def _level(lexemes: list[Lexeme], start: int) -> Iterator[int]:
    """Yield the indexes from `start` to the enclosing parenthesis, skipping the contents of nested ones."""
    at: int | None = start
    while at is not None and at < len(lexemes) and lexemes[at].text not in (")", ";"):
        yield at
        at = matching_parenthesis(lexemes, at) if lexemes[at].text == "(" else at
        at = None if at is None else at + 1


def _outermost(lexemes: list[Lexeme], level: list[int]) -> list[int]:
    """Return the indexes in `level` that are outside any list, struct or CASE."""
    depths = accumulate(_NESTING.get(lexemes[at].text.upper(), 0) for at in level)
    return [at for at, depth in zip(level, depths, strict=True) if not depth]


def _add_value_list(
    sql: str, lexemes: list[Lexeme], pivot: int, run_query: Callable[[str], Sequence[str]]
) -> str | None:
    """Query the values of a PIVOT's first ON column that lists none, and return the SQL with that `IN (…)` list added.

    Return None if every column has a list.
    """

    def text(start: int, end: int) -> str:
        return sql[lexemes[start].start : lexemes[end - 1].end]

    level = list(_level(lexemes, pivot))
    if (pivot and lexemes[pivot - 1].text.upper() not in _BEFORE_QUERY) or not any(
        lexemes[at].upper == "ON" for at in level
    ):
        return None  # This is standard SQL's PIVOT, which always lists its values.
    last_index = (
        matching_parenthesis(lexemes, level[-1]) if lexemes[level[-1]].text == "(" else None
    ) or level[-1]
    on = max(at for at in level if lexemes[at].upper == "ON")
    if (
        any(lexemes[at].upper == "FOR" for at in _level(lexemes, pivot + 2))
        and lexemes[pivot + 1].text == "("
    ):
        return None
    stop = next((at for at in level if at > on and lexemes[at].upper in _ENDS), last_index + 1)
    level = _outermost(lexemes, [at for at in level if on < at < stop])
    commas = [at for at in level if lexemes[at].text == ","]
    for start, end in zip((at + 1 for at in (on, *commas)), (*commas, stop), strict=True):
        word = next((at for at in level if start < at < end and lexemes[at].upper == "IN"), end)
        if start >= end or (word < end and (word + 2 >= end or lexemes[word + 2].upper not in _QUERIES)):
            continue
        column = text(start, word)
        query = (
            f"SELECT CAST(#1 AS VARCHAR) FROM {text(word + 1, end)} WHERE #1 IS NOT NULL"
            if word < end
            else f"SELECT DISTINCT CAST({column} AS VARCHAR) FROM {text(pivot + 1, on)}"
            f" WHERE ({column}) IS NOT NULL ORDER BY 1"
        )
        values = ", ".join(map(quote_string, run_query(_with_ctes(sql, lexemes, pivot, query))))
        listed = f"({column}) IN ({values or f'NULL AS {quote_string(_NO_VALUE)}'})"
        whole = (
            sql[lexemes[pivot].start : lexemes[start].start]
            + listed
            + sql[lexemes[end - 1].end : lexemes[last_index].end]
        )
        if not values:  # A list cannot be empty.
            whole = f"SELECT COLUMNS(lambda name: NOT contains(name, '{_NO_VALUE}')) FROM ({whole})"
        return sql[: lexemes[pivot].start] + whole + sql[lexemes[last_index].end :]
    return None


def _with_ctes(sql: str, lexemes: list[Lexeme], place: int, query: str) -> str:
    """Wrap a query in the CTEs that are in scope at lexeme index `place`."""
    for start in reversed([at for at in range(place) if lexemes[at].upper == "WITH"]):
        level = list(_level(lexemes, start))
        ends = [(at, matching_parenthesis(lexemes, at) or at) for at in level if lexemes[at].text == "("]
        if place > max([level[-1], *(end for _, end in ends)]):
            continue
        last = None
        for at, end in ends:
            if lexemes[at - 1].upper in ("AS", "MATERIALIZED") and end < place:
                last = end
                if lexemes[end + 1].text != ",":
                    break
        if last is not None:
            query = f"{sql[lexemes[start].start : lexemes[last].end]} FROM ({query})"
    return query
