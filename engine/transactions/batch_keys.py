"""Represents a batch's keys on one shard as sorted hashes, for locking.

Other statements lock shard key values, whose hash is therefore defined both for a column and for one value. A hash
collision only makes a transaction wait.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from typing import Any

import numpy as np
import pyarrow as pa

from ..lazy import dataclass
from ..sharding.arrow_keys import TYPES, halves
from ..sharding.key_types import KeyType
from ..sharding.stable_hash import MASK_64, NULL_HASH, NULL_STAND_IN
from ..storage.hash_runs import NONE, Words, contains
from ..storage.key_values import Key
from ..storage.mapped_keys import MappedKey
from .locks import NEW_ROW, RowName

_MULTIPLIER = 0x9E37_79B9_7F4A_7C15


@dataclass(frozen=True, slots=True, eq=False)
class BatchKeys:
    """A `BatchKeys` holds the hashed keys of a batch of rows.

    `types` are the shard key's types, and `shard_keys` the hashes of its values. `unique` has the key map hashes of
    each local key. `rows` has the plain values of each key, by its name in `RowName`. Two locks are compared by
    whichever of these both have, and otherwise by their shard keys.
    """

    types: tuple[KeyType, ...]
    shard_keys: Words
    unique: Mapping[MappedKey, Words] | None
    rows: Mapping[str, Set[Key]] | None = None

    @classmethod
    def of_rows(cls, types: tuple[KeyType, ...], rows: Sequence[tuple[Key, RowName]]) -> BatchKeys:
        """Return the keys of single rows, each given by its canonical shard key value and its name."""
        named: dict[str, set[Key]] = {}
        for name, value in (row for _, row in rows if row != NEW_ROW):
            named.setdefault(name, set()).add(value)
        return cls(
            types, np.sort(np.array([_key_hash(types, key) for key, _ in rows], np.uint64)), None, named
        )

    def __len__(self) -> int:
        return max(map(len, (self.shard_keys, *(self.unique or {}).values())))

    def is_like(self, other: BatchKeys) -> bool:
        """Return whether two batches are locked in the same way, so that they have a `union`."""
        return (self.unique is None, self.rows is None) == (other.unique is None, other.rows is None)

    def has(self, key: Sequence[Any], row: RowName | None = None) -> bool:
        """Return whether the batch may have a row with this canonical shard key value, or else the named one."""
        if row is not None and self.rows is not None:
            return row[1] in self.rows.get(row[0], ())
        if not self.types:
            return False
        return bool(contains(self.shard_keys, np.array([_key_hash(self.types, key)], np.uint64))[0])

    def overlaps(self, other: BatchKeys) -> bool:
        """Return whether two batches may write the same row, or add the same value to a key."""
        if self.rows is not None and other.rows is not None:
            return any(not values.isdisjoint(other.rows.get(name, ())) for name, values in self.rows.items())
        if self.unique is not None and other.unique is not None:
            return any(_intersect(hashes, other.unique.get(key, NONE)) for key, hashes in self.unique.items())
        return _intersect(self.shard_keys, other.shard_keys)

    def union(self, other: BatchKeys) -> BatchKeys:
        """Return the keys of both batches, which must be alike."""
        own, more = self.unique or {}, other.unique or {}
        unique = {key: _merged(own.get(key, NONE), more.get(key, NONE)) for key in {*own, *more}}
        shard_keys = _merged(self.shard_keys, other.shard_keys)
        rows = None
        if self.rows is not None and other.rows is not None:
            names = {*self.rows, *other.rows}
            rows = {name: {*self.rows.get(name, ()), *other.rows.get(name, ())} for name in names}
        return BatchKeys(self.types, shard_keys, None if self.unique is None else unique, rows)


def part_hash_sql(kind: KeyType, column: str) -> str:
    """Return SQL for a shard key column as `part_hashes` needs it: as is if integer or UUID, else hashed."""
    return column if kind.name in TYPES else f"CAST({kind.hash_sql(column)} AS UBIGINT)"


def part_hashes(kind: KeyType, column: pa.Array) -> Words:
    """Return the hashes of one column of a shard key. The commonest types get 64 bits, the others 32."""
    low, high = halves(column, kind.name if kind.name in TYPES else "UBIGINT")
    hashes: Words = low ^ high
    return hashes


def combine_hashes(parts: Sequence[Words]) -> Words:
    """Return the hashes of shard keys from those of their columns."""
    hashes = parts[0] if parts else NONE
    for part in parts[1:]:
        hashes = hashes * np.uint64(_MULTIPLIER) + part
    return hashes


def _key_hash(types: Sequence[KeyType], key: Sequence[Any]) -> int:
    """Return the hash of one canonical shard key value, matching that of `combine_hashes`."""
    found = 0
    for kind, part in zip(types, key, strict=True):
        found = found * _MULTIPLIER + _part_hash(kind, part) & MASK_64
    return found


def _part_hash(kind: KeyType, canonical: Any) -> int:
    """Return the hash of one value of a shard key column, matching that of `part_hashes`."""
    if kind.name not in TYPES:
        return NULL_HASH if canonical is None else kind.hash(canonical)
    if canonical is None:
        return NULL_STAND_IN
    return int(canonical >> 64 ^ canonical if kind.name == "UUID" else canonical)


def _intersect(one: Words, other: Words) -> bool:
    """Return whether two sorted arrays have a hash in common."""
    return bool((contains(one, other) if len(one) > len(other) else contains(other, one)).any())


def _merged(one: Words, other: Words) -> Words:
    """Merge two arrays of hashes into one sorted array, keeping duplicates."""
    both = np.concatenate([one, other])
    both.sort(kind="stable")
    return both
