"""The operations of large prepared transactions on one shard, while only the WAL has them.

PREPARE TRANSACTION logs that its earlier WAL records become rows of the shard (`prepared.py`), and every replay inserts
these rows. The node that prepared it puts that off, because the transaction usually ends before anybody needs them.
Promises: the rows are inserted before a checkpoint, which releases the records, and before a replay, which may read
them. They are not inserted for a transaction that has ended.
Leaves to others: calling `store` at those times (`store.py`, `replication/replay.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from functools import partial

from .. import interruption
from ..lazy import dataclass
from ..storage import duck
from ..storage.memory_budget import MemoryBudget
from ..storage.operations import StoredParts

Bodies = Callable[[], Iterator[bytes]]
"""Reads a transaction's encoded operations from the WAL, in order."""


@dataclass(slots=True)
class _Pinned:
    parts: StoredParts
    bodies: Bodies
    is_ending: bool = False


class PinnedParts:
    """mutex: the shard's. All methods but `ending` are called by its holder, or while a commit is applied."""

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
        """A PREPARE TRANSACTION was applied."""
        self._pinned[parts.transaction] = _Pinned(parts, bodies)

    def remove(self, transaction: str) -> None:
        """The end of a prepared transaction was applied."""
        self._pinned.pop(transaction, None)

    @contextmanager
    def ending(self, transaction: str) -> Iterator[Bodies | None]:
        """Around the commit that ends a transaction. Gives its operations, or None if the shard has them as rows."""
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
        """Whether a transaction is ending: it would not delete rows that are inserted now, and may read the WAL."""
        return any(one.is_ending for one in self._pinned.values())

    def store(self) -> None:
        """Insert the rows of all of them. Raises errors.Error; then the rest stays pinned."""
        for transaction, pinned in list(self._pinned.items()):
            self._memory.insist(partial(self._insert, pinned))
            self.remove(transaction)

    def _insert(self, pinned: _Pinned) -> None:
        with interruption.undisturbed(), closing(duck.cursor(self._instance)) as connection:
            duck.begin(connection)
            for insert in pinned.parts.inserts(pinned.bodies()):
                duck.execute(connection, insert.sql, insert.parameters)
            duck.execute(connection, "COMMIT")
