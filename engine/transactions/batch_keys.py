"""A batch's keys on one shard are represented as sorted hashes, for locking.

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
from ..storage.key_values import Key
from ..storage_engine.hash_runs import NONE, Words, contains
from ..storage_engine.mapped_keys import MappedKey
from .locks import RowName

_MULTIPLIER = 0x9E37_79B9_7F4A_7C15


@dataclass(frozen=True, slots=True, eq=False)
class BatchKeys:
    """A `BatchKeys` holds the hashed keys of a batch of rows.

    `types` are the shard key's types, and `shard_keys` the hashes of its values. `unique` has the key map hashes of
    each local key. It is None for an upsert that DuckDB runs, which locks its shard keys against all other batches.
    `rows` has the plain primary keys of a change batch. Without them, all single rows of its shard keys are locked.
    """

    types: tuple[KeyType, ...]
    shard_keys: Words
    unique: Mapping[MappedKey, Words] | None
    rows: Set[Key] | None = None

    def __len__(self) -> int:
        return max(map(len, (self.shard_keys, *(self.unique or {}).values())))

    def is_like(self, other: BatchKeys) -> bool:
        """Return whether two batches are locked in the same way, so that they have a `union`."""
        return (self.unique is None, self.rows is None) == (other.unique is None, other.rows is None)

    def has(self, key: Sequence[Any], row: RowName | None = None) -> bool:
        """Return whether the batch may have a row with this canonical shard key value, or else the named one."""
        if row is not None and not row[0] and self.rows is not None:
            return row[1] in self.rows
        if not self.types:
            return False
        wanted = 0
        for kind, part in zip(self.types, key, strict=True):
            wanted = wanted * _MULTIPLIER + _part_hash(kind, part) & MASK_64
        return bool(contains(self.shard_keys, np.array([wanted], np.uint64))[0])

    def overlaps(self, other: BatchKeys) -> bool:
        """Return whether two batches may write the same row, or add the same value to a key."""
        if self.unique is None or other.unique is None:
            return _intersect(self.shard_keys, other.shard_keys)
        return any(_intersect(hashes, other.unique.get(key, NONE)) for key, hashes in self.unique.items())

    def union(self, other: BatchKeys) -> BatchKeys:
        """Return the keys of both batches, which must be alike."""
        own, more = self.unique or {}, other.unique or {}
        unique = {key: _merged(own.get(key, NONE), more.get(key, NONE)) for key in {*own, *more}}
        shard_keys = _merged(self.shard_keys, other.shard_keys)
        rows = None if self.rows is None or other.rows is None else {*self.rows, *other.rows}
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
