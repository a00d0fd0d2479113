"""Hash sharding spreads keys evenly by their stable hash.

The range 0 to 2^32 − 1 is divided into one equal part per shard. Changing the shard count moves most rows; where that
matters, see `consistent.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field
from typing import Any, ClassVar

from ..errors import ProgrammingError
from ..lazy import dataclass
from .key_types import KeyType
from .keys import types_of
from .restriction import possible_keys, restrict_key
from .stable_hash import NULL_HASH, combine, combine_sql
from .strategy import KeyColumn, Predicates, Value
from .values import name_list

MAX_SHARDS = 4096


@dataclass(frozen=True, slots=True)
class HashStrategy:
    """This is `SHARD BY HASH (…) SHARDS n`. Raises ProgrammingError (22023) unless n is 1 to 4096."""

    key: tuple[KeyColumn, ...]
    shard_count: int
    types: tuple[KeyType, ...] = field(init=False, repr=False, compare=False)

    max_shards: ClassVar[int] = MAX_SHARDS

    def __post_init__(self) -> None:
        object.__setattr__(self, "types", types_of(self.key))
        check_shard_count(self.shard_count, self.max_shards)

    @property
    def kind(self) -> str:
        """Return the strategy's name in the catalog and in DDL."""
        return "hash"

    def shard_of(self, values: Sequence[Value]) -> int:
        """Return the shard of a complete key. Raises DataError for a value of the wrong type."""
        # This is by far the most common case.
        if len(values) == len(self.types) == 1 and values[0] is not None:
            return self.shard_of_hash(self.types[0].hash(self.types[0].canonical(values[0])))
        hashes = [
            NULL_HASH if value is None else key_type.hash(key_type.canonical(value))
            for key_type, value in zip(self.types, values, strict=True)
        ]
        return self.shard_of_hash(combine(hashes))

    def shard_sql(self, columns: Sequence[str]) -> str:
        """Return SQL that computes the shard number from one expression per key column."""
        parts = [key_type.hash_sql(column) for key_type, column in zip(self.types, columns, strict=True)]
        return self.shard_of_hash_sql(combine_sql(parts))

    def shard_of_hash(self, key_hash: int) -> int:
        """Return the shard for a 32-bit hash, dividing the hash range into one equal part per shard."""
        return key_hash * self.shard_count >> 32

    def shard_of_hash_sql(self, key_hash: str) -> str:
        """Return INTEGER SQL that scales a 32-bit hash, given as a UBIGINT expression, to a shard number."""
        return f"({key_hash} * {self.shard_count} >> 32)::INTEGER"

    def shards_for(self, predicates: Predicates) -> frozenset[int]:
        """Return the shards of the matching keys, or all shards if these cannot be enumerated."""
        restrictions = restrict_key(self.key, self.types, predicates)
        if restrictions is None:
            return frozenset()
        keys = possible_keys(restrictions)
        if keys is None:
            return frozenset(range(self.shard_count))
        return frozenset(self._shard_of_canonical(key) for key in keys)

    def _shard_of_canonical(self, canonical: Sequence[Any]) -> int:
        """Hash a key whose values are already in canonical form, and return its shard."""
        return self.shard_of_hash(
            combine(
                NULL_HASH if part is None else key_type.hash(part)
                for key_type, part in zip(self.types, canonical, strict=True)
            )
        )

    def clause(self) -> str:
        """Return the DDL clause for this strategy."""
        columns = name_list(column.name for column in self.key)
        return f"SHARD BY {self.kind.upper()} ({columns}) SHARDS {self.shard_count}"

    def describe_shard(self, shard: int) -> str:
        """Describe a shard's share of the hash range, such as "hash part 2 of 4"."""
        return f"hash part {shard + 1} of {self.shard_count}"

    def to_json(self) -> dict[str, Any]:
        """Serialize the strategy's kind, key columns and shard count as a dict for the catalog."""
        return {"kind": self.kind, "key": key_to_json(self.key), "shards": self.shard_count}


def check_shard_count(count: int, maximum: int) -> None:
    """Raise ProgrammingError (22023) unless `count` is between 1 and `maximum`."""
    if not 1 <= count <= maximum:
        raise ProgrammingError(
            f"invalid number of shards {count}: must be between 1 and {maximum}", sqlstate="22023"
        )


def key_to_json(key: Sequence[KeyColumn]) -> list[list[str]]:
    """Return the key columns as [name, type] pairs for the catalog."""
    return [[column.name, column.type] for column in key]
