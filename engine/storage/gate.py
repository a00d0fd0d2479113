"""The commit gate admits either commits or snapshots, but never both at once.

Commits become visible one shard at a time, and snapshots are taken one shard at a time. Because the two exclude each
other, a snapshot sees a commit on all of its shards or on none, and also sees every commit that ended before that one
began. Any number of commits, or any number of snapshots, may be inside together.

Neither kind starves. Waits are short, because no thread inside waits for a disk, a lock or a client.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from enum import IntEnum

Flush = Callable[[Collection[int] | None], None]


class _Side(IntEnum):
    """A `_Side` is one of the two kinds of work that exclude each other in the gate."""

    COMMITS = 0
    SNAPSHOTS = 1


class CommitGate:
    """The `CommitGate` keeps commits and snapshots apart. It is thread-safe.

    `flush` and `flush_now` flush the committed writes of the given shards (None for all) to DuckDB. A snapshot calls
    `flush` before it enters the gate. Inside, where no commit can arrive, it calls `flush_now` for the remainder, which
    must not wait for a commit. `flush_would_block` returns whether `flush_now` would wait for a checkpoint, in which
    case the snapshot starts over.
    """

    def __init__(
        self,
        flush: Flush = lambda _: None,
        flush_now: Flush = lambda _: None,
        flush_would_block: Callable[[Collection[int] | None], bool] = lambda _: False,
    ) -> None:
        self._flush_would_block = flush_would_block
        self._flush = flush
        self._flush_now = flush_now
        self._changed = threading.Condition(threading.Lock())
        self._inside = 0
        self._open = _Side.COMMITS
        self._waiting = {_Side.COMMITS: 0, _Side.SNAPSHOTS: 0}
        self._commits = 0

    @property
    def commits(self) -> int:
        """Return the number of commits begun so far. If two calls agree, no commit began between them."""
        return self._commits

    @property
    def quiet(self) -> bool:
        """Return whether no commit is currently being made visible."""
        return self._open is not _Side.COMMITS or not self._inside

    def try_commit(self, apply: Callable[[int], None]) -> bool:
        """Call `apply` with a new commit number while snapshots are blocked; return False instead of waiting."""
        with self._changed:
            if not self._may_enter(_Side.COMMITS, _Side.SNAPSHOTS):
                return False
            number = self._occupy(_Side.COMMITS)
        try:
            apply(number)
        finally:
            self._leave()
        return True

    @contextmanager
    def committing(self) -> Iterator[int]:
        """Block new snapshots while a commit makes its writes visible, and yield its increasing commit number."""
        number = self._enter(_Side.COMMITS)
        try:
            yield number
        finally:
            self._leave()

    @contextmanager
    def snapshot(self, numbers: Collection[int] | None = None) -> Iterator[int]:
        """Flush these shards (None for all), and block commits while the caller takes a snapshot of them.

        Yield the number of the last visible commit. Raises errors.Error if a shard's committed writes cannot be
        flushed.
        """
        while True:
            self._flush(numbers)
            number = self._enter(_Side.SNAPSHOTS)
            if not self._flush_would_block(numbers):
                break
            self._leave()
        try:
            self._flush_now(numbers)
            yield number
        finally:
            self._leave()

    def _enter(self, side: _Side) -> int:
        """Wait until a commit or snapshot may run without the other kind, and return the latest commit number."""
        other = _Side.SNAPSHOTS if side is _Side.COMMITS else _Side.COMMITS
        with self._changed:
            if not self._may_enter(side, other):
                self._waiting[side] += 1
                try:
                    while not self._may_enter(side, other):
                        self._changed.wait()
                finally:
                    self._waiting[side] -= 1
            return self._occupy(side)

    def _occupy(self, side: _Side) -> int:
        """Count a thread as inside the gate, and return the latest commit number, which a commit increments."""
        self._open = side
        self._inside += 1
        if side is _Side.COMMITS:
            self._commits += 1
        return self._commits

    def _may_enter(self, side: _Side, other: _Side) -> bool:
        """Return whether a commit or snapshot may start now, given that the two kinds exclude each other.

        An empty gate prefers the kind that it was opened for. A newcomer does not join an occupied gate while the other
        kind is waiting.
        """
        if self._open is side:
            return not self._waiting[other] or not self._inside
        return not self._inside and not self._waiting[other]

    def _leave(self) -> None:
        """Count a commit or snapshot as finished. The last of its kind lets waiters of the other kind run."""
        with self._changed:
            self._inside -= 1
            if self._inside:
                return
            other = _Side.SNAPSHOTS if self._open is _Side.COMMITS else _Side.COMMITS
            if self._waiting[other]:
                self._open = other
            if any(self._waiting.values()):
                self._changed.notify_all()
