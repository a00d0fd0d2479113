"""A body is the query or expression that CREATE VIEW or CREATE MACRO stores."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise

from ..lazy import dataclass
from ..types import fold, quote_identifier, quote_string
from .brackets import find_word
from .lexer import Kind, Lexeme, matching_parenthesis, significant
from .reader import Reader
from .references import Reference, ReferenceKind, references


@dataclass(frozen=True, slots=True)
class Body:
    """A `Body` is the text span of a stored query or, if `is_query` is false, an expression."""

    start: int
    end: int
    is_query: bool


def definition_kind(text: str, object_kind: str) -> str:
    """Return `MACRO` or `MACRO TABLE` for a CREATE MACRO or FUNCTION, and any other `object_kind` unchanged.

    Table macros are a separate kind in the catalog, as in DuckDB.
    """
    if object_kind not in ("MACRO", "FUNCTION"):
        return object_kind
    words = [lexeme.upper for lexeme in significant(text)]
    return "MACRO TABLE" if ("AS", "TABLE") in pairwise(words) else "MACRO"


def bodies(kind: str, text: str) -> list[Body]:
    """Return the text spans of the queries or expressions that a CREATE VIEW or CREATE MACRO stores.

    Only the kinds `VIEW`, `MACRO` and `MACRO TABLE` have any.
    """
    if kind.startswith("MACRO"):
        return macro_bodies(text)
    view = view_body(text) if kind == "VIEW" else None
    return [] if view is None else [view]


def view_body(text: str) -> Body | None:
    """Locate the query of a CREATE VIEW, which follows its first top-level AS."""
    lexemes = significant(text)
    index = find_word(lexemes, "AS")
    return None if index is None else _body(lexemes, index + 1, len(lexemes), is_query=True)


def enum_query(text: str) -> Body | None:
    """Return the text span of the query in a CREATE TYPE … AS ENUM (SELECT …), or None if there is no query."""
    lexemes = significant(text)
    for at, (word, opening) in enumerate(pairwise(lexemes), start=1):
        if word.identifier.upper() == "ENUM" and opening.text == "(":
            end = matching_parenthesis(lexemes, at)
            is_listed = end is None or lexemes[at + 1].kind is Kind.STRING
            return None if is_listed else _body(lexemes, at + 1, end or 0, is_query=True)
    return None


def view_query(text: str) -> str:
    """Return the query of a CREATE VIEW with the view's column names applied."""
    reader, body = Reader(text), view_body(text)
    if body is None:
        return text
    query, head = text[body.start : body.end], range(reader.find(0, "AS", "WITH") or 0)
    names = reader.piece(next((at for at in head if reader.symbol(at) == "("), head.stop), head.stop)
    return query if names is None else f"SELECT * FROM ({query}) AS duckraft{names.text}"


def qualified(query: str, schema_of: Callable[[str], str]) -> str:
    """Schema-qualify the relation names in a query, so that no enclosing CTE can shadow them."""
    for reference in reversed(references(significant(query)).names):
        if (
            reference.sort is ReferenceKind.RELATION
            and len(reference.name) == 1
            and (schema := schema_of(reference.name[0]))
        ):
            name = f"{quote_identifier(schema)}.{quote_identifier(reference.name[0])}"
            query = (
                query[: reference.start]
                + (quote_string(name) if reference.in_string else name)
                + query[reference.end :]
            )
    return query


def expanded_call(definition: str, caller: str, call: Reference) -> str | None:
    """Inline a macro call as a query. Return None for an overloaded macro, or unless all arguments are constants.

    Each parameter must get a positional argument.
    """
    found, parameters, values = (
        macro_bodies(definition),
        _parenthesized_items(definition),
        _parenthesized_items(caller[call.end :]),
    )
    are_plain = all(len(parameter) == 1 for parameter in parameters) and all(map(_is_constant, values))
    if len(found) != 1 or len(parameters) != len(values) or not are_plain:
        return None
    given = {fold(name.identifier): value for (name,), value in zip(parameters, values, strict=True)}
    query = ("" if found[0].is_query else "SELECT ") + definition[found[0].start : found[0].end]
    names = {reference.start for reference in references(significant(query)).names}
    for before, word in reversed(list(pairwise(significant(query)))):
        is_parameter = (
            word.kind in (Kind.WORD, Kind.QUOTED) and before.text != "." and word.start not in names
        )
        if is_parameter and (value := given.get(fold(word.identifier))):
            text = f"({value[0].text} {value[1].text})" if value[1:] else value[0].text
            query = query[: word.start] + text + query[word.end :]
    return query


def _parenthesized_items(text: str) -> list[list[Lexeme]]:
    """Return the comma-separated items in a text's first parentheses."""
    reader = Reader(text)
    opening = next(at for at in range(reader.end) if reader.symbol(at) == "(")
    return [
        reader.lexemes[start:end] for start, end in reader.listed(opening + 1, reader.closing(opening) or 0)
    ]


def _is_constant(value: Sequence[Lexeme]) -> bool:
    """Return whether lexemes form a constant such as `$1`, `-1` or `DATE '2026-01-01'`."""
    return (
        0 < len(value) <= 2
        and value[-1].kind in (Kind.STRING, Kind.NUMBER, Kind.PARAMETER)
        and value[0].text != "#"
    )


def macro_bodies(text: str) -> list[Body]:
    """Return the text span of each overload's body in a CREATE MACRO."""
    lexemes = significant(text)
    found: list[Body] = []
    index = find_word(lexemes, "AS")
    while index is not None:
        is_query = index + 1 < len(lexemes) and lexemes[index + 1].upper == "TABLE"
        start = index + 1 + is_query
        index = _next_overload(lexemes, start, is_query=is_query)
        end = len(lexemes) if index is None else _opening_before(lexemes, index) - 1
        body = _body(lexemes, start, end, is_query=is_query)
        if body is not None:
            found.append(body)
    return found


def _body(lexemes: Sequence[Lexeme], start: int, end: int, *, is_query: bool) -> Body | None:
    """Return the text span of a lexeme range without its trailing semicolons, or None if it is empty."""
    while end > start and lexemes[end - 1].text == ";":
        end -= 1
    return Body(lexemes[start].start, lexemes[end - 1].end, is_query) if start < end else None


def _next_overload(lexemes: list[Lexeme], start: int, *, is_query: bool) -> int | None:
    """Return the index of the next overload's AS, in `, (a, b) AS` or, after a query, `, (a, b) AS TABLE`."""
    index = start
    while index < len(lexemes):
        if lexemes[index].text == "(":
            closing = matching_parenthesis(lexemes, index)
            if closing is None:
                return None
            following = [lexeme.upper for lexeme in lexemes[closing + 1 : closing + 3]]
            is_list = following[:1] == ["AS"] and (not is_query or following[1:] == ["TABLE"])
            if index > start and lexemes[index - 1].text == "," and is_list:
                return closing + 1
            index = closing
        index += 1
    return None


def _opening_before(lexemes: Sequence[Lexeme], index: int) -> int:
    """Return the index of the opening parenthesis of the list that ends before `index`."""
    depth = 0
    for at in range(index - 1, -1, -1):
        depth += {")": 1, "(": -1}.get(lexemes[at].text, 0)
        if depth == 0:
            return at
    return 0
