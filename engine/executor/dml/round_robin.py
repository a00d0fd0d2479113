"""This module sends a short VALUES list for a table without a shard key to the shard that has received the fewest rows.

The insert locks a unique number in place of a key, so it waits for a lock on the whole shard but never for another
insert. The rotation is shared by all sessions, and is thread-safe. `load.py` distributes long lists and queries row by
row.
"""

from __future__ import annotations

import threading
from collections.abc import Sequence
from itertools import count
from typing import TYPE_CHECKING

from ...catalog.model import Table
from ...gateway.connections.locked_rows import PinnedKey
from ...gateway.shards.definitions import row_counts
from ...lazy import dataclass
from ...types import Parameters

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

MAX_ROWS = 16
"""A longer list is worth distributing across the shards."""


class RoundRobin:
    """`RoundRobin` counts, in memory, the rows that small inserts have sent to each shard of each table."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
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
            with self._gateway.internal_connection() as connection:
                first = 0 if table.is_distributed else sum(row_counts(connection, table)) % shards
            counts = self._counts[table.key] = [int(shard < first) for shard in range(shards)]
        return counts


@dataclass(frozen=True, slots=True)
class RoundRobinRows:
    """`RoundRobinRows` routes the `count` rows of a statement, or of each statement of its shape, by round robin."""

    table: Table
    turns: RoundRobin
    count: int

    def keys(
        self,
        parameters: Parameters = None,  # noqa: ARG002
        literals: Sequence[str] | None = None,  # noqa: ARG002
    ) -> tuple[PinnedKey, ...]:
        """Advance the round robin, and return one (shard, unique lock key) pair for the INSERT's rows."""
        return (self.turns.next(self.table, self.count),)
