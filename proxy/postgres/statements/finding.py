"""Which of a client's statements are PostgreSQL's own, told by their first words."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING

from duckraft.engine.parser.lexer import significant
from duckraft.engine.postgres.ddl.alter_table import find_alter_table
from duckraft.engine.postgres.ddl.create_table import find_create_table
from duckraft.engine.postgres.ddl.do_block import find_do
from duckraft.engine.postgres.ddl.extensions import find_extension
from duckraft.engine.postgres.ddl.indexes import find_alter_index, find_create_index
from duckraft.engine.postgres.ddl.sequences import find_drop_sequence, find_rename_sequence
from duckraft.engine.postgres.ddl.substitute_types import Substitute, find_type, with_substitute_types
from duckraft.engine.postgres.ddl.temporary_table import find_create_until_commit
from duckraft.engine.postgres.dialect.differences import table_edits
from duckraft.engine.postgres.dialect.edits import edited
from duckraft.engine.postgres.statement import Statement

from .copying import CopyIn, CopyOut, find_copy
from .cursors import find_close, find_declare, find_fetch
from .ending import find_deallocate, find_discard, find_listen
from .set_config import find_set_config
from .setting import find_pragma, find_reset, find_set, find_show
from .signals import find_signal

if TYPE_CHECKING:
    from ..state import ClientState

Found = Statement | CopyIn | CopyOut


Finder = Callable[["ClientState", str], Found | None]


def _first(*finders: Finder) -> Finder:
    return lambda state, sql: next(filter(None, (finder(state, sql) for finder in finders)), None)


def _of_table(finder: Finder) -> Finder:
    """A finder of CREATE TABLE or ALTER TABLE, for the statement with what DuckDB lacks replaced."""

    def find(state: ClientState, sql: str) -> Found | None:
        words = [lexeme.upper for lexeme in significant(sql)[:5]]
        if "TABLE" not in words:
            return None
        text = with_substitute_types(state, edited(sql, table_edits(sql)))
        return finder(state, text) or (None if text == sql else Substitute(state, text, f"{words[0]} TABLE"))

    return find


_FINDERS: dict[str, Finder] = {
    "set": find_set,
    "pragma": find_pragma,
    "reset": find_reset,
    "show": find_show,
    "discard": find_discard,
    "deallocate": find_deallocate,
    "declare": find_declare,
    "fetch": find_fetch,
    "move": find_fetch,
    "close": find_close,
    "create": _first(
        _of_table(_first(find_create_until_commit, find_create_table)),
        find_create_index,
        find_extension,
        find_type,
    ),
    "drop": _first(find_drop_sequence, find_extension, find_type),
    "alter": _first(find_rename_sequence, _of_table(find_alter_table), find_alter_index, find_type),
    "comment": find_type,
    "copy": find_copy,
    "listen": find_listen,
    "notify": find_listen,
    "unlisten": find_listen,
}
_ABOUT = re.compile(r"\b(?:set_config|current_setting|(pg_(?:cancel|terminate)_backend))\b", re.IGNORECASE)
_FIRST = re.compile(r"\s*([a-z]+|--|/\*)", re.IGNORECASE)


def find(state: ClientState, sql: str) -> Found | None:
    """PostgreSQL's own statement in `sql`, one statement's text; None for one that is the engine's.

    It costs a microsecond for most others. Raises errors.Error for one that is misspelt, or that duckraft lacks.
    """
    found = _FIRST.match(sql)
    if found is None:
        return None
    first = found.group(1).lower()
    if first in ("--", "/*"):
        lexemes = significant(sql)
        first = lexemes[0].text.lower() if lexemes else ""
    if first == "do":
        return find_do(state, sql, find)
    finder = _FINDERS.get(first)
    if finder is not None:
        return finder(state, sql)
    if first == "select" and (about := _ABOUT.search(sql)) is not None:
        return find_signal(state, sql) if about[1] else find_set_config(state, sql)
    return None
