"""Which shards of the database have changed since they were last looked at.

Whoever writes to shards says so for as long as it writes (`changing`), so that what was derived from their rows, such
as statistics and the plans made with them, is known to be good or not. Who holds the write lock and has said nothing
when giving it up counts as one that has changed every shard.
Promises: if `changes` gives the same number before and after something was read, no change of that shard was committed
in between. Safe for threads.
"""

from __future__ import annotations

import os
import threading
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from ..interruption import CancellableLock


class _Told(threading.local):
    count = 0


class ShardVersions:
    """How often each shard of the database was changed, and which are being changed now."""

    def __init__(self) -> None:
        self._changes: Counter[int] = Counter()
        self._writers: Counter[int] = Counter()
        self._total = 0
        self._of_all = 0
        self._nonce = os.urandom(8).hex()
        self._told = _Told()
        self._lock = threading.Lock()

    @property
    def total(self) -> int:
        """How many changes have ended."""
        return self._total

    @property
    def token(self) -> str | None:
        """No other state of any database has this text. It is None while a shard is being changed."""
        with self._lock:
            return None if any(self._writers.values()) else f"{self._nonce}.{self._total}"

    @property
    def is_changing(self) -> bool:
        """Whether a change of a shard has begun, and not ended."""
        with self._lock:
            return any(self._writers.values())

    @contextmanager
    def changing(self, numbers: Iterable[int]) -> Iterator[None]:
        """For as long as these shards of the database are written to, commit or rollback included."""
        changed = list(numbers)
        with self._lock:
            for number in changed:
                self._writers[number] += 1
        self._told.count += 1
        try:
            yield
        finally:
            with self._lock:
                for number in changed:
                    self._changes[number] += 1
                    self._writers[number] -= 1
                self._total += 1

    @property
    def told(self) -> int:
        """How often this thread has said which shards are changing."""
        return self._told.count

    def all_changed(self) -> None:
        """Nobody knows which shards were changed."""
        with self._lock:
            self._of_all += 1
            self._total += 1

    def changes(self, number: int) -> int | None:
        """How often a shard was changed; None while it is being changed."""
        with self._lock:
            return None if self._writers[number] else self._changes[number] + self._of_all

    def unchanged(self, known: Iterable[tuple[int, int]]) -> bool:
        """Whether each of these (shard, number of changes) still holds."""
        return all(self.changes(number) == changes for number, changes in known)


class Changes:
    """How often something other than rows was changed. Any number of threads may be inside the block that does it."""

    def __init__(self) -> None:
        self._begun = self._ended = 0
        self._lock = threading.Lock()

    @property
    def count(self) -> int | None:
        """The same number at two moments only if no change was under way in between; None while one is."""
        with self._lock:
            return self._ended if self._ended == self._begun else None

    def __enter__(self) -> None:
        with self._lock:
            self._begun += 1

    def __exit__(self, *exception: object) -> None:
        with self._lock:
            self._ended += 1


class WriteLock(CancellableLock):
    """The lock that everybody holds who changes data or definitions. One thread may take it several times."""

    def __init__(self, versions: ShardVersions) -> None:
        super().__init__()
        self.turns = Changes()
        """How often it was held."""
        self._versions = versions
        self._depth = 0
        self._told = 0
        self._holder = 0

    @property
    def is_mine(self) -> bool:
        """Whether the calling thread holds the lock."""
        return self._holder == threading.get_ident()

    def __enter__(self) -> None:
        super().__enter__()
        self.turns.__enter__()
        self._depth += 1
        if self._depth == 1:
            self._told, self._holder = self._versions.told, threading.get_ident()

    def __exit__(self, *exception: object) -> None:
        self._depth -= 1
        if self._depth == 0:
            self._holder = 0
            if self._versions.told == self._told:
                self._versions.all_changed()
        self.turns.__exit__()
        super().__exit__(*exception)
