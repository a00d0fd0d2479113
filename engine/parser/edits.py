"""This module replaces parts of a text all at once, so that each edit can use the offsets of the original."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ..lazy import dataclass
from .brackets import outermost
from .lexer import Kind, Lexeme, scan


@dataclass(frozen=True, slots=True)
class Edit:
    """What stands in a text from `start` to `end` instead.

    Where two are put in at one place, the later one stands first: it is outside. closes: it belongs to what ends there.
    """

    start: int
    end: int
    text: str
    closes: bool = False


def edited(sql: str, edits: Iterable[Edit]) -> str:
    """Return the text with the edits made, or the same object if there are none."""
    pieces: list[str] = []
    position = 0
    for edit in in_order(edits):
        if edit.start < position:
            continue
        pieces += [sql[position : edit.start], edit.text]
        position = edit.end
    return "".join(pieces) + sql[position:] if pieces else sql


def in_order(edits: Iterable[Edit]) -> list[Edit]:
    """The changes as they follow each other in the new text."""
    return [edit for _, edit in sorted(enumerate(edits), key=lambda pair: _order(*pair))]


def _order(number: int, edit: Edit) -> tuple[int, int, int]:
    """What closes comes before what opens at the same place, and both before what takes its place."""
    return edit.start, 0 if edit.closes else 1 if edit.end == edit.start else 2, -number


def text_at(lexemes: list[Lexeme], index: int) -> str:
    """The text of the lexeme at `index`; empty where there is none."""
    return lexemes[index].text if 0 <= index < len(lexemes) else ""


def folded_at(lexemes: list[Lexeme], index: int) -> str:
    """A name as PostgreSQL reads it; empty where there is none."""
    if not 0 <= index < len(lexemes):
        return ""
    lexeme = lexemes[index]
    if lexeme.kind is Kind.QUOTED:
        return lexeme.identifier
    return lexeme.text.lower() if lexeme.kind is Kind.WORD else ""


def commas(lexemes: list[Lexeme], opening: int, closing: int) -> list[Lexeme]:
    """The commas between the arguments of a call."""
    return [lexemes[at] for at in outermost(lexemes, opening + 1, closing) if lexemes[at].text == ","]


def blanked(text: str, spans: Iterable[tuple[int, int]]) -> str:
    """A text with blanks in these places, so that all else stays in its place."""
    for start, end in spans:
        text = text[:start] + " " * (end - start) + text[end:]
    return text


def with_parameters_replaced(sql: str, replacement: Callable[[str], str | None]) -> str:
    """Replace each parameter for whose name or number, which is empty for `?`, a function returns a text."""
    parameters = (one for one in scan(sql) if one.kind is Kind.PARAMETER)
    return edited(
        sql, (Edit(one.start, one.end, new) for one in parameters if (new := replacement(one.text[1:])))
    )


def without_comments(sql: str) -> str:
    """Return a text with blanks in place of its comments."""
    return blanked(sql, ((one.start, one.end) for one in scan(sql) if one.kind is Kind.COMMENT))


def without_keyword(sql: str, word: str) -> str:
    """Return a text with blanks in place of the first occurrence of a keyword."""
    return blanked(sql, [(one.start, one.end) for one in scan(sql) if one.upper == word][:1])
