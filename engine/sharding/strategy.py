"""Sharding strategies share one interface, and the predicates by which they prune.

- `shard_of(values)` gives the shard of one key in Python, for routing.
- `shard_sql(columns)` gives the same as a DuckDB expression over key columns, for bulk loading.
- `shards_for(predicates)` gives the shards that can hold a matching row, for pruning.

The three agree: `shard_of(v)` is in `shards_for(p)` whenever key v satisfies p, and `shard_sql` equals `shard_of` for
every value of the declared type. Placement never changes between versions or machines. The expressions use fully
qualified function names, which user macros cannot shadow.

`planner/route.py` extracts predicates from SQL, and `catalog` records where shards are stored.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from ..lazy import dataclass

Value = Any
"""A key value is what DuckDB's Python client returns: None, bool, int, float, Decimal, str, bytes, date, time, datetime
(naive or aware), timedelta or UUID.
"""


@dataclass(frozen=True, slots=True)
class KeyColumn:
    """This is one column of a shard key. Its `type` is as DESCRIBE prints it, such as `DECIMAL(15,2)`."""

    name: str
    type: str


@dataclass(frozen=True, slots=True)
class OneOf:
    """The key column equals one of these values (`=`, `IN`). A None among them stands for `IS NULL`."""

    values: tuple[Value, ...]


@dataclass(frozen=True, slots=True)
class Interval:
    """The key column lies between two bounds; None means unbounded. NULL keys never satisfy it."""

    lower: Value | None
    upper: Value | None
    lower_inclusive: bool = True
    upper_inclusive: bool = True


Predicate = OneOf | Interval

Predicates = Mapping[str, Sequence[Predicate]]
"""This maps key column names to predicates that must all hold. An absent column is unrestricted."""


class Strategy(Protocol):
    """A strategy places the rows of a table on its shards, which are numbered from 0."""

    @property
    def kind(self) -> str:
        """Return `hash`, `consistent hash`, `range`, `directory`, `reference` or `spread`."""
        ...

    @property
    def key(self) -> tuple[KeyColumn, ...]:
        """Return the key columns, of which `reference` and `spread` have none."""
        ...

    @property
    def shard_count(self) -> int:
        """Return the number of shards, which is 1 for `reference`."""
        ...

    def shard_of(self, values: Sequence[Value]) -> int:
        """Return the shard of a complete key, whose values must match the order and types of `key`.

        Raises NoShardError if no shard accepts the key, and NotSupportedError for `spread`.
        """
        ...

    def shard_sql(self, columns: Sequence[str]) -> str:
        """Return a deterministic INTEGER expression for the shard, given already quoted key expressions.

        It is NULL for a row without a shard. Raises NotSupportedError for `spread`, which is round robin.
        """
        ...

    def shards_for(self, predicates: Predicates) -> frozenset[int]:
        """Return a superset of the shards that can hold a row satisfying all `predicates`. It may be empty."""
        ...

    def clause(self) -> str:
        """Return the DDL clause for this strategy, such as `SHARD BY HASH (k) SHARDS 4`."""
        ...

    def describe_shard(self, shard: int) -> str:
        """Return a human-readable description of a shard's keys, such as `[10, 20)` or `default`."""
        ...

    def to_json(self) -> dict[str, Any]:
        """Return a JSON object from which `sharding.from_json` builds an equal strategy."""
        ...
