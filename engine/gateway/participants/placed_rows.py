"""Lets the coordinator of a load compute each row's shard inside its replication group.

Such rows have one extra column, the last, with the shard number. Its name is a digest of the expression that computed
it, so a group that shards the table differently does not recognize it, and places the rows itself.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...sharding.arrow_keys import hashed_in_arrow
from ...types import quote_identifier

if TYPE_CHECKING:
    import pyarrow as pa

    from ...catalog.objects import Table

UNPLACED = "duckraft unplaced"
"""The extra column has this name if it is to be ignored, because the group finds the shards faster than SQL."""


def shard_sql(table: Table) -> str:
    """Return the expression for a row's shard number, which is 0 for a table without a shard key."""
    keys = [quote_identifier(name) for name in table.shard_key]
    return table.strategy.shard_sql(keys) if keys else "0"


def placement_sql(table: Table) -> str:
    """Return the select item that computes each row's shard inside a group, or a dummy if the group is faster."""
    if hashed_in_arrow(table.strategy) and any(column.type == "UUID" for column in table.strategy.key):
        return f"CAST(0 AS USMALLINT) AS {quote_identifier(UNPLACED)}"
    return f"CAST({shard_sql(table)} AS USMALLINT) AS {quote_identifier(_column_name(table))}"


def are_placed(schema: pa.Schema, table: Table, columns: Sequence[str]) -> bool:
    """Return whether an Arrow schema has exactly these columns, plus the shard number that a coordinator adds.

    That column must match this table's sharding, or be the dummy `UNPLACED`.
    """
    names: list[str] = schema.names
    if names[:-1] != list(columns):
        return False
    return (
        hashed_in_arrow(table.strategy) is not None
        if names[-1] == UNPLACED
        else names[-1] == _column_name(table)
    )


def _column_name(table: Table) -> str:
    """Return the name of a load's shard number column, which has a digest of the table's sharding expression."""
    import hashlib  # Imported lazily: it loads OpenSSL.

    return f"duckraft shard {hashlib.sha256(shard_sql(table).encode()).hexdigest()[:32]}"
