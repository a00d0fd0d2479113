"""Detects write conflicts under snapshot isolation, by the first-updater-wins rule.

DuckDB detects most conflicts on a row, but not an update against a concurrent delete. duckraft detects all of them
at lock granularity: one key, or all of a table's rows on a shard. No transaction can therefore write what a commit
after its snapshot has written. Nothing is recorded while there are no snapshots.
"""

from __future__ import annotations

import threading
from collections.abc import Hashable, Iterable

LockTarget = tuple[Hashable, Hashable | None]
"""A lock target is the resource for a table's rows on a shard, and a key or None for all rows."""


class Snapshots:
    """This thread-safe class records what has been written since the oldest open snapshot."""

    def __init__(self) -> None:
        self._held: list[int] = []
        self._keys: dict[LockTarget, int] = {}
        self._parts: dict[Hashable, int] = {}
        self._lock = threading.Lock()

    def hold(self, snapshot: int) -> None:
        """Register a snapshot, identified by the number of the last commit that it sees."""
        with self._lock:
            self._held.append(snapshot)

    def release_held(self, snapshot: int) -> None:
        """Unregister a snapshot when its transaction ends."""
        with self._lock:
            self._held.remove(snapshot)
            if not self._held:
                self._keys.clear()
                self._parts.clear()

    def changed(self, commit: int, locked: Iterable[LockTarget]) -> None:
        """Record the keys that a commit wrote, so that older open snapshots can detect write conflicts.

        The commit must still hold its locks.
        """
        if not self._held:
            return
        with self._lock:
            for whole, key in locked:
                self._keys[whole, key] = self._parts[whole] = commit

    def changed_since(self, snapshot: int) -> list[Hashable]:
        """Return the lock resources, such as a table's rows on a shard, that were written after an open snapshot."""
        with self._lock:
            return [whole for whole, commit in self._parts.items() if commit > snapshot]

    def is_stale(self, snapshot: int, whole: Hashable, key: Hashable | None) -> bool:
        """Return whether a key, or for None any row of the resource `whole`, was written after the snapshot."""
        if key is None:
            return self._parts.get(whole, 0) > snapshot
        return max(self._keys.get((whole, key), 0), self._keys.get((whole, None), 0)) > snapshot
