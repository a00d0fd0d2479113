"""The result cache stores query results, each with the database state that produced it.

The cache is thread-safe, never exceeds its size (keys included), and evicts the least recently used entry first.
`executor/queries/result_cache.py` builds the keys and decides whether an entry is still valid.
"""

from __future__ import annotations

import sys
import threading
from collections import Counter, OrderedDict
from collections.abc import Hashable

from ...lazy import dataclass
from .cached_result import CachedResult

_MAX_ENTRY_DIVISOR = 8
"""One result may use at most 1/N of the cache, so that a large result cannot evict all other entries."""
_ENTRY_BYTES = 1024
_PART_BYTES = 256
"""These are upper bounds on Python's overhead per entry, and per column or shard of an entry."""


@dataclass(frozen=True, slots=True)
class Key:
    """A cache key combines the `query` (text, parameters and settings) with the reader's row format."""

    query: str
    form: Hashable


@dataclass(frozen=True, slots=True)
class Entry:
    """An `Entry` holds a query's cached result, or hints on how to cache it.

    `shards` has (number, write count) for each shard that the result depends on. `is_taken` means that the reader
    fetches all rows at once and bypasses the copy, so caching must prefetch them. `is_large` means that prefetching was
    tried and the result was too large.
    """

    answer: CachedResult | None
    shards: tuple[tuple[int, int], ...] = ()
    is_taken: bool = False
    is_large: bool = False
    groups: Hashable = ()
    """For distributed tables, these are the data versions of the groups before the query began."""


class ResultCache:
    """This is one node's result cache. `outcomes` counts queries by `hit`, `miss` and `bypass`."""

    def __init__(self) -> None:
        self.size_bytes = 0
        self.used_bytes = 0
        self.evictions = 0
        self.outcomes: Counter[str] = Counter()
        self._entries: OrderedDict[Key, tuple[Entry, int]] = OrderedDict()
        self._schema_version: object = None
        self._lock = threading.Lock()

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def max_entry_bytes(self) -> int:
        """Return the maximum size of one cached result."""
        return self.size_bytes // _MAX_ENTRY_DIVISOR

    def resize(self, size_bytes: int) -> None:
        """Set the capacity and evict entries as needed. A size of 0 disables the cache."""
        with self._lock:
            self.size_bytes = size_bytes
            self._evict()

    def count(self, outcome: str) -> None:
        """Count a cache hit, miss or bypass."""
        with self._lock:
            self.outcomes[outcome] += 1

    def get(self, key: Key, definitions: object) -> Entry | None:
        """Return the entry for a key, or None. A change of `definitions`, the schema version, clears the cache."""
        with self._lock:
            if definitions != self._schema_version:
                self._entries.clear()
                self._schema_version, self.used_bytes = definitions, 0
            if key not in self._entries:
                return None
            self._entries.move_to_end(key)
            return self._entries[key][0]

    def peek_all_formats(self, query: str, schema_version: object) -> list[Entry]:
        """Return a query's cached results in all row formats, without updating the LRU order."""
        with self._lock:
            is_current = schema_version == self._schema_version
            return [entry for key, (entry, _) in self._entries.items() if is_current and key.query == query]

    def put(self, key: Key, schema_version: object, entry: Entry) -> None:
        """Store an entry, unless it is too large or the schema has changed."""
        size = _ENTRY_BYTES + sys.getsizeof(key.query) + _PART_BYTES * len(entry.shards)
        if entry.answer is not None:
            size += entry.answer.size_bytes
            size += sum(_PART_BYTES + len(column.name) + len(column.type) for column in entry.answer.columns)
        with self._lock:
            if schema_version != self._schema_version or size > self.size_bytes:
                return
            self.used_bytes += size - self._entries.pop(key, (entry, 0))[1]
            self._entries[key] = entry, size
            self._evict()

    def _evict(self) -> None:
        """Evict the least recently used entries until the cache fits its capacity."""
        while self.used_bytes > self.size_bytes:
            self.used_bytes -= self._entries.popitem(last=False)[1][1]
            self.evictions += 1
