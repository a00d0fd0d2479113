"""The shard mutex keeps commits off a shard, for a checkpoint, a compaction step or replay."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from ..tasks import Signal


class ShardMutex:
    """A `ShardMutex` gives exclusive use of a shard: running commits finish first, and new ones wait before logging."""

    def __init__(self, admission: threading.Condition) -> None:
        self.is_held = False
        self.admits_write_sets = False
        self.last_commit = Signal(is_set=True)
        """This signal is set when the shard's most recently logged commit has ended."""
        self._admission = admission

    def __enter__(self) -> None:
        with self._admission:
            self._admission.wait_for(lambda: not self.is_held)
            self.is_held = True
        try:
            self.last_commit.wait()
        except BaseException:
            self.__exit__()
            raise

    @contextmanager
    def admitting_write_sets(self) -> Iterator[None]:
        """Admit memtable-only commits during the block, and wait for them on exit. The caller holds the mutex."""
        with self._admission:
            self.admits_write_sets = True
            self._admission.notify_all()
        try:
            yield
        finally:
            with self._admission:
                self.admits_write_sets = False
            self.last_commit.wait()

    def excludes(self, *, is_write_set: bool) -> bool:
        """Return whether the mutex blocks a commit. Its holder may let those pass that only write the memtable."""
        return self.is_held and not (self.admits_write_sets and is_write_set)

    def __exit__(self, *_: object) -> None:
        with self._admission:
            self.is_held = False
            self._admission.notify_all()
