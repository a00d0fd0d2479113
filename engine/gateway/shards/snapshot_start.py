"""Taking the snapshot of a DuckDB transaction, which begins with the first look at a file and not with BEGIN."""

from __future__ import annotations

from collections.abc import Collection

from ...catalog.model import REFERENCE_SHARD
from ...storage import duck, shard


def look(connection: duck.Connection, numbers: Collection[int]) -> None:
    """Take the snapshot of an open DuckDB transaction on these shards, and on the reference shard.

    A database without tables has none.
    """
    if not numbers:
        return
    parts = [
        f"SELECT 1 FROM {shard.alias(number)}.duckraft.identity" for number in {REFERENCE_SHARD, *numbers}
    ]
    duck.execute(connection, f"{' UNION ALL '.join(parts)} LIMIT 0")
