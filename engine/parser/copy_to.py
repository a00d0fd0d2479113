"""COPY … TO taken apart, by its lexemes."""

from __future__ import annotations

from ..lazy import dataclass
from .lexer import matching_parenthesis, significant
from .names import name_at


@dataclass(frozen=True, slots=True)
class CopyToParts:
    """query: gives the rows that are copied. is_table: whether the statement names a table in its place.

    rest: the text from TO on.
    """

    query: str
    is_table: bool
    rest: str


def parse_copy_to(sql: str) -> CopyToParts | None:
    """The parts of a COPY … TO; None for what is none."""
    lexemes = significant(sql)
    if len(lexemes) < 4:
        return None
    is_table = lexemes[1].text != "("
    if not is_table:
        closing = matching_parenthesis(lexemes, 1)
        if closing is None:
            return None
        query, at = sql[lexemes[1].end : lexemes[closing].start], closing + 1
    else:
        found = name_at(lexemes, 1)
        if found is None:
            return None
        at, columns = found[1], "*"
        if at < len(lexemes) and lexemes[at].text == "(":
            closing = matching_parenthesis(lexemes, at)
            if closing is None:
                return None
            columns, at = sql[lexemes[at].end : lexemes[closing].start], closing + 1
        query = f"SELECT {columns} FROM {sql[lexemes[1].start : lexemes[found[1] - 1].end]}"
    if at + 1 >= len(lexemes) or lexemes[at].upper != "TO":
        return None
    return CopyToParts(query, is_table, sql[lexemes[at].start :])
