"""A watch records which shard keys of some tables are written while resharding copies their rows.

A key is reported only after its write is visible. Because every write takes a lock, each write that ends while a watch
is intact is reported once. Keys that were locked but not changed are reported too. The classes are thread-safe.
`cluster/resharding/protocol/rules.py` acts on the keys.
"""

from __future__ import annotations

import threading
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from typing import Any, cast

from .snapshots import LockTarget

MAX_KEYS = 200_000
"""Beyond this many keys, all keys are reported as written, because comparing all rows is then faster."""
BATCH_BACKLOG = 20_000
"""Below this many rows, slowing batches would only delay the cutover, which waits for open transactions."""


class Watch:
    """A `Watch` collects the written shard keys of some tables.

    `tables` maps each lowercase (schema, name) to the number under which its keys are reported. `is_whole` becomes
    false once the watch may have missed writes.
    """

    def __init__(self, tables: Mapping[tuple[str, str], int]) -> None:
        self._numbers = {("rows", *name): number for name, number in tables.items()}
        self.tables = tables
        self._written: dict[int, set[Hashable] | None] = {}
        self._lock = threading.Lock()
        self.is_whole = True
        self.is_following = False
        """This is false during the backfill, until keys are first taken."""
        self.backlog = 0
        """This counts the writes, each of a row or more, since the keys were last taken."""

    def note(self, locked: Iterable[LockTarget]) -> None:
        """Record the shard keys that a finished transaction locked for writing, in the tables being resharded."""
        for whole, key in locked:
            number = self._numbers.get(cast("tuple[str, str, str]", whole)[:3])
            if number is None:
                continue
            with self._lock:
                self.backlog += 1
                keys = self._written.setdefault(number, set())
                if keys is None or key is None or len(keys) >= MAX_KEYS:
                    self._written[number] = None
                else:
                    keys.add(key)

    def take(self) -> Mapping[int, set[Hashable] | None]:
        """Return and clear the shard keys written since the last call, by table number. None means any key."""
        with self._lock:
            written, self._written, self.backlog = self._written, {}, 0
            self.is_following = True
        return written


class Watches:
    """This class is the registry of a database's active watches."""

    def __init__(self) -> None:
        self.all: tuple[Watch, ...] = ()
        self.claims: dict[int, Any] = {}
        """Each resharding task keeps its claim on this database here, which has its watch."""
        self._turns: dict[int, threading.RLock] = {}
        self._lock = threading.Lock()

    def turn(self, task: int) -> AbstractContextManager[object]:
        """Return the lock under which the requests of a resharding task run one at a time."""
        return self._turns.setdefault(task, threading.RLock())

    def covers(self, table: tuple[str, str]) -> bool:
        """Return whether resharding is recording which shard keys of a table are written."""
        return any(table in watch.tables for watch in self.all)

    def is_behind(self, table: tuple[str, str]) -> bool:
        """Return whether resharding, after its backfill, cannot keep up with the batches of a table."""
        return any(
            watch.is_following and watch.backlog >= BATCH_BACKLOG and table in watch.tables
            for watch in self.all
        )

    @contextmanager
    def unchanged(self) -> Iterator[list[Collection[tuple[str, str]]]]:
        """Yield the tables of each watch, and keep watches from beginning or ending meanwhile."""
        with self._lock:
            yield [watch.tables for watch in self.all]

    def begin(self, tables: Mapping[tuple[str, str], int]) -> Watch:
        """Start recording which shard keys of these tables are written, and return the recorder."""
        watch = Watch(tables)
        with self._lock:
            self.all = (*self.all, watch)
        return watch

    def end(self, watch: Watch | None = None) -> None:
        """Stop one recorder of written shard keys, or all for None, and mark it as incomplete.

        All must stop when rows may change outside this process's transactions.
        """
        with self._lock:
            for ended in self.all if watch is None else (watch,):
                ended.is_whole = False
            self.all = tuple(watch for watch in self.all if watch.is_whole)
