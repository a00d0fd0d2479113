"""Where the queries and expressions stand that a CREATE VIEW or CREATE MACRO keeps."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from ..lazy import dataclass
from .lexer import Kind, Lexeme, matching_parenthesis, significant


@dataclass(frozen=True, slots=True)
class Body:
    """start, end: in the text. is_query: rather than an expression."""

    start: int
    end: int
    is_query: bool


def definition_kind(text: str, object_kind: str) -> str:
    """The kind under which the catalog keeps what a CREATE makes: macros that give a table are one of their own, as in
    DuckDB. object_kind: the word for it in the text."""
    if object_kind not in ("MACRO", "FUNCTION"):
        return object_kind
    words = [lexeme.upper for lexeme in significant(text)]
    return "MACRO TABLE" if ("AS", "TABLE") in pairwise(words) else "MACRO"


def bodies(kind: str, text: str) -> list[Body]:
    """Those of a CREATE. kind: `VIEW`, `MACRO` or `MACRO TABLE`; others have none."""
    if kind.startswith("MACRO"):
        return macro_bodies(text)
    view = view_body(text) if kind == "VIEW" else None
    return [] if view is None else [view]


def view_body(text: str) -> Body | None:
    """The query of a CREATE VIEW: what stands behind its first AS outside of parentheses."""
    lexemes = significant(text)
    index = _next_as(lexemes, 0)
    return None if index is None else _body(lexemes, index + 1, len(lexemes), is_query=True)


def macro_bodies(text: str) -> list[Body]:
    """What a CREATE MACRO gives, for each of its lists of parameters."""
    lexemes = significant(text)
    found: list[Body] = []
    index = _next_as(lexemes, 0)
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
    while end > start and lexemes[end - 1].text == ";":
        end -= 1
    return Body(lexemes[start].start, lexemes[end - 1].end, is_query) if start < end else None


def _next_as(lexemes: Sequence[Lexeme], start: int) -> int | None:
    """The index of the next AS outside of parentheses."""
    depth = 0
    for index in range(start, len(lexemes)):
        lexeme = lexemes[index]
        if lexeme.kind is Kind.SYMBOL:
            depth += {"(": 1, ")": -1}.get(lexeme.text, 0)
        elif depth == 0 and lexeme.upper == "AS":
            return index
    return None


def _next_overload(lexemes: list[Lexeme], start: int, *, is_query: bool) -> int | None:
    """The index of the AS behind the next list of parameters: `, (a, b) AS`, in a query `, (a, b) AS TABLE`."""
    index = start
    while index < len(lexemes):
        if lexemes[index].text == "(":
            closing = matching_parenthesis(lexemes, index)
            if closing is None:
                return None
            behind = [lexeme.upper for lexeme in lexemes[closing + 1 : closing + 3]]
            is_list = behind[:1] == ["AS"] and (not is_query or behind[1:] == ["TABLE"])
            if index > start and lexemes[index - 1].text == "," and is_list:
                return closing + 1
            index = closing
        index += 1
    return None


def _opening_before(lexemes: Sequence[Lexeme], index: int) -> int:
    """The index of the parenthesis that opens the list which ends before `index`."""
    depth = 0
    for at in range(index - 1, -1, -1):
        depth += {")": 1, "(": -1}.get(lexemes[at].text, 0)
        if depth == 0:
            return at
    return 0
