"""Consistent hashing moves as few rows as possible when the shard count changes.

Hashes fall into 4096 slots, which a table assigns to shards. To go from n to n + 1 shards, every shard gives some slots
to the new one, about 1 / (n + 1) of all, and no other slot moves. No two shards differ by more than one slot. The table
is a pure function of the shard count, so it is not stored.
"""

from __future__ import annotations

from functools import lru_cache
from typing import ClassVar

from ..lazy import dataclass
from .hash import HashStrategy

SLOT_BITS = 12
SLOTS = 1 << SLOT_BITS
MAX_SHARDS = 1024


@dataclass(frozen=True, slots=True)
class ConsistentHashStrategy(HashStrategy):
    """This is `SHARD BY CONSISTENT HASH (…) SHARDS n`. Raises ProgrammingError (22023) unless n is 1 to 1024."""

    max_shards: ClassVar[int] = MAX_SHARDS

    @property
    def kind(self) -> str:
        """Return the strategy's name in the catalog and in DDL."""
        return "consistent hash"

    def shard_of_hash(self, key_hash: int) -> int:
        """Return the shard that owns a hash's slot, which is given by its top 12 bits."""
        return slot_table(self.shard_count)[key_hash >> 32 - SLOT_BITS]

    def shard_of_hash_sql(self, key_hash: str) -> str:
        """Return INTEGER SQL that looks up the shard of a UBIGINT hash in the slot table."""
        return f"{_slot_table_sql(self.shard_count)}[({key_hash} >> {32 - SLOT_BITS})::BIGINT + 1]::INTEGER"

    def describe_shard(self, shard: int) -> str:
        """Describe a shard's share of the keys, such as "1024 of 4096 hash slots"."""
        return f"{slot_table(self.shard_count).count(shard)} of {SLOTS} hash slots"


@lru_cache(maxsize=64)
def slot_table(shard_count: int) -> tuple[int, ...]:
    """Return the shard that owns each of the 4096 consistent-hash slots, for this number of shards."""
    slots_of = [list(range(SLOTS))]
    for new in range(1, shard_count):
        # With n shards, shard i has ceil((SLOTS - i) / n) slots. That never rises with n, so old shards only lose
        # slots.
        given: list[int] = []
        for shard, slots in enumerate(slots_of):
            kept = -((shard - SLOTS) // (new + 1))
            given += slots[kept:]
            del slots[kept:]
        slots_of.append(given)
    table = [0] * SLOTS
    for shard, slots in enumerate(slots_of):
        for slot in slots:
            table[slot] = shard
    return tuple(table)


@lru_cache(maxsize=64)
def _slot_table_sql(shard_count: int) -> str:
    """Return an SQL list constant with the shard of each of the 4096 hash slots."""
    # DuckDB binds a list written as a string thirty times faster than one written as 4096 literals.
    return f"('[{','.join(map(str, slot_table(shard_count)))}]'::USMALLINT[])"
