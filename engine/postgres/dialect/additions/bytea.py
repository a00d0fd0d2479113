r"""PostgreSQL's `bytea` literals and casts are translated into DuckDB's escape syntax.

    '\x4142'::bytea, bytea '\101\000'           'AB'::bytea, bytea 'A\x00'
    note::bytea, where `note` is a string       an expression that decodes it at run time

Drivers that interpolate parameters send bytes this way. Casts to BLOB keep DuckDB's escapes. Invalid input causes an
error (22P02), never different bytes.

`literals.py` handles strings without a cast, and `duckraft.proxy.postgres.values` handles parameters.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ....errors import DataError
from ....parser.edits import Edit, text_at
from ....parser.lexer import Kind, Lexeme, matching_parenthesis
from ....types import quote_string
from ...values.arrays import list_literal
from ...values.inputs import normalized
from ...values.options import DEFAULT_OPTIONS
from .arrays import items_of
from .missing_types import is_cast, opening_of, operand_start

_BEFORE = "list_transform(["
_AFTER = (
    "], lambda the_value: CASE WHEN typeof(the_value) <> 'VARCHAR' THEN CAST(the_value AS BLOB)"
    " WHEN regexp_full_match(CAST(the_value AS VARCHAR), '\\\\x(\\s|[0-9a-fA-F]{2})*')"
    " THEN unhex(regexp_replace(CAST(the_value AS VARCHAR)[3:], '\\s', '', 'g'))"
    " ELSE unhex(array_to_string(list_transform("
    "regexp_extract_all(CAST(the_value AS VARCHAR), '\\\\\\\\|\\\\[0-3][0-7]{2}|(?s:.)'), lambda the_part:"
    " CASE WHEN the_part = '\\\\' THEN '5C'"
    " WHEN the_part = '\\' THEN error('invalid input syntax for type bytea')"
    " WHEN len(the_part) = 4 THEN printf('%02X', CAST(the_part[2] AS INTEGER) * 64"
    " + CAST(the_part[3] AS INTEGER) * 8 + CAST(the_part[4] AS INTEGER))"
    " ELSE hex(the_part) END), '')) END)[1]"
)
"""`_BEFORE` and this suffix wrap a value, so that a string is decoded as PostgreSQL's `bytea` input."""


def _literal(lexeme: Lexeme, *, is_array: bool) -> Edit | None:
    """Return the edit that converts a literal of `bytea` or `bytea[]` to DuckDB's syntax.

    Return None if the lexeme has no string value. Raises DataError.
    """
    items = items_of(lexeme) if is_array else None
    if items is not None:
        found = [None if item is None else _to_blob_text(item, lexeme) for item in items]
        return Edit(lexeme.start, lexeme.end, list_literal(found))
    text = lexeme.string
    return None if text is None else Edit(lexeme.start, lexeme.end, quote_string(_to_blob_text(text, lexeme)))


def _to_blob_text(text: str, lexeme: Lexeme) -> str:
    """Convert PostgreSQL's text for a `bytea` value to DuckDB's."""
    try:
        return str(normalized(text, "BLOB", DEFAULT_OPTIONS))
    except DataError as error:
        error.position = lexeme.start + 1
        raise


def casts(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that make `bytea` casts, literals and defaults decode as in PostgreSQL. Raises DataError."""
    for index, lexeme in enumerate(lexemes):
        if lexeme.upper != "BYTEA":
            continue
        before = index - 3 if text_at(lexemes, index - 1) == "." else index - 1  # pg_catalog.bytea
        is_operator = text_at(lexemes, before) == "::"
        if is_operator or (text_at(lexemes, before).upper() == "AS" and is_cast(lexemes, before)):
            yield from _cast(lexemes, before, index, is_operator=is_operator)
        elif index + 1 < len(lexemes) and lexemes[index + 1].kind is Kind.STRING:
            yield from _literals(lexemes[index + 1 : index + 2], is_array=False)
        else:
            yield from _literals(_default(lexemes, index + 1), is_array=_is_array(lexemes, index))


def _is_array(lexemes: list[Lexeme], kind: int) -> bool:
    """Return whether the type whose name is at index `kind` is an array."""
    return text_at(lexemes, kind + 1).upper() in ("[", "ARRAY")


def _default(lexemes: list[Lexeme], index: int) -> list[Lexeme]:
    """Return the DEFAULT value, if any, of the column whose type ends before `index`."""
    depth = 0
    for place in range(index, len(lexemes) - 1):
        text = lexemes[place].text
        depth += (text == "(") - (text == ")")
        if depth < 0 or (depth == 0 and text in (",", ";")):
            break
        if lexemes[place].upper == "DEFAULT" and text_at(lexemes, place + 2) != "::":
            return lexemes[place + 1 : place + 2]
    return []


def _literals(lexemes: Iterable[Lexeme], *, is_array: bool) -> Iterator[Edit]:
    """Yield an edit for each string among the lexemes that converts its `bytea` escapes to DuckDB's."""
    for lexeme in lexemes:
        edit = _literal(lexeme, is_array=is_array) if lexeme.kind is Kind.STRING else None
        if edit is not None:
            yield edit


def _cast(lexemes: list[Lexeme], at: int, kind: int, *, is_operator: bool) -> Iterator[Edit]:
    """Yield the edits for one cast to `bytea`: a literal is converted now, and an expression decoded at run time.

    The cast's `::` or AS is at `at`, and its type at `kind`.
    """
    first = operand_start(lexemes, at) if is_operator else opening_of(lexemes, at) + 1
    inner, end = first, at
    while text_at(lexemes, inner) == "(" and matching_parenthesis(lexemes, inner) == end - 1:
        inner, end = inner + 1, end - 1
    operand = lexemes[inner:end]
    if len(operand) == 1 and operand[0].kind is Kind.STRING:
        yield from _literals(operand, is_array=_is_array(lexemes, kind))
    elif _is_array(lexemes, kind):
        has_elements = text_at(lexemes, inner).upper() in ("[", "ARRAY")
        yield from _literals(operand, is_array=not has_elements)
    elif (
        len(operand) != 1 or operand[0].kind is not Kind.PARAMETER
    ):  # A parameter's value already has this type.
        opening = lexemes[first] if is_operator else lexemes[first - 2]
        closing = lexemes[kind] if is_operator else lexemes[kind + 1]
        yield Edit(opening.start, opening.start if is_operator else lexemes[first - 1].end, _BEFORE)
        yield Edit(lexemes[at].start, closing.end, _AFTER)
