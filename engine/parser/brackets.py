"""These functions find their way through nested lexemes. Parentheses, square brackets and braces all nest.

A *level* is what one pair of brackets encloses, or the whole text. Unbalanced text ends a level early, and never
raises.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from .lexer import Lexeme

NESTING = {"(": 1, "[": 1, "{": 1, ")": -1, "]": -1, "}": -1}


def outermost(lexemes: Sequence[Lexeme], start: int = 0, end: int | None = None) -> Iterator[int]:
    """Yield the lexeme indexes from `start` to `end` or the enclosing bracket, skipping the contents of nested ones."""
    return _on_level(lexemes, range(start, len(lexemes) if end is None else end))


def outermost_before(lexemes: Sequence[Lexeme], index: int) -> Iterator[int]:
    """Yield the lexeme indexes before `index`, back to the enclosing bracket, skipping nested contents."""
    return _on_level(lexemes, range(index - 1, -1, -1))


def find_word(lexemes: Sequence[Lexeme], *words: str, start: int = 0) -> int | None:
    """Return the index of the first of `words` from `start` on, outside nested brackets, or None."""
    return next((at for at in outermost(lexemes, start) if lexemes[at].upper in words), None)


def enclosing(lexemes: Sequence[Lexeme], index: int) -> int:
    """Return the index of the innermost bracket that is open before `index`, or -1."""
    return _level_end(lexemes, range(index - 1, -1, -1))


def closing(lexemes: Sequence[Lexeme], opening: int) -> int:
    """Return the index of the bracket that closes the one at `opening`, or the number of lexemes if none does.

    If the lexeme at `opening` is not an opening bracket, its own index is returned.
    """
    if opening < len(lexemes) and NESTING.get(lexemes[opening].text) != 1:
        return opening
    return _level_end(lexemes, range(opening + 1, len(lexemes)))


def comma_spans(lexemes: Sequence[Lexeme], start: int, end: int) -> list[tuple[int, int]]:
    """Split a lexeme range at its top-level commas into (start, end) index pairs. An empty range has none.

    An item may be empty.
    """
    commas = [at for at in outermost(lexemes, start, end) if lexemes[at].text == ","]
    return list(zip([start, *(at + 1 for at in commas)], [*commas, end], strict=True)) if start < end else []


def arguments(lexemes: Sequence[Lexeme], opening: int) -> list[tuple[int, int]]:
    """Return the (start, end) lexeme indexes of each comma-separated item in the bracket at `opening`."""
    return comma_spans(lexemes, opening + 1, closing(lexemes, opening))


def _on_level(lexemes: Sequence[Lexeme], indexes: range) -> Iterator[int]:
    """Yield the indexes that are outside nested brackets, in either direction, up to the enclosing bracket."""
    depth = 0
    for at in indexes:
        before, depth = depth, depth + indexes.step * NESTING.get(lexemes[at].text, 0)
        if depth < 0:
            return
        if not (before and depth):
            yield at


def _level_end(lexemes: Sequence[Lexeme], indexes: range) -> int:
    """Return the index of the first unmatched bracket that leaves the level, or `indexes.stop` if none does."""
    depth = 0
    for at in indexes:
        if (depth := depth + indexes.step * NESTING.get(lexemes[at].text, 0)) < 0:
            return at
    return indexes.stop
