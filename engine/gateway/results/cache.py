"""The result cache: answers of queries, each with the state of the database that it came from.

Promises: it never holds more bytes than its size, keys included; what was used least recently leaves first. Safe for
threads.
Leaves to others: what a key must tell apart, and whether a state still holds (`executor/queries/result_cache.py`).
"""

from __future__ import annotations

import sys
import threading
from collections import Counter, OrderedDict
from collections.abc import Hashable

from ...lazy import dataclass
from .answers import Answer

_SHARE = 8
"""One answer may take this part of the cache: no large one pushes out all others."""
_ENTRY_BYTES = 1024
_PART_BYTES = 256
"""What Python takes at most for an entry, and for each of its columns and shards."""


@dataclass(frozen=True, slots=True)
class Key:
    """query: its text, parameters and settings. form: in which its reader wants rows."""

    query: str
    form: Hashable


@dataclass(frozen=True, slots=True)
class Entry:
    """What is known of a query.

    shards: (number, how often it had been changed) of those that the answer depends on. is_taken: its reader takes all
    rows at once, past any copy, so they must be read ahead for one. is_large: that was tried, and in vain.
    """

    answer: Answer | None
    shards: tuple[tuple[int, int], ...] = ()
    is_taken: bool = False
    is_large: bool = False
    groups: Hashable = ()
    """For distributed tables, these are the data versions of the groups before the query began."""


class ResultCache:
    """That of one node. outcomes: how often a query was a `hit`, a `miss`, or was passed over: a `bypass`."""

    def __init__(self) -> None:
        self.size_bytes = 0
        self.used_bytes = 0
        self.evictions = 0
        self.outcomes: Counter[str] = Counter()
        self._entries: OrderedDict[Key, tuple[Entry, int]] = OrderedDict()
        self._definitions: object = None
        self._lock = threading.Lock()

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def most_bytes(self) -> int:
        """What one answer may take."""
        return self.size_bytes // _SHARE

    def resize(self, size_bytes: int) -> None:
        """Hold so much from now on; nothing for 0."""
        with self._lock:
            self.size_bytes = size_bytes
            self._make_room()

    def count(self, outcome: str) -> None:
        """A query has come to this."""
        with self._lock:
            self.outcomes[outcome] += 1

    def get(self, key: Key, definitions: object) -> Entry | None:
        """What was kept under a key. definitions: stands for those in force; what others gave is dropped."""
        with self._lock:
            if definitions != self._definitions:
                self._entries.clear()
                self._definitions, self.used_bytes = definitions, 0
            if key not in self._entries:
                return None
            self._entries.move_to_end(key)
            return self._entries[key][0]

    def in_any_form(self, query: str, definitions: object) -> list[Entry]:
        """What was kept of a query for any reader. That does not count as a use."""
        with self._lock:
            is_current = definitions == self._definitions
            return [entry for key, (entry, _) in self._entries.items() if is_current and key.query == query]

    def put(self, key: Key, definitions: object, entry: Entry) -> None:
        """Keep something, unless it is too large or other definitions have come into force."""
        size = _ENTRY_BYTES + sys.getsizeof(key.query) + _PART_BYTES * len(entry.shards)
        if entry.answer is not None:
            size += entry.answer.size_bytes
            size += sum(_PART_BYTES + len(one.name) + len(one.type) for one in entry.answer.columns)
        with self._lock:
            if definitions != self._definitions or size > self.size_bytes:
                return
            self.used_bytes += size - self._entries.pop(key, (entry, 0))[1]
            self._entries[key] = entry, size
            self._make_room()

    def _make_room(self) -> None:
        while self.used_bytes > self.size_bytes:
            self.used_bytes -= self._entries.popitem(last=False)[1][1]
            self.evictions += 1
