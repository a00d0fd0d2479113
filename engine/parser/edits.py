"""Changes of a text: what stands in it where, and how they are made all at once.

Leaves to others: which changes (`additions`, `postgresql`).
"""

from __future__ import annotations

from collections.abc import Iterable

from ..lazy import dataclass
from .lexer import Kind, Lexeme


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
    """The text with the changes made."""
    pieces: list[str] = []
    position = 0
    for edit in in_order(edits):
        if edit.start < position:
            continue
        pieces += [sql[position : edit.start], edit.text]
        position = edit.end
    return "".join(pieces) + sql[position:]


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
    depth = 0
    found: list[Lexeme] = []
    for lexeme in lexemes[opening + 1 : closing]:
        depth += (lexeme.text in ("(", "[")) - (lexeme.text in (")", "]"))
        if lexeme.text == "," and depth == 0:
            found.append(lexeme)
    return found
