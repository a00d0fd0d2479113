"""Operators and clauses are translated if they look the same in both dialects but behave differently."""

from __future__ import annotations

from collections.abc import Iterator

from ....parser.brackets import closing
from ....parser.classify import StatementKind
from ....parser.edits import Edit, text_at
from ....parser.lexer import Kind
from ....types import fold
from ..additions.forms import is_in_from
from ..operands import end_of_type, is_column
from .statement import Statement


def divide(statement: Statement, index: int) -> Iterator[Edit]:
    """Yield the edit that turns `/` into DuckDB's `//`, so that integers give an integer and a zero divisor fails."""
    place = statement.lexemes[index].start
    yield Edit(place, place + 1, "//")


def descending(statement: Statement, index: int) -> Iterator[Edit]:
    """Yield the edit that appends NULLS FIRST to a DESC without a NULLS clause, which is PostgreSQL's default."""
    lexemes = statement.lexemes
    is_name = lexemes[index - 1].upper == "AS" or text_at(lexemes, index - 1) == "."
    if (
        not is_name
        and text_at(lexemes, index + 1).upper() != "NULLS"
        and statement.kind is not StatementKind.CREATE_INDEX
    ):
        yield Edit(lexemes[index].end, lexemes[index].end, " NULLS FIRST")


def limit(statement: Statement, index: int) -> Iterator[Edit]:
    """Remove the redundant cast from `LIMIT 1::int`, so that the query can lock rows."""
    lexemes = statement.lexemes
    is_number = index + 2 < len(lexemes) and lexemes[index + 1].kind in (Kind.NUMBER, Kind.PARAMETER)
    if is_number and lexemes[index + 2].text == "::":
        end = end_of_type(lexemes, index + 3)
        yield Edit(lexemes[index + 2].start, lexemes[end - 1].end, "")


def series(statement: Statement, index: int) -> Iterator[Edit]:
    """Make `generate_series` outside FROM return one row per value instead of a list."""
    lexemes = statement.lexemes
    is_unnested = fold(text_at(lexemes, index - 2)) == "unnest"
    if text_at(lexemes, index + 1) == "(" and not is_unnested and not is_in_from(lexemes, index):
        end = lexemes[closing(lexemes, index + 1)].end
        yield Edit(lexemes[index].start, lexemes[index].start, "unnest(")
        yield Edit(end, end, ")", closes=True)


def quantified(statement: Statement, index: int) -> Iterator[Edit]:
    """Translate ANY and ALL over an array. A NULL array must give NULL, where DuckDB gives false or true.

    `= ANY (ARRAY[a, b])` and `<> ALL (ARRAY[a, b])` become IN lists, which are allowed in a CHECK and can prune shards.
    """
    lexemes = statement.lexemes
    if text_at(lexemes, index + 1) != "(" or lexemes[index - 1].kind is not Kind.SYMBOL:
        return
    end = closing(lexemes, index + 1)
    if is_column(lexemes, index + 2, end):
        yield Edit(lexemes[index + 2].start, lexemes[index + 2].start, "coalesce(")
        yield Edit(lexemes[end - 1].end, lexemes[end - 1].end, ", [NULL])", closes=True)
    else:
        yield from _as_list(statement, index, end)


def _as_list(statement: Statement, index: int, end: int) -> Iterator[Edit]:
    """Yield the edits that turn `= ANY (ARRAY[…])` into IN (…), and `<> ALL (ARRAY[…])` into NOT IN (…)."""
    lexemes = statement.lexemes
    operator = {("=", "ANY"): " IN (", ("<>", "ALL"): " NOT IN ("}.get(
        (text_at(lexemes, index - 1), lexemes[index].upper)
    )
    begin = index + 2
    while text_at(lexemes, begin) == "(":
        begin += 1
    if operator is None or not statement.is_followed_by(begin - 1, "ARRAY", "["):
        return
    last = closing(lexemes, begin + 1)
    is_whole = all(
        lexeme.kind in (Kind.WORD, Kind.QUOTED) or lexeme.text in (")", "::", "[", "]")
        for lexeme in lexemes[last:end]
    )
    if is_whole and last > begin + 2 and end < len(lexemes):
        yield Edit(lexemes[index - 1].start, lexemes[begin + 1].end, operator)
        yield Edit(lexemes[last].start, lexemes[end].end, ")")
