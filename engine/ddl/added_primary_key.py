"""ALTER TABLE … ADD PRIMARY KEY on a table without a shard key reshards the table by the new key.

The table becomes what CREATE TABLE would have made it: sharded by the hash of the primary key, so that each shard can
enforce the key and lookups can be routed. The new table is built alongside the old one (`tables.py`), so the change is
atomic. `alter.py` handles tables that already have a shard key.
"""

from __future__ import annotations

from ..catalog.objects import Table
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.shards.definitions import indexes_of, keys_of, referencing_tables, table_ddl
from ..parser.alter import Action, Alteration
from ..parser.clauses import parse_create_table
from ..parser.constraints import unique_keys_in
from ..parser.sequences import may_advance_sequence
from ..sharding import SpreadStrategy
from .tables import rebuild_table


def add_primary_key(
    gateway: Gateway, connections: SessionConnections, table: Table, alteration: Alteration
) -> bool:
    """Run ADD PRIMARY KEY on a table without a shard key by rebuilding it, hash-sharded by that key.

    Return False, doing nothing, for any other ALTER or table. A table with indexes, foreign keys, generated columns or
    sequence defaults would lose them, so it is left to `altered_keys.py`. Raises errors.Error.
    """
    if alteration.action is not Action.ADD_CONSTRAINT or not isinstance(table.strategy, SpreadStrategy):
        return False
    item = alteration.item
    is_plain_key = item[-1].text == ")" and any(
        key.is_primary and key.end == item[-1].end for key in unique_keys_in(item)
    )
    if not is_plain_key or table.primary_key or table.is_distributed:
        return False
    columns = _columns(gateway, table)
    if columns is None or _has_foreign_keys(gateway, table):
        return False
    shards = f"SHARDS {table.strategy.shard_count}"
    rebuild_table(gateway, connections, table, f"{columns[:-1]}, {alteration.sql(item)})", shards)
    return True


def _columns(gateway: Gateway, table: Table) -> str | None:
    """Return the table's parenthesized column list, or None if that is not enough to recreate the table."""
    with gateway.internal_connection() as connection:
        text, indexes = table_ddl(connection, table), indexes_of(connection, table)
    if text is None or indexes or table.indexes:
        return None
    columns = parse_create_table(text.rstrip().rstrip(";")).columns_sql
    return None if may_advance_sequence(columns) or "GENERATED" in columns.upper() else columns


def _has_foreign_keys(gateway: Gateway, table: Table) -> bool:
    """Return whether DuckDB enforces a foreign key from or to the table."""
    connection = gateway.instance
    return bool(keys_of(connection, table, ["FOREIGN KEY"]) or referencing_tables(connection, table))
