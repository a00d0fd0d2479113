"""Rowid pins block compaction of the shards that an open DuckDB transaction may write.

DuckDB does not notice that a row which one transaction updates is deleted and appended again by another: both commit,
and the update is lost. So a transaction pins a shard before it takes a snapshot on which it may write. Pins are not
locks of the lock table, so compaction never causes a deadlock error, a lock timeout or a skipped row.
"""

from __future__ import annotations

import threading
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import Protocol

from .. import interruption
from ..errors import invariant

_POLL_S = 0.02


class PinHolder(Protocol):
    """This is a transaction, with the shards that it has pinned."""

    pinned_shards: frozenset[int]


class RowidPins:
    """This thread-safe class tracks a database's pins. A pin ends when its transaction leaves `active`."""

    def __init__(self, active: Mapping[str, PinHolder]) -> None:
        self.refused: int | None = None
        """New pins on this shard have to wait."""
        self._pauses_scans = False
        self._active = active
        self._changed = threading.Condition(threading.Lock())

    def pin(self, transaction: PinHolder, numbers: Collection[int]) -> None:
        """Keep compaction off these shards until the transaction ends, first waiting for any running step.

        Raises errors.Error if canceled.
        """
        with self._changed:
            while self.refused in numbers and self.refused not in transaction.pinned_shards:
                interruption.check()
                self._changed.wait(_POLL_S)
            transaction.pinned_shards = transaction.pinned_shards.union(numbers)

    def admit_scan(self, numbers: Collection[int]) -> None:
        """Wait while compaction blocks queries on one of these shards. Raises errors.Error if canceled."""
        if self._pauses_scans:
            with self._changed:
                while self._pauses_scans and self.refused in numbers:
                    interruption.check()
                    self._changed.wait(_POLL_S)

    def pause_scans(self) -> None:
        """Block new queries of the shard being compacted until the step ends, so that its space can be freed."""
        self._pauses_scans = True

    def is_pinned(self, number: int) -> bool:
        """Return whether an open transaction may write a shard in DuckDB, so that compaction must wait."""
        return any(number in transaction.pinned_shards for transaction in list(self._active.values()))

    @contextmanager
    def blocking_new_pins(self, number: int) -> Iterator[None]:
        """Make transactions wait before they start to write a shard in DuckDB, while the block compacts it.

        An earlier writer may be waiting for one of them, so the block needs a timeout.
        """
        with self._changed:
            invariant(self.refused is None, "one shard is compacted at a time")
            self.refused = number
        try:
            yield
        finally:
            with self._changed:
                self.refused, self._pauses_scans = None, False
                self._changed.notify_all()
