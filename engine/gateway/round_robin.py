"""New rows of tables without a shard key are distributed so that the shards stay evenly filled.

A short insert goes to the shard that has received the fewest rows. It locks a unique number in place of a key, so it
waits for a lock on the whole shard but never for another insert.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import AbstractContextManager
from itertools import count

from ..adapter import duck
from ..catalog.objects import Table
from .connections.locked_rows import PinnedKey
from .shards.definitions import row_counts

MAX_ROWS = 16
"""A longer list is worth distributing across the shards."""


class RoundRobin:
    """`RoundRobin` counts, in memory, the rows that small inserts have sent to each shard of each table.

    All sessions share it, and it is thread-safe.
    """

    def __init__(self, connect: Callable[[], AbstractContextManager[duck.Connection]]) -> None:
        self._connect = connect
        self._loads = count()
        self._counts: dict[tuple[str, str], list[int]] = {}
        self._rows = count()
        self._lock = threading.Lock()

    def next(self, table: Table, rows: int) -> PinnedKey:
        """Assign `rows` rows to the shard that has received the fewest, and return it with a unique lock key."""
        with self._lock:
            counts = self._counts_of(table)
            shard = counts.index(min(counts))
            counts[shard] += rows
            return table.placements[shard], (next(self._rows),)

    def next_load(self) -> int:
        """Return a number that selects the first shard of a load into a distributed table."""
        return next(self._loads)

    def spread(self, table: Table, rows: int) -> list[int]:
        """Return a shard for each of `rows` rows. A few stay together, and many are divided evenly."""
        if rows <= MAX_ROWS:
            return [table.placements.index(self.next(table, rows)[0])] * rows
        with self._lock:
            counts, found = self._counts_of(table), list[int]()
            share, rest = divmod(rows, len(counts))
            for turn, shard in enumerate(sorted(range(len(counts)), key=counts.__getitem__)):
                counts[shard] += share + (turn < rest)
                found += [shard] * (share + (turn < rest))
            return found

    def _counts_of(self, table: Table) -> list[int]:
        """Return the rows that each shard of a table has received. The caller holds the lock."""
        shards, counts = table.strategy.shard_count, self._counts.get(table.key)
        if counts is None or len(counts) != shards:
            # Resume from the table's row count, so that it stays balanced even if it is reopened often.
            with self._connect() as connection:
                first = 0 if table.is_distributed else sum(row_counts(connection, table)) % shards
            counts = self._counts[table.key] = [int(shard < first) for shard in range(shards)]
        return counts
