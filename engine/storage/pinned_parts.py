"""Tracks the operations of large prepared transactions on a shard while only the WAL has them.

PREPARE TRANSACTION logs that its earlier WAL records become rows of the shard (`transactions/prepared.py`), and every
replay inserts these rows. The preparing node defers the insert, because the transaction usually ends before the rows
are needed.

`store.py` and `cluster/replication/replay.py` call `store` to insert the rows before a checkpoint, which releases the
records, and before a replay, which may read them. They are not inserted for a transaction that has ended.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from functools import partial

from .. import interruption
from ..adapter import duck
from ..adapter.memory_budget import MemoryBudget
from ..lazy import dataclass
from .operations import StoredParts

Bodies = Callable[[], Iterator[bytes]]
"""This function reads a transaction's encoded operations from the WAL, in order."""


@dataclass(slots=True)
class _Pinned:
    """A `_Pinned` is a prepared transaction whose operations on this shard are still only in the WAL."""

    parts: StoredParts
    bodies: Bodies
    is_ending: bool = False


class PinnedParts:
    """A `PinnedParts` holds the deferred inserts of one shard.

    All methods except `ending` are called with the shard's `mutex` held, or while a commit is applied.
    """

    def __init__(
        self, instance: duck.Connection, mutex: AbstractContextManager[None], memory: MemoryBudget
    ) -> None:
        self._memory = memory
        self._instance = instance
        self._mutex = mutex
        self._pinned: dict[str, _Pinned] = {}

    def __bool__(self) -> bool:
        return bool(self._pinned)

    def add(self, parts: StoredParts, bodies: Bodies) -> None:
        """Remember how to read a newly prepared transaction's operations, which so far are only in the WAL."""
        self._pinned[parts.transaction] = _Pinned(parts, bodies)

    def remove(self, transaction: str) -> None:
        """Forget a prepared transaction once its commit or rollback has been applied."""
        self._pinned.pop(transaction, None)

    @contextmanager
    def ending(self, transaction: str) -> Iterator[Bodies | None]:
        """Keep a prepared transaction's operations in the WAL while the block commits it or rolls it back.

        Yield a function that reads them, or None if they are already stored as rows of the shard.
        """
        with self._mutex:
            pinned = self._pinned.get(transaction)
            if pinned is not None:
                pinned.is_ending = True
        try:
            yield None if pinned is None else pinned.bodies
        finally:
            if pinned is not None:
                pinned.is_ending = False

    @property
    def blocks_checkpoint(self) -> bool:
        """Return whether a prepared transaction whose operations are only in the WAL is being ended.

        It may read the WAL, and would not delete the rows that a checkpoint inserted now.
        """
        return any(pinned.is_ending for pinned in self._pinned.values())

    def store(self) -> None:
        """Insert the prepared transactions' operations that are only in the WAL into the shard, as rows.

        Raises errors.Error, leaving the remainder for a later call.
        """
        for transaction, pinned in list(self._pinned.items()):
            self._memory.run_with_reserve(partial(self._insert, pinned))
            self.remove(transaction)

    def _insert(self, pinned: _Pinned) -> None:
        """Copy one prepared transaction's operations from the WAL into the shard, in an unlogged commit."""
        with interruption.uninterruptible(), closing(duck.cursor(self._instance)) as connection:
            duck.begin(connection)
            for insert in pinned.parts.inserts(pinned.bodies()):
                duck.execute(connection, insert.sql, insert.parameters)
            duck.execute(connection, "COMMIT")
