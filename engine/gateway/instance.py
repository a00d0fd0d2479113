"""The DuckDB instance of a gateway, with the schemas and macros that every gateway has in it.

Promises: it needs little of the engine, so that a program can have it opened in a thread while it loads the rest.
"""

from __future__ import annotations

from ..storage import duck
from . import user_catalog


def open_instance(threads: int | None = None, memory_limit: str | None = None) -> duck.Connection:
    """A new one. The arguments are those of `duck.open_instance`. Raises errors.Error."""
    return furnished(duck.open_instance(threads, memory_limit))


def furnished(instance: duck.Connection) -> duck.Connection:
    """What `duck.open_instance` has opened, made a gateway's. Raises errors.Error, and has closed it then."""
    try:
        duck.execute(instance, "CREATE SCHEMA IF NOT EXISTS memory.duckraft")
        user_catalog.make(instance)
    except BaseException:
        instance.close()
        raise
    return instance
