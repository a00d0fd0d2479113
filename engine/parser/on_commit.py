"""The ON COMMIT clause of CREATE TEMPORARY TABLE has its own parser, because DuckDB only partly supports it."""

from __future__ import annotations

from .brackets import outermost
from .edits import blanked
from .lexer import significant

DROP, DELETE_ROWS = ("DROP",), ("DELETE", "ROWS")
_ACTIONS = (DROP, DELETE_ROWS, ("PRESERVE", "ROWS"))


def extract_on_commit(sql: str) -> tuple[str, tuple[str, ...]]:
    """Return the text with ON COMMIT blanked out, and the words of its action (empty without the clause)."""
    lexemes = significant(sql) if "commit" in sql.lower() else []
    words = tuple(lexeme.upper for lexeme in lexemes)
    for index in outermost(lexemes if {"TEMP", "TEMPORARY"} & set(words[:5]) else []):
        for action in _ACTIONS if words[index] == "ON" else ():
            if words[index + 1 : index + 2 + len(action)] == ("COMMIT", *action):
                end = lexemes[index + 1 + len(action)].end
                return blanked(sql, [(lexemes[index].start, end)]), action
    return sql, ()
