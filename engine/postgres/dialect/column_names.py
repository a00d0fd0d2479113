"""Unaliased result columns are named as in PostgreSQL: after a function, or the operand of a cast.

DuckDB uses the expression's text, which after rewriting is not even what the client wrote.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ...parser.brackets import closing
from ...parser.lexer import Kind, Lexeme, significant
from ...types import fold, quote_identifier
from .operands import is_column

LISTS = ("SELECT", "RETURNING")
"""These keywords start a list of result columns."""
_LIST_TERMINATORS = frozenset(
    {
        "FROM",
        "WHERE",
        "GROUP",
        "HAVING",
        "WINDOW",
        "ORDER",
        "LIMIT",
        "OFFSET",
        "FETCH",
        "UNION",
        "INTERSECT",
        "EXCEPT",
    }
    | {"INTO", "FOR", "RETURNING"}
)
_VALUES = frozenset({"CURRENT_USER", "SESSION_USER", "CURRENT_ROLE", "CURRENT_CATALOG", "CURRENT_SCHEMA"})
_TYPE_CONTINUATIONS = {"PRECISION": 1, "VARYING": 1, "WITH": 3, "WITHOUT": 3}
"""This maps a word that continues a type name to the number of words in that continuation."""
_NO_FUNCTIONS = frozenset(
    {"CASE", "EXISTS", "CAST", "TRY_CAST", "ROW", "ARRAY", "NOT", "IN", "ANY", "ALL", "DISTINCT"}
)
_CONSTANTS = frozenset({"NULL", "TRUE", "FALSE"})
_TYPE_NAMES = {
    "smallint": "int2",
    "int": "int4",
    "integer": "int4",
    "bigint": "int8",
    "real": "float4",
    "float": "float8",
    "double precision": "float8",
    "decimal": "numeric",
    "boolean": "bool",
    "char": "bpchar",
    "character": "bpchar",
    "character varying": "varchar",
    "time with time zone": "timetz",
    "timestamp with time zone": "timestamptz",
}
_OPENING, _CLOSING = frozenset("(["), frozenset(")]")


def column_names(sql: str, names: Sequence[str]) -> Sequence[str]:
    """Return PostgreSQL's names for the columns of a query, given DuckDB's `names`."""
    if not any("(" in name for name in names):
        return names
    lexemes = significant(sql)
    depth = 0
    for index, lexeme in enumerate(lexemes):
        depth += (lexeme.text == "(") - (lexeme.text == ")")
        if lexeme.upper == "SELECT" and depth in (0, index):  # Leading parentheses do not count.
            items = list(select_items(lexemes, index + 1))
            if len(items) != len(names):  # The select list contains a star.
                return names
            return [
                (_name(lexemes, *item) if "(" in name else "") or name
                for item, name in zip(items, names, strict=True)
            ]
    return names


def implicit_aliases(lexemes: list[Lexeme]) -> Iterator[tuple[int, str]]:
    """Yield (offset, " AS name") to give each unaliased call or cast in a select list its PostgreSQL column name."""
    for index, lexeme in enumerate(lexemes):
        if lexeme.upper in LISTS:
            for first, last in select_items(lexemes, index + 1):
                name = _name(lexemes, first, last)
                if name:
                    yield lexemes[last - 1].end, f" AS {quote_identifier(name)}"


def aliases(lexemes: list[Lexeme]) -> Iterator[Lexeme]:
    """Yield the column aliases that PostgreSQL would fold to lower case."""
    for index, lexeme in enumerate(lexemes):
        if lexeme.upper in LISTS:
            for first, last in select_items(lexemes, index + 1):
                alias = lexemes[last - 1]
                is_alias = last - first > 2 and lexemes[last - 2].upper == "AS"
                if is_alias and alias.kind is Kind.WORD and not alias.text.islower():
                    yield alias


def select_items(lexemes: list[Lexeme], start: int) -> Iterator[tuple[int, int]]:
    """Yield the lexeme span of each item in a select list."""
    while start < len(lexemes) and lexemes[start].upper in ("DISTINCT", "ALL"):
        start += 1
    depth = 0
    for index in range(start, len(lexemes)):
        text = lexemes[index].text
        if text in _OPENING:
            depth += 1
        elif text in _CLOSING:
            depth -= 1
        ends = depth < 0 or (depth == 0 and (text == ";" or lexemes[index].upper in _LIST_TERMINATORS))
        if ends or (depth == 0 and text == ","):
            yield start, index
            start = index + 1
        if ends:
            return
    yield start, len(lexemes)


def _name(lexemes: list[Lexeme], first: int, last: int) -> str:
    """Return PostgreSQL's column name for a select-list item such as a call or cast, or "" to keep DuckDB's."""
    if last - first == 1:
        return fold(lexemes[first].text) if lexemes[first].upper in _VALUES else ""
    if is_column(lexemes, first, last):
        return "xmin" if lexemes[last - 1].upper == "XMIN" else ""
    return "".join(_names(lexemes, first, last))


def _names(lexemes: list[Lexeme], first: int, last: int) -> tuple[str, str]:
    """Return the two candidates for an expression's result column name, at most one of which is not empty.

    They are (name, "") for a column or call, ("", type) for a cast of anything else, and otherwise ("", "").
    """
    if first >= last:
        return "", ""
    name, kind, end = _primary(lexemes, first, last)
    while end + 1 < last and lexemes[end].text == "::":
        kind, end = _type(lexemes, end + 1, last)
    return (name, "" if name else kind) if end == last else ("", "")


def _primary(lexemes: list[Lexeme], first: int, last: int) -> tuple[str, str, int]:
    """Return the name and the cast type of the operand at `first`, and the index after it."""
    word, opening = lexemes[first].upper, first + (lexemes[first].text != "(")
    if lexemes[first].kind in (Kind.STRING, Kind.NUMBER, Kind.PARAMETER) or word in _CONSTANTS:
        return "", "", first + 1
    if opening == first or (word == "CAST" and opening < last and lexemes[opening].text == "("):
        end = closing(lexemes, opening)
        if end >= last:
            return "", "", last + 1
        if not word:  # An operator that has been translated is in parentheses too, and has no name.
            is_named = is_column(lexemes, first + 1, end) or (
                end + 1 < last and lexemes[end + 1].text == "::"
            )
            return _names(lexemes, first + 1, end)[0] if is_named else "", "", end + 1
        at = max((at for at in range(opening, end) if lexemes[at].upper == "AS"), default=end)
        return (
            _names(lexemes, opening + 1, at)[0],
            _type(lexemes, at + 1, end)[0] if at < end else "",
            end + 1,
        )
    end = first
    while end + 2 < last and lexemes[end + 1].text == ".":
        end += 2
    known, end = lexemes[end], end + 1
    if known.kind not in (Kind.WORD, Kind.QUOTED):
        return "", "", last + 1
    if end < last and lexemes[end].text == "(" and known.upper not in _NO_FUNCTIONS:
        end = end_of_call(lexemes, end, last)
    return known.identifier if known.kind is Kind.QUOTED else fold(known.text), "", end


def _type(lexemes: list[Lexeme], start: int, last: int) -> tuple[str, int]:
    """Return the name that PostgreSQL's catalog has for the type at `start`, and the index after the type."""
    start += 2 if start + 2 < last and lexemes[start + 1].text == "." else 0
    end = _end_of_type(lexemes, start + 1, last)
    words = " ".join(
        fold(lexeme.identifier) for lexeme in lexemes[start:end] if lexeme.kind in (Kind.WORD, Kind.QUOTED)
    )
    if end + 1 < last and lexemes[end].text == "[" and lexemes[end + 1].text == "]":
        end += 2
    return _TYPE_NAMES.get(words, words.partition(" ")[0]), end


def _end_of_type(lexemes: list[Lexeme], end: int, last: int) -> int:
    """Return the index after a type whose first word ends at `end`, such as `time with time zone`."""
    while end < last:
        if lexemes[end].text == "(":
            end = closing(lexemes, end) + 1
        elif lexemes[end].upper in _TYPE_CONTINUATIONS:
            end += _TYPE_CONTINUATIONS[lexemes[end].upper]
        else:
            break
    return end


def end_of_call(lexemes: list[Lexeme], opening: int, last: int) -> int:
    """Return the index after a call, including its FILTER and OVER clauses."""
    end = closing(lexemes, opening) + 1
    while end + 1 < last and lexemes[end].upper in ("FILTER", "OVER") and lexemes[end + 1].text == "(":
        end = closing(lexemes, end + 1) + 1
    return end
