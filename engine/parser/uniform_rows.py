"""VALUES rows that are shaped like the first can be removed, since their parameters need the same types."""

from __future__ import annotations

from itertools import pairwise

from .lexer import Kind, Lexeme
from .reader import Reader


def collapse_uniform_rows(sql: str) -> tuple[str, dict[int, int]]:
    """Return SQL without the VALUES rows that differ from their list's first only in numbers and `$n` parameters.

    Also return a map from each removed parameter's number to its counterpart in the first row.
    """
    reader = Reader(sql)
    pieces: list[str] = []
    like: dict[int, int] = {}
    position = 0
    for index in range(reader.end):
        rows = _rows(reader, index + 1) if reader.word(index) == "VALUES" else []
        if not rows or rows[0][0].start < position:
            continue
        for before, row in pairwise(rows):
            if list(map(_shape, row)) == list(map(_shape, rows[0])) and before[-1].end >= position:
                pieces.append(sql[position : before[-1].end])
                position = row[-1].end
                pairs = (pair for pair in zip(row, rows[0], strict=True) if pair[0].kind is Kind.PARAMETER)
                like |= {int(lexeme.text[1:]): int(first.text[1:]) for lexeme, first in pairs}
    return "".join(pieces) + sql[position:], like


def _rows(reader: Reader, opening: int) -> list[list[Lexeme]]:
    """Return the lexemes of each row in the list that starts at `opening`."""
    rows: list[list[Lexeme]] = []
    while reader.symbol(opening) == "(" and (closing := reader.closing(opening)) is not None:
        rows.append(reader.lexemes[opening : closing + 1])
        opening = closing + 2 if reader.symbol(closing + 1) == "," else reader.end
    return rows


def _shape(lexeme: Lexeme) -> str:
    """Return a lexeme's text, or just its kind for a number or parameter, so that rows compare by shape."""
    return lexeme.kind.name if lexeme.kind in (Kind.PARAMETER, Kind.NUMBER) else lexeme.text
