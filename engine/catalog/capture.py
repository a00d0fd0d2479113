"""The catalog determines which tables have their old and new rows captured.

- Rows are captured in the WAL for subscribers if `ArchiveSettings.capture` names the table.
- Rows are appended to a *delta table* while an incremental view has one for the table. The link is the delta table's
  name, so a replication group needs to know nothing about views.

Both change only while the table is locked for DDL, so a transaction captures all its writes to a table or none.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import TYPE_CHECKING

from ..lazy import dataclass
from ..parser.subscribe import format_table_name, parse_names
from ..types import Column, fold
from .objects import SCHEMA

if TYPE_CHECKING:
    from .model import Catalog
    from .objects import Table
    from .table_options import TableOptions

Key = tuple[str, str]

DELTA_COLUMNS = (Column("delta id", "BIGINT"), Column("delta weight", "BIGINT"))
"""These precede the captured columns: the transaction's `delta_id`, and how often it added or removed the row."""
WORK_TABLE = "view compaction"
"""The compaction of a view keeps its new groups in this temporary table."""
DECISIONS_TABLE = ("main", "group_decisions")
PREPARED_TABLE = ("duckraft", "prepared")
"""Captured rows of these tables identify a distributed transaction in its deciding group and in the other groups."""


@dataclass(frozen=True, slots=True)
class Capture:
    """This says where a table's changed rows go: to the WAL if `is_streamed`, and to the local tables in `deltas`."""

    is_streamed: bool
    deltas: tuple[Table, ...]


def capture_of(catalog: Catalog, table: Table) -> Capture | None:
    """Return where a table's changed rows are recorded: the WAL, incremental views' delta tables, or both.

    Return None if they are not recorded, or if the table is distributed.
    """
    if catalog.table(*table.key) is None:
        return None
    deltas = tuple(
        delta
        for delta in catalog.ready_tables()
        if delta.schema == SCHEMA
        and is_delta_of(delta.name, table.key)
        # After DDL on the table a delta table may no longer fit, but then no view reads it.
        and _typed(delta_columns(delta)) <= _typed(table.columns)
    )
    is_wanted = is_streamed(catalog, table.key)
    return Capture(is_wanted, deltas) if is_wanted or deltas else None


def is_streamed(catalog: Catalog, key: Key) -> bool:
    """Return whether a table's old and new rows are written to the WAL for SUBSCRIBE. On a standby they are not."""
    keys = streamed_keys(catalog.archive.capture)
    return catalog.standby is None and (key in keys or (key == DECISIONS_TABLE and bool(keys)))


@lru_cache(16)
def streamed_keys(setting: str) -> frozenset[Key]:
    """Parse a comma-separated list of table names into lowercase (schema, name) pairs. Raises ProgrammingError."""
    names = [[fold(part) for part in ("main", *name)] for name in parse_names(setting)]
    return frozenset((name[-2], name[-1]) for name in names)


def capture_setting(keys: Iterable[Key]) -> str:
    """Format (schema, name) pairs as a sorted, comma-separated list, for the change capture setting."""
    return ", ".join(map(format_table_name, sorted(keys)))


def rollups_of(catalog: Catalog, key: Key) -> dict[Key, TableOptions]:
    """Return the rollup tables that get the aggregates of a table's expired rows, with their options."""
    return {
        name: options
        for name, options in catalog.options.items()
        if options.rollup_of and key in streamed_keys(options.rollup_of)
    }


def delta_name(owner: str, key: Key) -> str:
    """Return the name of the table that collects a base table's changed rows for an incremental view.

    `owner` is a `digest` that identifies the view.
    """
    return f"delta_{owner}_{digest(lowered(key))}"


def is_delta_of(name: str, key: Key) -> bool:
    """Return whether a table of this name in `SCHEMA` collects the changed rows of the table `key`."""
    return name.endswith(f"_{digest(lowered(key))}")


def lowered(key: Key) -> Key:
    """Return a table's key as every release spells it in the WAL and between nodes, with all letters in lowercase."""
    return key[0].lower(), key[1].lower()


def delta_columns(delta: Table) -> tuple[Column, ...]:
    """Return the base table's columns in an incremental view's delta table, without the commit id and weight."""
    return delta.columns[len(DELTA_COLUMNS) :]


def files_avoided(catalog: Catalog, schema: str) -> set[int]:
    """Return the numbers of the shard files that a new table in this schema must not use, usually none.

    The internal tables of incremental views avoid all other tables' files, so that reading them flushes no other
    table's writes.
    """
    if schema != SCHEMA:
        return set()
    others = (table for table in catalog.tables.values() if table.schema != SCHEMA)
    return {*range(catalog.default_shards), *(file for table in others for file in table.placements)}


def delta_id(transaction: str) -> int:
    """Hash a transaction's WAL id to the 63-bit number that tags its rows in incremental views' delta tables."""
    return int(digest(transaction), 16) >> 1


def digest(value: object) -> str:
    """Hash a value made of strings, numbers, tuples and lists to sixteen hexadecimal digits."""
    from hashlib import blake2b  # Imported lazily: it loads OpenSSL.

    return blake2b(ascii(value).encode(), digest_size=8).hexdigest()


def _typed(columns: Iterable[Column]) -> set[tuple[str, str]]:
    """Return the set of the columns' (name, type) pairs."""
    return {(column.name, column.type) for column in columns}
