"""Which of a client's statements are PostgreSQL's own, told by their first words."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from duckraft.engine.parser.lexer import first_word
from duckraft.engine.postgres.ddl.do_block import find_do
from duckraft.engine.postgres.ddl.recognition import find_ddl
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


_FINDERS: dict[str, Finder] = {
    "SET": find_set,
    "PRAGMA": find_pragma,
    "RESET": find_reset,
    "SHOW": find_show,
    "DISCARD": find_discard,
    "DEALLOCATE": find_deallocate,
    "DECLARE": find_declare,
    "FETCH": find_fetch,
    "MOVE": find_fetch,
    "CLOSE": find_close,
    "COPY": find_copy,
    "LISTEN": find_listen,
    "NOTIFY": find_listen,
    "UNLISTEN": find_listen,
}
_ABOUT = re.compile(r"\b(?:set_config|current_setting|(pg_(?:cancel|terminate)_backend))\b", re.IGNORECASE)


def find(state: ClientState, sql: str) -> Found | None:
    """PostgreSQL's own statement in `sql`, one statement's text; None for one that is the engine's.

    It costs a microsecond for most others. Raises errors.Error for one that is misspelt, or that duckraft lacks.
    """
    first = first_word(sql)
    if first == "DO":
        return find_do(state, sql, partial(find, state))
    finder = _FINDERS.get(first)
    if finder is not None:
        return finder(state, sql)
    if first == "SELECT" and (about := _ABOUT.search(sql)) is not None:
        return find_signal(state, sql) if about[1] else find_set_config(state, sql)
    return find_ddl(state, first, sql)
