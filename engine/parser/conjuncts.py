"""A condition is split into conjuncts at its outermost ANDs."""

from __future__ import annotations

from .reader import Reader
from .references import BEGINS_QUERY


def conjuncts(condition: str) -> list[str]:
    """Split an SQL condition at its top-level ANDs, and return the text of each part without outer parentheses."""
    condition = unwrapped(condition)
    reader, start, parts, open_betweens = Reader(condition), 0, [], 0
    if reader.find(0, "OR") is not None:
        return [condition]
    for lexeme, depth in zip(reader.lexemes, reader.depths, strict=True):
        if depth == 0 and lexeme.upper == "AND" and not open_betweens:
            parts.append(condition[start : lexeme.start])
            start = lexeme.end
        elif depth == 0:
            open_betweens += (lexeme.upper == "BETWEEN") - (lexeme.upper == "AND")
    return (
        [conjunct for part in (*parts, condition[start:]) for conjunct in conjuncts(part)]
        if parts
        else [condition]
    )


def unwrapped(expression: str) -> str:
    """Remove the blanks, comments and redundant parentheses around an expression."""
    reader = Reader(expression)
    start, end = 0, reader.end
    while (
        reader.symbol(start) == "("
        and reader.closing(start) == end - 1
        and len(reader.listed(start + 1, end - 1)) == 1
        and not any(
            reader.word(at) in _QUERY_KEYWORDS and reader.depths[at] == start + 1
            for at in range(start + 1, end)
        )
    ):
        start, end = start + 1, end - 1
    return "" if (piece := reader.piece(start, end)) is None else piece.text


_QUERY_KEYWORDS = BEGINS_QUERY | {"UNION", "EXCEPT", "INTERSECT", "ORDER", "LIMIT", "OFFSET"}
