"""Starts DuckDB snapshots explicitly, because DuckDB takes them at the first access to a file, not at BEGIN."""

from __future__ import annotations

from collections.abc import Collection

from ...adapter import duck
from ...catalog.objects import REFERENCE_SHARD
from ...storage import shard


def start_snapshot(connection: duck.Connection, numbers: Collection[int]) -> None:
    """Take an open DuckDB transaction's snapshot of the given shards and the reference shard.

    Nothing happens for no shards, as in a database without tables.
    """
    if not numbers:
        return
    parts = [
        f"SELECT 1 FROM {shard.alias(number)}.duckraft.identity" for number in {REFERENCE_SHARD, *numbers}
    ]
    duck.execute(connection, f"{' UNION ALL '.join(parts)} LIMIT 0")
