"""CREATE and DROP EXTENSION are accepted for built-in extensions, which migrations create before using them."""

from __future__ import annotations

from ...errors import Notice, NotSupportedError, ProgrammingError
from ...parser.words import Words
from ...types import fold
from ..client import PostgresClient
from ..pg_catalog.static import EXTENSIONS
from ..statement import NoticeOnly, Statement

_USAGE = (
    "CREATE EXTENSION [IF NOT EXISTS] name [SCHEMA name] [VERSION 'text'] [CASCADE], or DROP EXTENSION name"
)


def find_extension(state: PostgresClient, sql: str) -> Statement | None:
    """Return a statement that only sends a notice for CREATE or DROP EXTENSION, or None for other SQL.

    Raises errors.Error for an extension that is not built in, except in DROP … IF EXISTS.
    """
    words = Words(sql, _USAGE)
    verb = words.take_one("CREATE", "DROP")
    if not words.take("EXTENSION"):
        return None
    is_lenient = words.take("IF", "NOT", "EXISTS") if verb == "CREATE" else words.take("IF", "EXISTS")
    position, name = words.position, fold(words.name())
    words.take("WITH")
    while option := words.take_one("SCHEMA", "VERSION", "CASCADE", "RESTRICT"):
        if option in ("SCHEMA", "VERSION"):
            words.name() if words.next is not None and words.next.string is None else words.string()
    words.finish()
    if name in EXTENSIONS:
        message = f'extension "{name}" is built in, with {EXTENSIONS[name]}'
    elif verb == "CREATE":
        raise NotSupportedError(
            f'extension "{name}" is not available',
            hint=f"Available extensions: {', '.join(EXTENSIONS)}. Use INSTALL and LOAD for DuckDB extensions.",
            position=position,
        )
    elif is_lenient:
        message = f'extension "{name}" does not exist, skipping'
    else:
        raise ProgrammingError(f'extension "{name}" does not exist', sqlstate="42704", position=position)
    return NoticeOnly(state, f"{verb} EXTENSION", Notice(message))
