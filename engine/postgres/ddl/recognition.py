"""DDL is checked for forms that have to be emulated, and stripped of words that have no effect here."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial

from ...parser.classify import classify
from ...parser.edits import edited
from ...parser.lexer import significant
from ..client import PostgresClient
from ..dialect.differences import table_edits
from ..statement import Statement
from .alter_table import find_alter_table
from .create_table import find_create_table
from .extensions import find_extension
from .indexes import find_alter_index, find_create_index
from .sequences import find_drop_sequence, find_rename_sequence
from .substitute_types import Substitute, find_type, with_substitute_types

_Finder = Callable[[PostgresClient, str], Statement | None]


def find_ddl(state: PostgresClient, verb: str, sql: str) -> Statement | None:
    """Return a runnable emulation of PostgreSQL DDL that DuckDB lacks, or None if `sql` needs none.

    `verb` is the statement's first word. Raises errors.Error.
    """
    return next(filter(None, (finder(state, sql) for finder in _FINDERS.get(verb, ()))), None)


def _find_table(finder: _Finder, state: PostgresClient, sql: str) -> Statement | None:
    """Return the emulation of a CREATE or ALTER TABLE, with the types that DuckDB lacks replaced, or None."""
    words = [lexeme.upper for lexeme in significant(sql)[:5]]
    if "TABLE" not in words or classify(sql).object_kind == "ROW SECURITY":
        return None
    text = with_substitute_types(state, edited(sql, table_edits(sql)))
    return finder(state, text) or (None if text == sql else Substitute(state, text, f"{words[0]} TABLE"))


_FINDERS: dict[str, tuple[_Finder, ...]] = {
    "CREATE": (
        partial(_find_table, find_create_table),
        find_create_index,
        find_extension,
        find_type,
    ),
    "DROP": (find_drop_sequence, find_extension, find_type),
    "ALTER": (find_rename_sequence, partial(_find_table, find_alter_table), find_alter_index, find_type),
    "COMMENT": (find_type,),
}


_TEMPORARY = re.compile(r"\s*create\s+(local\b|global\b)?\s*temp(?:orary)?\s", re.IGNORECASE)


_CONCURRENTLY = re.compile(r"(\s*drop\s+index\s+)concurrently(?=\s)", re.IGNORECASE)


_SEQUENCE = re.compile(r"\s*create\s+sequence\s", re.IGNORECASE)


_IGNORED_SEQUENCE_OPTIONS = re.compile(r"\bas\s+(?:smallint|integer|bigint)\b|\bcache\s+\d+\b", re.IGNORECASE)


_ONLY = re.compile(r"(\s*alter\s+table\s+(?:if\s+exists\s+)?)only(?=\s)", re.IGNORECASE)
"""ONLY has no effect, because there is no table inheritance."""


def without_noise_words(sql: str) -> str:
    """Return DDL without the words that have no effect, such as LOCAL for a temporary table."""
    if _SEQUENCE.match(sql):
        return _IGNORED_SEQUENCE_OPTIONS.sub(lambda found: " " * len(found[0]), sql)
    if found := _ONLY.match(sql) or _CONCURRENTLY.match(sql):
        return found[1].ljust(found.end()) + sql[found.end() :]
    found = _TEMPORARY.match(sql)
    if found is None:
        return sql
    if found[1]:  # Replace the word with blanks, so that error positions match the client's text.
        sql = sql[: found.start(1)] + " " * len(found[1]) + sql[found.end(1) :]
    return sql
