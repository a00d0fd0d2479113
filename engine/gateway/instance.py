"""A gateway's DuckDB instance is opened with the schemas and macros that every gateway has.

Opening it imports little of the engine, so a program can open the instance in a thread while it loads the rest.
"""

from __future__ import annotations

from collections.abc import Mapping

from ..adapter import duck
from ..errors import Error
from ..lazy import logger
from ..monitoring.host.memory import default_memory_limit
from ..types import quote_identifier, quote_string
from .introspection import user_catalog

log = logger("duckraft.recovery")

_RESTRICTIONS = ("allow", "autoinstall_known", "autoload", "disabled_filesystems", "enable_external_access")
"""Settings with these prefixes are security restrictions, without which an instance must not serve."""


def open_instance(threads: int | None = None, memory_limit: str | None = None) -> duck.Connection:
    """Open a DuckDB instance with the gateway's schemas and macros, and no shards. Raises errors.Error."""
    return initialize_instance(duck.open_instance(threads, memory_limit or default_memory_limit()))


def restore_settings(instance: duck.Connection, settings: Mapping[str, str]) -> None:
    """Give a new instance the global settings of its predecessor. Raises errors.Error if a restriction fails.

    Any other setting is skipped with a warning: it may belong to an extension that is not loaded again.
    """
    # One setting may depend on a later one, such as `external_threads` on `threads`, so each gets a second try.
    for name in [name for name, value in settings.items() if _set(instance, name, value) is not None]:
        if (error := _set(instance, name, settings[name])) is not None:
            if name.startswith(_RESTRICTIONS):
                raise error
            log.warning('could not restore the setting "%s" (SQLSTATE %s)', name, error.sqlstate)


def _set(instance: duck.Connection, name: str, value: str) -> Error | None:
    """Set a global DuckDB setting, and return the error if that fails, or None on success."""
    try:
        duck.execute(instance, f"SET GLOBAL {quote_identifier(name)} = {quote_string(value)}")
    except Error as error:
        return error
    return None


def initialize_instance(instance: duck.Connection) -> duck.Connection:
    """Create the gateway's schemas and macros in a new instance. On failure, close it and raise errors.Error."""
    try:
        duck.execute(instance, "CREATE SCHEMA IF NOT EXISTS memory.duckraft")
        user_catalog.create_macros(instance)
    except BaseException:
        instance.close()
        raise
    return instance
