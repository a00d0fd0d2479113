"""System tables are populated on demand.

They are ordinary in-memory tables of the gateway, refilled just before a statement reads them, so they can be filtered,
sorted and joined with anything. Functions could not be described without running them. `shards.py` and `registry.py`
define the contents.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

from ...adapter import duck
from ...catalog import objects
from ...gateway.connections.referenced_names import reachable_tables
from ...parser.text_cache import cached_by_text
from ...storage.flush_reason import FlushReason
from ...types import fold
from . import shards
from .row_counts import refresh_row_counts

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from .table import Content, SystemTable

SCHEMA = "duckraft"
"""This schema is reserved for the system tables."""

_MENTIONED = re.compile(r'\bduckraft"?\s*\.\s*(?:"?(\w+)|/\*|--)', re.IGNORECASE)


def system_tables_in(text: str) -> set[str]:
    """Return the lowercase names of the system tables that a statement may read.

    An empty name stands for a table whose name follows a comment.
    """
    return {
        name for name in _mentioned(text) if not name or name in shards.SHARD_TABLES or name in _registry()
    }


@cached_by_text
def _mentioned(text: str) -> frozenset[str]:
    """Return the lowercase names that follow `duckraft.` in a text, with "" where a comment follows."""
    return frozenset(fold(name) for name in _MENTIONED.findall(text))


def fill_system_tables(gateway: Gateway, text: str) -> None:
    """Refresh the rows of the `duckraft.*` system tables that an SQL text mentions, before it runs.

    So are the row counts of `duckdb_tables()`. Only a look at DuckDB's segments needs a flush.
    """
    folded = text.lower()
    if "pragma" in folded and "storage_info" in folded:
        catalog = gateway.catalog
        named = (table.key for table in reachable_tables(text, catalog, catalog.tables.values()))
        gateway.transactions.flush_memtables(catalog.shards_of(named), FlushReason.QUERY)
    if "duckdb_tables" in folded or "estimated_size" in folded:
        refresh_row_counts(gateway)
    names = sorted(system_tables_in(text))
    if not names:
        return
    scans_shards = any(name not in _registry() for name in names)
    _fill_named(gateway, names, asks_shards=scans_shards, with_states=objects.SCHEMA in fold(text))


def fill_system_table(gateway: Gateway, name: str) -> None:
    """Refresh the rows of one system table other than `tables`, `shards` and `statistics`.

    Those three need a scan of the shards, which could block the statement.
    """
    _fill_named(gateway, [name], asks_shards=False)


def _fill_named(gateway: Gateway, names: list[str], *, asks_shards: bool, with_states: bool = False) -> None:
    """Compute the named system tables and store their rows in DuckDB, under the system table lock.

    Remote contents are fetched before locking. The shards' tables are filled only with `asks_shards`.
    """
    remote = [name for name in names if name in _registry() and _registry()[name].is_remote]
    fetched = _compute_contents(gateway, remote)
    with (
        gateway.system_lock,
        gateway.internal_connection() as connection,
    ):
        of_shards = (
            shards.contents(
                gateway, connection, shards.SHARD_TABLES if "" in names else names, with_states=with_states
            )
            if asks_shards
            else ()
        )
        listed = _compute_contents(gateway, (name for name in names if name not in remote))
        _fill(connection, (*of_shards, *listed, *fetched))


def _compute_contents(gateway: Gateway, names: Iterable[str]) -> list[Content]:
    """Compute the (DDL, name, rows) of the named system tables, each after the tables that it reads."""
    found: list[Content] = []
    for name in dict.fromkeys(names):
        table = _registry().get(name)
        if table is not None:
            found += _compute_contents(gateway, table.reads)
            rows = table.contents(gateway)
            if table.remote_rows is not None:
                rows = [*rows, *table.remote_rows(gateway)]
            if table.in_groups and gateway.catalog.grouped:
                from .distributed import rows_in_groups  # Imported lazily: few databases have groups.

                rows = [*rows, *rows_in_groups(gateway, table)]
            found.append((table.definition, table.stored_name, rows))
    return found


def _registry() -> dict[str, SystemTable]:
    """Return the system tables' definitions by name, except `tables`, `shards` and `statistics`."""
    from .registry import LISTS  # Imported lazily: only statements on system tables need it.

    return LISTS


def _fill(connection: duck.Connection, filled: Iterable[Content]) -> None:
    """Recreate the given system tables in DuckDB and insert their rows, in one transaction."""
    duck.begin(connection)
    for definition, name, rows in filled:
        duck.execute(connection, definition)
        if rows:
            # Inserting a thousand rows takes 7 ms by column, but a second row by row.
            columns = [list(values) for values in zip(*rows, strict=True)]
            given = ", ".join(["unnest(?)"] * len(columns))
            duck.execute(connection, f"INSERT INTO memory.duckraft.{name} SELECT {given}", columns)
    duck.execute(connection, "COMMIT")
