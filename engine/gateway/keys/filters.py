"""Which shards may have a value of a unique key, told without asking them.

A filter is in memory only: the hashes of the values that each shard had when it was made, four bytes a row, and of
those that came since. So a new value costs no query, and a load feeds no index. What is deleted stays in it.
Promises: a shard that is not told has no such row, committed or not, provided that whoever gives a row a value holds
its lock, then calls `note`; or holds that of all values, then calls `forget`. Safe for threads.
Leaves to others: whether a shard that is told has the value (`finder.py`).
"""

from __future__ import annotations

import hashlib
import threading
from array import array
from bisect import bisect_left
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from ...catalog.model import Table
from ...shards.definitions import row_counts
from ...storage import duck
from ...transactions.key_locks import locked_values
from ...transactions.watches import Watch
from .finder import all_shards, asking
from .kept import Unique, Value

if TYPE_CHECKING:
    from ..gateway import Gateway

MOST_ROWS = 1 << 26
"""A larger table has no filter: it would take more than 256 MB."""

_ROWS_PER_ASK = 1 << 15
"""Making a filter takes as long as some thirty scans of the key. So one is made when it has been asked for once for
every so many rows, and at the latest after `_MOST_ASKS`."""
_MOST_ASKS = 32
_FEWEST_NOTED = 1 << 16
_BATCH_ROWS = 1 << 20
_ANYWHERE = -1


@dataclass(slots=True, eq=False)
class _Filter:
    """hashes: by shard, ascending; None until they are read. noted: by hash, a bit for each shard to which it came.

    rows: how many the table had when they were counted.
    """

    rows: int | None = None
    asks: int = 0
    is_begun: bool = False
    hashes: list[array[int]] | None = None
    noted: dict[int, int] = field(default_factory=dict)


class Filters:
    """Those of a database."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._lock = threading.Lock()
        self._filters: dict[tuple[tuple[str, str], str], _Filter] = {}
        self._tables: Mapping[tuple[str, str], Table] = {}
        self._watch: Watch | None = None

    def shards(self, unique: Unique, value: Value) -> list[int] | None:
        """The shards that may have a value; None if there is no filter. Raises errors.Error."""
        known = self._filter(unique)
        if known is None:
            return None
        if known.hashes is None:
            self._make_if_due(unique, known)
        if known.hashes is None or self._filter(unique) is not known:
            return None
        wanted = _hash(value)
        bits = known.noted.get(wanted, 0)
        return [
            shard
            for shard, hashes in enumerate(known.hashes)
            if bits >> shard & 1
            or ((at := bisect_left(hashes, wanted)) < len(hashes) and hashes[at] == wanted)
        ]

    def note(self, unique: Unique, placed: Iterable[tuple[int, Value]]) -> None:
        """Values come to these shards."""
        known = self._filters.get(_name(unique))
        if known is None or not known.is_begun:
            return
        with self._lock:
            for shard, value in placed:
                hashed = _hash(value)
                known.noted[hashed] = known.noted.get(hashed, 0) | 1 << shard
        if len(known.noted) > _FEWEST_NOTED + (known.rows or 0) // 16:
            self.forget(unique)  # Each takes twenty times the room that it will have in the next one.

    def forget(self, unique: Unique) -> None:
        """Any value may come to any shard."""
        self._filters.pop(_name(unique), None)

    def _filter(self, unique: Unique) -> _Filter | None:
        """That of a key, perhaps empty; None where rows change by a replay, which tells nobody."""
        gateway = self._gateway
        if self._tables is not gateway.catalog.tables or self._watch is None or not self._watch.is_whole:
            with self._lock:
                self._filters = {}
                if self._watch is None or not self._watch.is_whole:
                    self._watch = gateway.transactions.watches.begin({})
                if gateway.cluster is not None and not gateway.cluster.is_primary:
                    gateway.transactions.watches.end(self._watch)
                    return None
                self._tables = gateway.catalog.tables
        if self._tables.get(unique.key.table.key) is not unique.key.table:
            return None
        name = _name(unique)
        return self._filters.get(name) or self._filters.setdefault(name, _Filter())

    def _make_if_due(self, unique: Unique, known: _Filter) -> None:
        if known.rows is None:
            with self._gateway.asking() as connection:
                known.rows = sum(row_counts(connection, unique.key.table))
        with self._lock:
            known.asks += 1
            if (
                known.is_begun
                or known.rows > MOST_ROWS
                or known.asks <= min(known.rows // _ROWS_PER_ASK, _MOST_ASKS)
            ):
                return
            known.is_begun = True
        try:
            if self._note_locked(unique, known):
                known.hashes = self._read(unique)
        finally:
            known.is_begun = known.hashes is not None

    def _note_locked(self, unique: Unique, known: _Filter) -> bool:
        """Note the values that came before the filter did, and that are not committed. False if they can be any."""
        values = locked_values(self._gateway.transactions.locks, unique.key.table, unique.definition.name)
        with self._lock:
            known.noted.update((_hash(value), _ANYWHERE) for value in values or ())
        return values is not None

    def _read(self, unique: Unique) -> list[array[int]]:
        key = unique.key
        joined = " || '|' || ".join(key.texts)
        select = f"CAST(system.main.md5_number_lower({joined}) & {0xFFFFFFFF} AS UINTEGER)"
        found: list[array[int]] = []
        self._gateway.transactions.show(key.table.homes)
        with self._gateway.asking(about_rows=False) as connection:
            for query in asking(key.table, all_shards(key.table), select, key.present).values():
                found.append(array("I"))
                for batch in duck.arrow_stream(connection, f"{query} ORDER BY 1", None, _BATCH_ROWS):
                    found[-1].frombytes(batch.column(0).to_numpy().tobytes())
        return found


def _name(unique: Unique) -> tuple[tuple[str, str], str]:
    return unique.key.table.key, unique.definition.name


def _hash(value: Value) -> int:
    """What `Filters._read` has DuckDB work out."""
    digest = hashlib.md5("|".join(value).encode(), usedforsecurity=False).digest()
    return int.from_bytes(digest[8:12], "little")
