"""Which shards may have a value of a unique key, told without asking them.

A filter is in memory only: the hashes of the values that each shard had when it was made, eight bytes a row, and of
those that came since. So a new value costs no query, and a load feeds no index. What is deleted stays in it.
Promises: a shard that is not told has no such row, committed or not, provided that whoever gives a row a value holds
its lock, then calls `note`; or holds that of all values, then calls `note_load` or `forget`. Safe for threads.
On a replica nobody tells: there a shard that has changed since the filter was made may have any value.
A distributed table has no filter, since every node may write it.
Leaves to others: whether a shard that is told has the value (`finder.py`).
"""

from __future__ import annotations

import hashlib
import threading
from bisect import bisect_left
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import field
from typing import TYPE_CHECKING, Any

from ..catalog.model import Table, UniqueKey
from ..gateway.connections.carrying import BATCH_ROWS
from ..lazy import dataclass
from ..participants.interface import Mark, Scan, Scans
from ..shards.definitions import row_counts
from ..shards.names import shard_table
from ..storage import duck
from ..transactions.key_locks import locked_values
from ..transactions.watches import Watch
from .finder import Finder, all_shards, numbers_of
from .kept import KeptKeys, Key, Unique, Value

if TYPE_CHECKING:
    import numpy as np
    from numpy.typing import NDArray

    from ..gateway.gateway import Gateway

MOST_ROWS = 1 << 25
"""A larger table has no filter: it would take more than 256 MB."""

_ROWS_PER_ASK = 1 << 15
"""Making a filter takes as long as some thirty scans of the key. So one is made when it has been asked for once for
every so many rows, and at the latest after `_MOST_ASKS`."""
_MOST_ASKS = 32
_FEWEST_NOTED = 1 << 16
_SMALL_LOAD_ROWS = 1 << 16
_ANYWHERE = -1


@dataclass(slots=True, eq=False)
class _Filter:
    """hashes: by shard some ascending runs, each less than half as long as the one before; None until they are read.

    noted: by hash, a bit for each shard to which it came.
    rows: how many the table had when they were counted. changes: on a replica, how often each shard had been changed.
    """

    rows: int | None = None
    asks: int = 0
    is_begun: bool = False
    hashes: list[list[NDArray[np.uint64]]] | None = None
    noted: dict[int, int] = field(default_factory=dict)
    changes: list[int | None] | None = None


@dataclass(frozen=True, slots=True)
class Loaded:
    """The rows of an INSERT. marks: by shard, after which they came."""

    count: int
    marks: Mapping[int, Mark]

    def asking(self, select: str, condition: str) -> Scans:
        """The same scan of them in each shard."""
        return {shard: Scan(select, condition, mark) for shard, mark in self.marks.items()}


@dataclass(frozen=True, slots=True)
class Located:
    """The shards of a table that may have some values.

    still_holds: whether no other one can have had them at any moment since this was told.
    """

    shards: set[int]
    still_holds: Callable[[], bool]


class Filters:
    """Those of a database."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._lock = threading.Lock()
        self._filters: dict[tuple[tuple[str, str], str], _Filter] = {}
        self._tables: Mapping[tuple[str, str], Table] = {}
        self._watch: Watch | None = None
        """Whole for as long as all changes are made by the transactions of this process; None on a replica."""

    def want(self, unique: Unique) -> None:
        """Somebody is about to lock values and ask for them; those that are locked by now may be on any shard.

        Raises errors.Error.
        """
        self._made(unique)

    def want_for(self, unique: Unique, loaded: Loaded) -> bool:
        """As `want`, for a load; whether a filter is there, and takes less time than looking at the whole table."""
        known = self._filter(unique)
        if known is None or loaded.count > max(self._rows(unique, known) // 2, _SMALL_LOAD_ROWS):
            return False
        known.asks += _MOST_ASKS
        return self._made(unique) is not None

    def note_load(self, finder: Finder, unique: Unique, loaded: Loaded) -> set[int] | None:
        """The values of a load have come; the hashes of those that may be there twice, or None without a filter.

        Raises errors.Error.
        """
        import numpy as np

        known, key = self._filter(unique), unique.key
        if known is None or known.hashes is None or known.changes is not None:
            return None
        if (known.rows or 0) + loaded.count > MOST_ROWS:
            return None
        queries = loaded.asking(hashed(key), key.present)
        by_shard = {
            shard: np.sort(finder.numbers(key.table, shard, query)) for shard, query in queries.items()
        }
        new = np.sort(np.concatenate(list(by_shard.values())))
        suspects = [new[1:][new[1:] == new[:-1]]]
        with self._lock:
            noted = np.sort(np.fromiter(known.noted, np.uint64, len(known.noted)))
        olds = [run for run in (noted, *(run for runs in known.hashes for run in runs)) if len(run)]
        suspects += [new[run[np.searchsorted(run, new).clip(max=len(run) - 1)] == new] for run in olds]
        for shard, run in by_shard.items():
            runs = [*known.hashes[shard]]
            while runs and len(runs[-1]) <= 2 * len(run):
                run = np.sort(np.concatenate([runs.pop(), run]), kind="stable")
            known.hashes[shard] = [*runs, run]
        known.rows = (known.rows or 0) + loaded.count
        return set(np.concatenate(suspects)[:_FEWEST_NOTED].tolist())

    def shards(self, unique: Unique, value: Value) -> list[int] | None:
        """The shards that may have a value that is locked; None if there is no filter."""
        known = self._filter(unique)
        return None if known is None or known.hashes is None else self._shards(unique, known, value)

    def locate(self, unique: Unique, values: Sequence[Value]) -> Located | None:
        """The same for a reader, which has no locks. Raises errors.Error."""
        known = self._made(unique)
        if known is None:
            return None

        def shards() -> set[int]:
            return {shard for value in values for shard in self._shards(unique, known, value)}

        told = shards()
        return Located(told, lambda: shards() <= told and self._filter(unique) is known)

    def _shards(self, unique: Unique, known: _Filter, value: Value) -> list[int]:
        wanted = _hash(value)
        bits = known.noted.get(wanted, 0) | self._changed(unique, known)
        return [
            shard
            for shard, runs in enumerate(known.hashes or ())
            if bits >> shard & 1 or any(_has(run.data, wanted) for run in runs)
        ]

    def _changed(self, unique: Unique, known: _Filter) -> int:
        """A bit for each shard of a replica that has changed since the filter was made."""
        if known.changes is None:
            return 0
        now = map(self._gateway.versions.changes, unique.key.table.placements)
        pairs = enumerate(zip(known.changes, now, strict=True))
        return sum(1 << shard for shard, (then, changes) in pairs if changes is None or changes != then)

    def note(self, unique: Unique, placed: Iterable[tuple[int, Value]]) -> None:
        """Values come to these shards."""
        known = self._filters.get(_name(unique))
        if known is None or not known.is_begun:
            return
        with self._lock:
            for shard, value in placed:
                number = _hash(value)
                known.noted[number] = known.noted.get(number, 0) | 1 << shard
        if len(known.noted) > _FEWEST_NOTED + (known.rows or 0) // 16:
            self.forget(unique)  # Each takes twenty times the room that it will have in the next one.

    def forget(self, unique: Unique) -> None:
        """Any value may come to any shard."""
        self._filters.pop(_name(unique), None)

    def _made(self, unique: Unique) -> _Filter | None:
        """That of a key, if it has one by now."""
        known = self._filter(unique)
        if known is not None and known.hashes is None:
            self._make_if_due(unique, known)
            known = self._filter(unique)
        elif known is not None and self._changed(unique, known):
            known.asks += 1
            if known.asks > _MOST_ASKS:
                self.forget(unique)
        return None if known is None or known.hashes is None else known

    def _filter(self, unique: Unique) -> _Filter | None:
        """That of a key, perhaps empty; None for a key of another catalog than that in force."""
        gateway = self._gateway
        if self._tables is not gateway.catalog.tables or self._has_other_role():
            with self._lock:
                self._filters, self._tables = {}, gateway.catalog.tables
                if self._has_other_role():
                    if self._watch is not None:
                        gateway.transactions.watches.end(self._watch)
                    self._watch = gateway.transactions.watches.begin({}) if self._is_primary() else None
        if self._tables.get(unique.key.table.key) is not unique.key.table:
            return None
        name = _name(unique)
        return self._filters.get(name) or self._filters.setdefault(name, _Filter())

    def _has_other_role(self) -> bool:
        watch = self._watch
        return self._is_primary() if watch is None else not (watch.is_whole and self._is_primary())

    def _is_primary(self) -> bool:
        gateway = self._gateway
        is_starting = gateway.cluster is None and gateway.transactions.cluster_log is not None
        return gateway.makes_changes and not is_starting

    def _rows(self, unique: Unique, known: _Filter) -> int:
        if known.rows is None:
            with self._gateway.asking() as connection:
                known.rows = sum(row_counts(connection, unique.key.table))
        return known.rows

    def _make_if_due(self, unique: Unique, known: _Filter) -> None:
        rows = self._rows(unique, known)
        with self._lock:
            known.asks += 1
            if known.is_begun or rows > MOST_ROWS or known.asks <= min(rows // _ROWS_PER_ASK, _MOST_ASKS):
                return
            known.is_begun = True
        try:
            if self._watch is None:
                known.changes = list(map(self._gateway.versions.changes, unique.key.table.placements))
                known.asks = 0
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

    def _read(self, unique: Unique) -> list[list[NDArray[np.uint64]]]:
        import numpy as np

        key = unique.key
        scan = f"SELECT {hashed(key)} FROM"
        queries = (
            f"{scan} {shard_table(key.table, one)} WHERE {key.present}" for one in all_shards(key.table)
        )
        self._gateway.transactions.show(key.table.homes)
        with self._gateway.asking(about_rows=False) as connection:
            return [
                [np.sort(numbers_of(duck.arrow_stream(connection, query, None, BATCH_ROWS)))]
                for query in queries
            ]


def locate(gateway: Gateway, table: Table, key: UniqueKey, given: Sequence[Sequence[Any]]) -> Located | None:
    """`Filters.locate` for values as Python has them; None if nothing can be told. Raises errors.Error."""
    if gateway.catalog.tables.get(table.key) is not table:
        return None
    unique = gateway.shared(KeptKeys).of(table).unique(key)
    values = unique.key.values_of(given)
    return None if values is None else gateway.shared(Filters).locate(unique, values)


def _name(unique: Unique) -> tuple[tuple[str, str], str]:
    return unique.key.table.key, unique.definition.name


def hashed(key: Key) -> str:
    """SQL for the hash by which filters know the value of a row. DuckDB's own cannot be worked out in Python."""
    joined = " || '|' || ".join(key.texts)
    return f"system.main.md5_number_lower({joined})"


def _hash(value: Value) -> int:
    """What `hashed` gives."""
    digest = hashlib.md5("|".join(value).encode(), usedforsecurity=False).digest()
    return int.from_bytes(digest[8:], "little")


def _has(run: memoryview, wanted: int) -> bool:
    at = bisect_left(run, wanted)
    return at < len(run) and run[at] == wanted
