"""Edits replace parts of a text all at once, so that each can use the offsets of the original."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ..lazy import dataclass
from ..types import fold
from .brackets import outermost
from .lexer import Kind, Lexeme, scan


@dataclass(frozen=True, slots=True)
class Edit:
    """An `Edit` replaces the span from `start` to `end` with `text`.

    Of two insertions at one offset, the later comes first, as the outer one. `closes` attaches the edit to the text
    that ends at its offset.
    """

    start: int
    end: int
    text: str
    closes: bool = False


def edited(sql: str, edits: Iterable[Edit]) -> str:
    """Return SQL text with each edit's span replaced by its new text. An edit that overlaps an earlier one is skipped.

    Without edits, the result is the same string object.
    """
    pieces: list[str] = []
    position = 0
    for edit in in_order(edits):
        if edit.start < position:
            continue
        pieces += [sql[position : edit.start], edit.text]
        position = edit.end
    return "".join(pieces) + sql[position:] if pieces else sql


def in_order(edits: Iterable[Edit]) -> list[Edit]:
    """Sort edits into their order in the new text."""
    return [edit for _, edit in sorted(enumerate(edits), key=lambda pair: _order(*pair))]


def _order(number: int, edit: Edit) -> tuple[int, int, int]:
    """Return a text edit's sort key: by offset, and then closing insertions, opening insertions and replacements."""
    return edit.start, 0 if edit.closes else 1 if edit.end == edit.start else 2, -number


def text_at(lexemes: list[Lexeme], index: int) -> str:
    """Return the text of the lexeme at `index`, or an empty string if it is out of range."""
    return lexemes[index].text if 0 <= index < len(lexemes) else ""


def folded_at(lexemes: list[Lexeme], index: int) -> str:
    """Return the identifier at a lexeme index, in lowercase unless it is quoted, or "" if there is none."""
    if not 0 <= index < len(lexemes):
        return ""
    lexeme = lexemes[index]
    if lexeme.kind is Kind.QUOTED:
        return lexeme.identifier
    return fold(lexeme.text) if lexeme.kind is Kind.WORD else ""


def commas(lexemes: list[Lexeme], opening: int, closing: int) -> list[Lexeme]:
    """Return the commas that separate a call's arguments."""
    return [lexemes[at] for at in outermost(lexemes, opening + 1, closing) if lexemes[at].text == ","]


def blanked(text: str, spans: Iterable[tuple[int, int]]) -> str:
    """Replace spans with spaces, which preserves all other offsets. The spans may overlap."""
    pieces, done = list[str](), 0
    for start, end in sorted(spans):
        if end > done:
            pieces += text[done:start], " " * (end - max(start, done))
            done = end
    return "".join(pieces) + text[done:] if pieces else text


def with_parameters_replaced(sql: str, replacement: Callable[[str], str | None]) -> str:
    """Replace each parameter with `replacement` of its name or number (empty for `?`), unless that is None."""
    parameters = (lexeme for lexeme in scan(sql) if lexeme.kind is Kind.PARAMETER)
    return edited(
        sql,
        (
            Edit(parameter.start, parameter.end, new)
            for parameter in parameters
            if (new := replacement(parameter.text[1:]))
        ),
    )


def with_null_parameters(sql: str) -> str:
    """Replace each parameter with NULL."""
    return with_parameters_replaced(sql, lambda _: "NULL")


def without_comments(sql: str) -> str:
    """Return a text with blanks in place of its comments."""
    return blanked(sql, ((lexeme.start, lexeme.end) for lexeme in scan(sql) if lexeme.kind is Kind.COMMENT))


def without_keyword(sql: str, word: str) -> str:
    """Return a text with blanks in place of the first occurrence of a keyword."""
    return blanked(sql, [(lexeme.start, lexeme.end) for lexeme in scan(sql) if lexeme.upper == word][:1])
