"""Which shard keys of some tables were written, for who copies their rows elsewhere.

Promises: a key is told only after the change shows, and every change that ends while a watch is whole is told once:
nothing is written that was not locked. Keys that were locked and left as they were are told, too. Safe for threads.
Leaves to others: what is done about them (`cluster/resharding/protocol/rules.py`).
"""

from __future__ import annotations

import threading
from collections.abc import Hashable, Iterable, Mapping
from contextlib import AbstractContextManager
from typing import cast

from .snapshots import Locked

MOST_KEYS = 200_000
"""More are told as any: comparing all rows is faster then."""


class Watch:
    """tables: by the schema and name of each, folded, under which number its keys are told.

    is_whole: False once changes may have passed it by.
    """

    def __init__(self, tables: Mapping[tuple[str, str], int]) -> None:
        self._numbers = {("rows", *name): number for name, number in tables.items()}
        self.tables = tables
        self._written: dict[int, set[Hashable] | None] = {}
        self._lock = threading.Lock()
        self.is_whole = True

    def note(self, locked: Iterable[Locked]) -> None:
        """A transaction that has ended held these exclusively."""
        for whole, key in locked:
            number = self._numbers.get(cast("tuple[str, str, str]", whole)[:3])
            if number is None:
                continue
            with self._lock:
                keys = self._written.setdefault(number, set())
                if keys is None or key is None or len(keys) >= MOST_KEYS:
                    self._written[number] = None
                else:
                    keys.add(key)

    def take(self) -> Mapping[int, set[Hashable] | None]:
        """What was noted since the last call; None for any key."""
        with self._lock:
            written, self._written = self._written, {}
        return written


class Watches:
    """Those of a database."""

    def __init__(self) -> None:
        self.all: tuple[Watch, ...] = ()
        self._lock = threading.Lock()

    def covers(self, table: tuple[str, str]) -> bool:
        """Whether the writes of a table are being copied."""
        return any(table in watch.tables for watch in self.all)

    def unchanged(self) -> AbstractContextManager[object]:
        """Keep watches from beginning or ending during a short block."""
        return self._lock

    def begin(self, tables: Mapping[tuple[str, str], int]) -> Watch:
        """One more."""
        watch = Watch(tables)
        with self._lock:
            self.all = (*self.all, watch)
        return watch

    def end(self, watch: Watch | None = None) -> None:
        """End one or, since rows may change by another way than transactions of this process, all."""
        with self._lock:
            for ended in self.all if watch is None else (watch,):
                ended.is_whole = False
            self.all = tuple(one for one in self.all if one.is_whole)
