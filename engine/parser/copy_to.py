"""COPY … TO is parsed into its parts."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from ..lazy import dataclass
from ..types import fold
from .lexer import Kind, Lexeme, matching_parenthesis, significant
from .names import name_at


@dataclass(frozen=True, slots=True)
class CopyToParts:
    """`CopyToParts` holds a parsed COPY … TO.

    `query` produces the rows, `table` is set if the statement names a table instead, and `rest` is the text from TO
    onward.
    """

    query: str
    table: tuple[str, ...]
    rest: str
    is_parquet: bool


def parse_copy_to(sql: str) -> CopyToParts | None:
    """Parse a COPY … TO, or return None if the text is not one."""
    lexemes = significant(sql)
    if len(lexemes) < 4:
        return None
    table: tuple[str, ...] = ()
    if lexemes[1].text == "(":
        closing = matching_parenthesis(lexemes, 1)
        if closing is None:
            return None
        query, at = sql[lexemes[1].end : lexemes[closing].start], closing + 1
    else:
        found = name_at(lexemes, 1)
        if found is None:
            return None
        (table, at), columns = found, "*"
        if at < len(lexemes) and lexemes[at].text == "(":
            closing = matching_parenthesis(lexemes, at)
            if closing is None:
                return None
            columns, at = sql[lexemes[at].end : lexemes[closing].start], closing + 1
        query = f"SELECT {columns} FROM {sql[lexemes[1].start : lexemes[found[1] - 1].end]}"
    if at + 1 >= len(lexemes) or lexemes[at].upper != "TO":
        return None
    return CopyToParts(query, table, sql[lexemes[at].start :], _is_parquet(lexemes[at + 1 :]))


def _is_parquet(lexemes: Sequence[Lexeme]) -> bool:
    """Return whether a COPY … TO writes Parquet, judging by its FORMAT option or else its file extension."""
    for word, value in pairwise(lexemes):
        if word.upper == "FORMAT":
            return value.text.strip("'").upper() == "PARQUET"
    return lexemes[0].kind is Kind.STRING and fold(lexemes[0].text[:-1]).endswith(".parquet")
