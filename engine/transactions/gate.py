"""This module implements the commit gate, which admits either commits or snapshots, but never both at once.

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

Show = Callable[[Collection[int] | None], None]


class _Room(IntEnum):
    COMMITS = 0
    SNAPSHOTS = 1


class CommitGate:
    """The `CommitGate` keeps commits and snapshots apart. It is thread-safe.

    `show` and `show_now` flush the committed writes of the given shards (None for all) to DuckDB. A snapshot calls
    `show` before it enters the gate. Inside, where no commit can arrive, it calls `show_now` for the remainder, which
    must not wait for a commit. `is_held_up` returns whether `show_now` would wait for a checkpoint, in which case the
    snapshot starts over.
    """

    def __init__(
        self,
        show: Show = lambda _: None,
        show_now: Show = lambda _: None,
        is_held_up: Callable[[Collection[int] | None], bool] = lambda _: False,
    ) -> None:
        self._is_held_up = is_held_up
        self._show = show
        self._show_now = show_now
        self._changed = threading.Condition(threading.Lock())
        self._inside = 0
        self._open = _Room.COMMITS
        self._waiting = {_Room.COMMITS: 0, _Room.SNAPSHOTS: 0}
        self._commits = 0

    @property
    def commits(self) -> int:
        """Return the number of commits begun so far. If two calls agree, no commit began between them."""
        return self._commits

    @property
    def quiet(self) -> bool:
        """Return whether no commit is currently being made visible."""
        return self._open is not _Room.COMMITS or not self._inside

    def try_commit(self, apply: Callable[[int], None]) -> bool:
        """Call a function as the block of `committing`, or return False if that would have to wait."""
        with self._changed:
            if not self._may_enter(_Room.COMMITS, _Room.SNAPSHOTS):
                return False
            number = self._occupy(_Room.COMMITS)
        try:
            apply(number)
        finally:
            self._leave()
        return True

    @contextmanager
    def committing(self) -> Iterator[int]:
        """Hold the gate while a commit makes its writes visible. Yield the commit's number, which always increases."""
        number = self._enter(_Room.COMMITS)
        try:
            yield number
        finally:
            self._leave()

    @contextmanager
    def snapshot(self, numbers: Collection[int] | None = None) -> Iterator[int]:
        """Hold the gate for a snapshot of these shards (None for all), and yield the number of its last commit.

        Raises errors.Error if a shard's committed writes cannot be flushed.
        """
        while True:
            self._show(numbers)
            number = self._enter(_Room.SNAPSHOTS)
            if not self._is_held_up(numbers):
                break
            self._leave()
        try:
            self._show_now(numbers)
            yield number
        finally:
            self._leave()

    def _enter(self, room: _Room) -> int:
        other = _Room.SNAPSHOTS if room is _Room.COMMITS else _Room.COMMITS
        with self._changed:
            if not self._may_enter(room, other):
                self._waiting[room] += 1
                try:
                    while not self._may_enter(room, other):
                        self._changed.wait()
                finally:
                    self._waiting[room] -= 1
            return self._occupy(room)

    def _occupy(self, room: _Room) -> int:
        self._open = room
        self._inside += 1
        if room is _Room.COMMITS:
            self._commits += 1
        return self._commits

    def _may_enter(self, room: _Room, other: _Room) -> bool:
        """Return whether a thread of this kind may enter.

        An empty gate prefers the kind that it was opened for. A newcomer does not join an occupied gate while the other
        kind is waiting.
        """
        if self._open is room:
            return not self._waiting[other] or not self._inside
        return not self._inside and not self._waiting[other]

    def _leave(self) -> None:
        with self._changed:
            self._inside -= 1
            if self._inside:
                return
            other = _Room.SNAPSHOTS if self._open is _Room.COMMITS else _Room.COMMITS
            if self._waiting[other]:
                self._open = other
            if any(self._waiting.values()):
                self._changed.notify_all()
