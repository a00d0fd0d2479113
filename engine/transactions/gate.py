"""The gate between commits and snapshots: two rooms of which only one is open.

A commit makes its changes visible on one shard after another; a snapshot looks at one shard after another. While one
kind is inside, the other waits, so that a snapshot shows a commit on all of its shards or on none, and shows no commit
without those that ended before it began. Any number of commits, or any number of snapshots, are inside at once.
Promises: neither kind starves. Waiting is short: nobody waits for a disk, a lock or a user inside.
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
    """Safe for threads.

    show, show_now: have DuckDB show all that is committed on some shards, or for None on all. A snapshot calls the
    first before it keeps anybody waiting, and inside the second, which waits for no commit, for what came meanwhile:
    nothing can come then. is_held_up: whether the second would wait for a checkpoint; then the snapshot begins anew.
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
        """How many commits have begun so far. With the same number at two moments, no commit has begun in between."""
        return self._commits

    @property
    def quiet(self) -> bool:
        """Whether no commit is being made visible now."""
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
        """While a commit makes its changes visible. Gives its number: later commits have greater ones."""
        number = self._enter(_Room.COMMITS)
        try:
            yield number
        finally:
            self._leave()

    @contextmanager
    def snapshot(self, numbers: Collection[int] | None = None) -> Iterator[int]:
        """While a snapshot looks at these shards, or for None at all. Gives the number of the last commit in it.

        Raises errors.Error if one of them cannot show what is committed.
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
        """An empty gate is for whom it was opened; a newcomer does not join others while the other room waits."""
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
