"""PostgreSQL statements are recognized for emulation if DuckDB lacks them and they do not need the wire protocol."""

from __future__ import annotations

import re
from collections.abc import Callable

from .ddl.do_block import find_do
from .ddl.recognition import find_ddl
from .settings.session_values import ConfiguredClient
from .settings.set_config import find_set_config
from .settings.statements import find_pragma, find_reset, find_set, find_show
from .signals import find_signal
from .statement import Statement

_SETTING_PARSERS = {"SET": find_set, "PRAGMA": find_pragma, "RESET": find_reset, "SHOW": find_show}
_EMULATED_FUNCTION = re.compile(
    r"\b(?:set_config|current_setting|(pg_(?:cancel|terminate)_backend))\b", re.IGNORECASE
)


def find_emulated(
    client: ConfiguredClient, verb: str, sql: str, find_nested: Callable[[str], Statement | None]
) -> Statement | None:
    """Return a runnable emulation of a PostgreSQL statement that DuckDB lacks, such as DO, or None for other SQL.

    `find_nested` does the same for the steps of a DO block. Raises errors.Error for a malformed or unsupported
    statement.
    """
    if verb == "DO":
        return find_do(client, sql, find_nested)
    if verb in _SETTING_PARSERS:
        return _SETTING_PARSERS[verb](client, sql)
    if verb == "SELECT" and (about := _EMULATED_FUNCTION.search(sql)) is not None:
        return find_signal(client, sql) if about[1] else find_set_config(client, sql)
    return find_ddl(client, verb, sql)
