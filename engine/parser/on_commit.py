"""The clause ON COMMIT of a CREATE TEMPORARY TABLE, of which DuckDB does not know all forms."""

from __future__ import annotations

from .lexer import significant

DROP, DELETE_ROWS = ("DROP",), ("DELETE", "ROWS")
_ACTIONS = (DROP, DELETE_ROWS, ("PRESERVE", "ROWS"))


def cut_on_commit(sql: str) -> tuple[str, tuple[str, ...]]:
    """The text with blanks in the place of the clause, and the words of its action; none where there is no clause."""
    lexemes = significant(sql) if "commit" in sql.lower() else []
    words = tuple(lexeme.upper for lexeme in lexemes)
    depth = 0
    for index, lexeme in enumerate(lexemes if {"TEMP", "TEMPORARY"} & set(words[:5]) else []):
        depth += {"(": 1, ")": -1}.get(lexeme.text, 0)
        for action in _ACTIONS if depth == 0 and lexeme.upper == "ON" else ():
            if words[index + 1 : index + 2 + len(action)] == ("COMMIT", *action):
                end = lexemes[index + 1 + len(action)].end
                return f"{sql[: lexeme.start]}{' ' * (end - lexeme.start)}{sql[end:]}", action
    return sql, ()
