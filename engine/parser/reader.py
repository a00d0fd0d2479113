"""A reader gives statement parsers random access to lexemes and their nesting depths.

Extracted pieces are the user's exact text, with their offsets.
"""

from __future__ import annotations

from ..lazy import dataclass
from .brackets import NESTING
from .lexer import Kind, Lexeme, significant


@dataclass(frozen=True, slots=True)
class Piece:
    """A `Piece` is part of a statement with its 0-based offset, which is None for generated text."""

    text: str
    offset: int | None


class Reader:
    """A `Reader` holds a text's lexemes and the depth of each in brackets and CASE expressions."""

    def __init__(self, text: str) -> None:
        self.text = text
        self.lexemes = significant(text)
        self.end = len(self.lexemes)
        while self.end and self.lexemes[self.end - 1].text == ";":
            self.end -= 1
        self.depths: list[int] = []
        depth = 0
        for lexeme in self.lexemes:
            step = _depth_change(lexeme)
            depth += min(step, 0)
            self.depths.append(depth)
            depth += max(step, 0)

    def word(self, index: int) -> str:
        """Return the bare word at `index` in uppercase, or an empty string."""
        return self.lexemes[index].upper if 0 <= index < self.end else ""

    def symbol(self, index: int) -> str:
        """Return the symbol at `index`, or an empty string."""
        if index >= self.end or self.lexemes[index].kind is not Kind.SYMBOL:
            return ""
        return self.lexemes[index].text

    def find(self, start: int, *words: str, end: int | None = None) -> int | None:
        """Return the index of the first top-level keyword in `words`, or None. `DISTINCT FROM` is ignored."""
        for index in range(start, self.end if end is None else end):
            if self.depths[index] == 0 and self.word(index) in words:
                if self.word(index) == "FROM" and self.word(index - 1) == "DISTINCT":
                    continue
                return index
        return None

    def piece(self, start: int, end: int) -> Piece | None:
        """Return the text and offset of the lexemes from `start` up to `end`, or None if the range is empty."""
        if start >= end:
            return None
        first, last = self.lexemes[start], self.lexemes[end - 1]
        return Piece(self.text[first.start : last.end], first.start)

    def listed(self, start: int, end: int) -> list[tuple[int, int]]:
        """Split an index range into spans at the commas that are as deep as its first lexeme."""
        spans = []
        depth = self.depths[start] if start < end else 0
        for index in range(start, end):
            if self.symbol(index) == "," and self.depths[index] == depth:
                spans.append((start, index))
                start = index + 1
        return [*spans, (start, end)] if start < end else spans

    def closing(self, opening: int) -> int | None:
        """Return the index of the bracket that closes the one at `opening`, or None."""
        depth = self.depths[opening]
        return next((at for at in range(opening + 1, self.end) if self.depths[at] == depth), None)

    def names(self, start: int, end: int) -> tuple[str, ...] | None:
        """Return the names in a list such as `a, "b"`, or None if it contains anything else."""
        spans = self.listed(start, end)
        if any(last - first != 1 for first, last in spans):
            return None
        found = [self.lexemes[first] for first, _ in spans]
        if any(lexeme.kind not in (Kind.WORD, Kind.QUOTED) for lexeme in found):
            return None
        return tuple(lexeme.identifier for lexeme in found)

    def rows(self, start: int) -> list[list[str | None]] | None:
        """Parse the VALUES rows from lexeme `start` to the end into lists of SQL expressions, with None for DEFAULT.

        Return None if there is anything but parenthesized rows.
        """
        found = []
        for first, end in self.listed(start, self.end):
            if self.symbol(first) != "(" or self.closing(first) != end - 1:
                return None
            values = (self.value(*span) for span in self.listed(first + 1, end - 1))
            found.append([None if value is None else value.text for value in values])
        return found

    def value(self, start: int, end: int) -> Piece | None:
        """Return a list item's expression, or None for DEFAULT."""
        return None if end - start == 1 and self.word(start) == "DEFAULT" else self.piece(start, end)


def _depth_change(lexeme: Lexeme) -> int:
    """Return how a lexeme changes the nesting depth: 1 for an opening bracket or CASE, -1 for their ends, else 0."""
    if lexeme.kind is Kind.SYMBOL:
        return NESTING.get(lexeme.text, 0)
    return {"CASE": 1, "END": -1}.get(lexeme.upper, 0)


def assignments(
    reader: Reader, start: int, end: int
) -> tuple[tuple[str, ...], tuple[Piece | None, ...]] | None:
    """Return the columns and values of a list such as `a = 1, (b, c) = (2, DEFAULT)`, or None if malformed."""
    columns: list[str] = []
    values: list[Piece | None] = []
    for span in reader.listed(start, end):
        found = _assignment(reader, *span)
        if found is None:
            return None
        columns += found[0]
        values += found[1]
    return (tuple(columns), tuple(values)) if columns else None


def _assignment(reader: Reader, first: int, end: int) -> tuple[tuple[str, ...], list[Piece | None]] | None:
    """Return the columns and values of one assignment, which may assign a row to several columns."""
    closing = reader.closing(first) if reader.symbol(first) == "(" else None
    names = reader.names(first, first + 1) if closing is None else reader.names(first + 1, closing)
    equals = first + 1 if closing is None else closing + 1
    if names is None or reader.symbol(equals) != "=" or equals + 1 == end:
        return None
    if len(names) == 1:
        return names, [reader.value(equals + 1, end)]
    opening = equals + (2 if reader.word(equals + 1) == "ROW" else 1)
    if reader.symbol(opening) != "(" or reader.closing(opening) != end - 1:
        return None
    spans = reader.listed(opening + 1, end - 1)
    return (names, [reader.value(*span) for span in spans]) if len(spans) == len(names) else None
