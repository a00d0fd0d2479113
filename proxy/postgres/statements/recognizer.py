"""The recognizer picks out the statements about the protocol's own objects, and leaves all others to the engine."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from duckraft.engine.parser.api import first_word
from duckraft.engine.postgres.api import Statement, find_emulated

from .copy_statements import find_copy
from .cursors import find_close, find_declare, find_fetch
from .session_commands import find_deallocate, find_discard, find_listen

if TYPE_CHECKING:
    from ..state import ClientState


_FINDERS: dict[str, Callable[[ClientState, str], Statement | None]] = {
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


def find(state: ClientState, sql: str) -> Statement | None:
    """Return the handler of a PostgreSQL-specific statement, or None if the engine executes `sql` itself.

    Returning None usually takes about a microsecond. Raises errors.Error for a malformed or unsupported statement.
    """
    first = first_word(sql)
    if first in _FINDERS:
        return _FINDERS[first](state, sql)
    return find_emulated(state, first, sql, partial(find, state))
