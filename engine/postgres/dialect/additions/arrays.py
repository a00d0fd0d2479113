"""PostgreSQL's array literals and multi-argument `unnest` are translated for DuckDB's lists.

    '{1,2}'::int[]                            ['1', '2']::int[]
    n = ANY('{1,2}'), n <> ALL('{1,2}')       n IN ('1', '2'), n NOT IN ('1', '2')
    tags text[] NOT NULL DEFAULT '{}'         tags text[] NOT NULL DEFAULT []
    FROM unnest(a, b) [WITH ORDINALITY]       columns of one row source

Drivers that interpolate parameters send lists this way, and many programs insert rows with such an `unnest`.
`catalog_queries.py` handles strings that are compared with a catalog array.
"""

from __future__ import annotations

from collections.abc import Iterator

from ....parser.edits import Edit, commas, folded_at, text_at
from ....parser.lexer import Kind, Lexeme, matching_parenthesis
from ...values.arrays import array_items, list_literal
from .forms import is_in_from, multi_unnest_edits

_IN_OPERATORS = {
    "= ANY ( )": "IN",
    "<> ALL ( )": "NOT IN",
    "!= ALL ( )": "NOT IN",
}


def arrays(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that turn literals such as '{1,2}' into DuckDB lists, and split a multi-argument `unnest`."""
    for index, lexeme in enumerate(lexemes):
        if lexeme.kind is Kind.STRING:
            found = as_list(lexeme) if _is_array(lexemes, index) else None
            if found is not None:
                yield _as_in_list(lexemes, index, found) or Edit(lexeme.start, lexeme.end, found)
        elif folded_at(lexemes, index) == "unnest" and text_at(lexemes, index + 1) == "(":
            closing = matching_parenthesis(lexemes, index + 1)
            if closing is not None and commas(lexemes, index + 1, closing) and is_in_from(lexemes, index):
                yield from multi_unnest_edits(lexemes, index, closing)


def as_list(lexeme: Lexeme) -> str | None:
    """Return DuckDB list SQL for a literal such as '{a,"b c",NULL}', or None unless it is a one-dimensional array."""
    items = items_of(lexeme)
    return None if items is None else list_literal(items)


def items_of(lexeme: Lexeme) -> list[str | None] | None:
    """Return the elements of an array literal, or None if it is not one."""
    return array_items(lexeme.string or "")


def _as_in_list(lexemes: list[Lexeme], index: int, found: str) -> Edit | None:
    """Rewrite `= ANY` or `<> ALL` of a literal as [NOT] IN, so that its strings take the other operand's type."""
    word = _IN_OPERATORS.get(
        " ".join(text_at(lexemes, place).upper() for place in (index - 3, index - 2, index - 1, index + 1))
    )
    if word is None or found == "[]":
        return None
    return Edit(lexemes[index - 3].start, lexemes[index + 1].end, f" {word} ({found[1:-1]})")


def _is_array(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether a string, which may be parenthesized, is used as an array.

    That is so if it is the argument of ANY or ALL, is cast to an array, or is the default of an array column.
    """
    before, after = index - 1, index + 1
    if text_at(lexemes, before).upper() == "DEFAULT" and text_at(lexemes, after) != "::":
        return _is_array_column(lexemes, before)
    while text_at(lexemes, before) == "(" and text_at(lexemes, after) == ")":
        if text_at(lexemes, before - 1).upper() in ("ANY", "ALL"):
            return True
        before, after = before - 1, after + 1
    if text_at(lexemes, after) != "::" or folded_at(lexemes, after + 1).startswith("reg"):
        return False  # `missing_types.py` resolves object names to OIDs.
    while folded_at(lexemes, after + 1) or text_at(lexemes, after + 1) == ".":
        after += 1  # A type may have several words, and a schema.
    if text_at(lexemes, after + 1) == "(":
        after = matching_parenthesis(lexemes, after + 1) or after
    return text_at(lexemes, after + 1) == "["


def _is_array_column(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether the column definition before `index` has an array type."""
    depth = 0
    for place in range(index - 1, -1, -1):
        text = lexemes[place].text
        depth += (text == ")") - (text == "(")
        if depth < 0 or (depth == 0 and text in (",", ";")):
            break
        if depth == 0 and (text == "]" or text.upper() == "ARRAY"):
            return True
    return False
