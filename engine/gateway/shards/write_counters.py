"""Counts the writes to each shard, so that derived data such as statistics and plans can be validated.

A writer declares its shards for the duration of the write (`changing`). A thread that releases the write lock without
having declared any is assumed to have changed every shard.

If `changes` returns the same number before and after a read, no write to that shard has committed in between. All
classes are thread-safe.
"""

from __future__ import annotations

import os
import threading
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from ...interruption import CancellableLock, Running, current


class _ThreadCounter(threading.local):
    """This counter has a separate value in each thread, starting at 0."""

    count = 0


class ShardVersions:
    """This class tracks the write count of each database shard, and which shards are being written now."""

    def __init__(self) -> None:
        self._changes: Counter[int] = Counter()
        self._writers: Counter[int] = Counter()
        self._total = 0
        self._global_changes = 0
        self._nonce = os.urandom(8).hex()
        self._declared_writes = _ThreadCounter()
        self._lock = threading.Lock()

    @property
    def total(self) -> int:
        """Return the number of finished writes to any shard."""
        return self._total

    @property
    def token(self) -> str | None:
        """Return a string that is unique to this state of this database, or None while a shard is being written."""
        with self._lock:
            return None if any(self._writers.values()) else f"{self._nonce}.{self._total}"

    @property
    def is_changing(self) -> bool:
        """Return whether a write to any shard is in progress."""
        with self._lock:
            return any(self._writers.values())

    @contextmanager
    def changing(self, numbers: Iterable[int]) -> Iterator[None]:
        """Mark these database shards as being written during the block, which must include the commit or rollback."""
        changed = list(numbers)
        with self._lock:
            for number in changed:
                self._writers[number] += 1
        self._declared_writes.count += 1
        try:
            yield
        finally:
            with self._lock:
                for number in changed:
                    self._changes[number] += 1
                    self._writers[number] -= 1
                self._total += 1

    @property
    def declared_writes(self) -> int:
        """Return how many shard writes the calling thread has declared with `changing`."""
        return self._declared_writes.count

    def all_changed(self) -> None:
        """Count a write to every shard, because the affected shards are unknown."""
        with self._lock:
            self._global_changes += 1
            self._total += 1

    def changes(self, number: int) -> int | None:
        """Return the write count of a shard, or None while it is being written."""
        with self._lock:
            return None if self._writers[number] else self._changes[number] + self._global_changes

    def unchanged(self, known: Iterable[tuple[int, int]]) -> bool:
        """Return whether all these (shard, write count) pairs are still current."""
        return all(self.changes(number) == changes for number, changes in known)


class ChangeCounter:
    """This context manager counts changes to something other than rows. Any number of threads may be inside it."""

    def __init__(self) -> None:
        self._begun = self._ended = 0
        self._lock = threading.Lock()

    @property
    def count(self) -> int | None:
        """Return how many `with` blocks of this counter have ended, or None while one is open."""
        with self._lock:
            return self._ended if self._ended == self._begun else None

    def __enter__(self) -> None:
        with self._lock:
            self._begun += 1

    def __exit__(self, *exception: object) -> None:
        with self._lock:
            self._ended += 1


class WriteLock(CancellableLock):
    """This is the gateway's reentrant write lock, which serializes changes to the schema and the catalog."""

    def __init__(self, versions: ShardVersions) -> None:
        super().__init__()
        self.turns = ChangeCounter()
        """This counts how often the lock has been held."""
        self.owner: Running | None = None
        self.waiters: set[Running | None] = set()
        """These statements hold and await the lock, for deadlock detection. None stands for background threads."""
        self._versions = versions
        self._depth = 0
        self._declared_writes = 0
        self._holder = 0

    @property
    def is_held_by_me(self) -> bool:
        """Return whether the calling thread holds the lock."""
        return self._holder == threading.get_ident()

    def __enter__(self) -> None:
        self.waiters.add(running := current())
        try:
            super().__enter__()
        finally:
            self.waiters.discard(running)
        self.turns.__enter__()
        self._depth += 1
        if self._depth == 1:
            self.owner = running
            self._declared_writes, self._holder = self._versions.declared_writes, threading.get_ident()

    def __exit__(self, *exception: object) -> None:
        self._depth -= 1
        if self._depth == 0:
            self._holder, self.owner = 0, None
            if self._versions.declared_writes == self._declared_writes:
                self._versions.all_changed()
        self.turns.__exit__()
        super().__exit__(*exception)
