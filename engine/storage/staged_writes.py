"""Keeps prepared transactions open in DuckDB, so that COMMIT PREPARED need not run them again.

They are only a cache of the stored operations (`transactions/prepared.py`) and may be discarded at any time. Every
checkpoint discards them, because DuckDB cannot write one while they are open.

Each connection is either taken once or rolled back. When a method returns, no rollback is still in progress, so the
caller may write the same rows. `transactions/prepared.py` holds the locks that keep staged writes valid, and
`transactions/writer.py` commits them.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress

from ..adapter import duck
from ..adapter.memory_budget import MemoryBudget
from ..errors import Error

CHECKPOINT_DELAY_S = 30.0
"""Automatic checkpoints are deferred at most this long. A large load makes one due just when it is prepared."""


class StagedWrites:
    """This thread-safe class holds staged connections by transaction ID and shard. `clock` is monotonic, in seconds."""

    def __init__(self, clock: Callable[[], float], memory: MemoryBudget | None = None) -> None:
        self._memory = memory or MemoryBudget()
        self._clock = clock
        self._lock = threading.Lock()
        self._connections: dict[tuple[str, int], duck.Connection] = {}
        self._large: set[tuple[str, int]] = set()
        self._deferred_since_s: float | None = None

    def add(self, transaction: str, number: int, connection: duck.Connection, *, is_large: bool) -> None:
        """Take ownership of a connection that has all of a transaction's writes to a shard, uncommitted."""
        with self._lock:
            self._connections[transaction, number] = connection
            if is_large:
                self._large.add((transaction, number))

    def take(self, transaction: str, number: int) -> duck.Connection | None:
        """Remove and return the connection with a prepared transaction's uncommitted writes to a shard, or None."""
        with self._lock:
            self._large.discard((transaction, number))
            return self._connections.pop((transaction, number), None)

    def discard(self, transaction: str | None = None) -> None:
        """Roll back and close the DuckDB connections kept open for one prepared transaction, or for all."""
        with self._lock:
            for key in [key for key in self._connections if transaction in (None, key[0])]:
                self._large.discard(key)
                roll_back_and_close(self._connections.pop(key), self._memory)
            if transaction is None:
                self._deferred_since_s = None

    def defers_checkpoint(self) -> bool:
        """Return whether a due automatic checkpoint should wait, because it would discard large writes."""
        with self._lock:
            if not self._large:
                return False
            if self._deferred_since_s is None:
                self._deferred_since_s = self._clock()
            return self._clock() - self._deferred_since_s < CHECKPOINT_DELAY_S


def roll_back_and_close(connection: duck.Connection, memory: MemoryBudget) -> None:
    """Roll back a staged connection's transaction, ignoring errors, and close the connection."""
    with memory.reserve(), suppress(Error):  # A failed COMMIT has already ended the transaction.
        duck.clean_up(connection, "ROLLBACK")
    connection.close()
