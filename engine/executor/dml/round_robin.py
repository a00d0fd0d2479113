"""Round robin for tables without a shard key: a short VALUES list goes to the shard that has received the fewest rows.

Such rows have no shard key. What they are locked by is a number that no others have: their change waits for whoever
holds the whole shard, and for no other insert.
Promises: the shards of a table take turns, whichever session inserts. Safe for threads.
Leaves to others: long lists and queries, whose rows are dealt out one by one (`load.py`).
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

MOST_ROWS = 16
"""A longer list is worth dealing out."""


class Turns:
    """Which shard has been dealt how many rows of each table of a database, a few at a time, since it was opened."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._dealt: dict[tuple[str, str], list[int]] = {}
        self._rows = count()
        self._lock = threading.Lock()

    def next(self, table: Table, rows: int) -> PinnedKey:
        """The number of the database's shard that takes so many rows, and what these are locked by."""
        shards = table.strategy.shard_count
        with self._lock:
            dealt = self._dealt.get(table.key)
            if dealt is None or len(dealt) != shards:
                # It goes on where the last row was dealt: a table that is opened again and again is even, too.
                with self._gateway.asking() as connection:
                    first = 0 if table.is_distributed else sum(row_counts(connection, table)) % shards
                dealt = self._dealt[table.key] = [int(shard < first) for shard in range(shards)]
            shard = dealt.index(min(dealt))
            dealt[shard] += rows
            return table.placements[shard], (next(self._rows),)


@dataclass(frozen=True, slots=True)
class DealtRows:
    """The rows of one statement, or of each of its shape. count: how many these are."""

    table: Table
    turns: Turns
    count: int

    def keys(
        self,
        parameters: Parameters = None,  # noqa: ARG002
        literals: Sequence[str] | None = None,  # noqa: ARG002
    ) -> tuple[PinnedKey, ...]:
        """The number of the database's shard that takes the rows now, with what stands for their shard keys."""
        return (self.turns.next(self.table, self.count),)
