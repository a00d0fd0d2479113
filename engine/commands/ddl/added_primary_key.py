"""ALTER TABLE … ADD PRIMARY KEY to a table without a shard key: it gets one, and its rows go where that says.

With a primary key, a table that is spread evenly becomes what CREATE TABLE would have made of it: sharded by the hash
of that key, so that each shard keeps it, and rows are found by it.
Promises: the statement makes the table anew beside the old one (`tables.py`), so that it happens or does not, whatever
fails.
Leaves to others: tables with a shard key, whose shards get the statement as it is (`alter.py`).
"""

from __future__ import annotations

from ...catalog.model import Table
from ...gateway.connections import SessionConnections
from ...gateway.gateway import Gateway
from ...gateway.shards.definitions import children_of, indexes_of, keys_of, text_of
from ...parser.alter import Action, Alteration
from ...parser.clauses import parse_create_table
from ...parser.constraints import unique_keys_in
from ...parser.sequences import draws
from ...sharding import SpreadStrategy
from .tables import rebuild_table


def add_primary_key(
    gateway: Gateway, connections: SessionConnections, table: Table, alteration: Alteration
) -> bool:
    """Run an ALTER that adds a primary key to a table that is spread evenly. Returns whether it was one.

    Raises errors.Error. A table that has what would not come along (indexes,
    foreign keys, generated columns, defaults that draw from a sequence) stays where it is (`altered_keys.py`).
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
    """The parenthesis with the table's columns; None if it has what could not be made again from this alone."""
    with gateway.asking() as connection:
        text, indexes = text_of(connection, table), indexes_of(connection, table)
    if text is None or indexes or table.indexes:
        return None
    columns = parse_create_table(text.rstrip().rstrip(";")).columns_sql
    return None if draws(columns) or "GENERATED" in columns.upper() else columns


def _has_foreign_keys(gateway: Gateway, table: Table) -> bool:
    """Whether DuckDB keeps a foreign key from or to the table."""
    connection = gateway.instance
    return bool(keys_of(connection, table, ["FOREIGN KEY"]) or children_of(connection, table))
