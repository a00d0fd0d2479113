"""The RETURNING clause is located in any write, including forms that only DuckDB can parse."""

from __future__ import annotations

from ..errors import ProgrammingError
from .brackets import find_word
from .lexer import Kind, leading, significant
from .target import find_target
from .text_cache import cached_by_text

_AFTER_TARGET = frozenset(
    {
        "SET",
        "VALUES",
        "SELECT",
        "WHERE",
        "USING",
        "DEFAULT",
        "BY",
        "ON",
        "RETURNING",
        "FROM",
        "WITH",
        "OVERRIDING",
    }
)


@cached_by_text
def split_returning(sql: str) -> tuple[str, str | None]:
    """Split a write, or its tail, into the text before RETURNING and the list after it (None if absent).

    Neither part ends with a comment.
    """
    lexemes = [lexeme for lexeme in significant(sql) if lexeme.text != ";"]
    at = find_word(lexemes[:-1], "RETURNING")
    head = sql[: lexemes[:at][-1].end] if lexemes[:at] else ""
    return head, None if at is None else sql[lexemes[at + 1].start : lexemes[-1].end]


def returning_query(sql: str) -> str | None:
    """Return `SELECT <RETURNING list> FROM <target>` for a write, or None without RETURNING. Raises errors.Error."""
    if (listed := split_returning(sql)[1]) is None:
        return None
    if (target := find_target(sql)) is None:
        raise ProgrammingError("statement has no target table", sqlstate="42601", position=1)
    _, start, end = target
    after = [lexeme for lexeme in leading(sql[end:], 2) if lexeme.upper != "AS"]
    if after and after[0].kind in (Kind.WORD, Kind.QUOTED) and after[0].upper not in _AFTER_TARGET:
        end += after[0].end  # Include the alias.
    return f"SELECT {listed} FROM {sql[start:end]}"
