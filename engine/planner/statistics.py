"""Shard statistics inform the planner without reading any rows.

Estimates only choose among correct plans. Bounds prune shards, so they must hold for every row that the query could
see.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from ..catalog.objects import Table, UniqueKey
from ..lazy import dataclass
from .estimates import Estimates


@dataclass(frozen=True, slots=True)
class Bounds:
    """`Bounds` encloses a column's values, not necessarily tightly, in the types of DuckDB's Python client.

    `least` and `greatest` are None if there are no values. `nullable` means that NULL may occur.
    """

    least: Any
    greatest: Any
    nullable: bool


@dataclass(frozen=True, slots=True)
class ShardBounds:
    """`ShardBounds` maps lowercase column names to their bounds, or None if unknown, on database shard `number`.

    `changes` is the shard's write count. The next write may invalidate the bounds.
    """

    number: int
    changes: int
    columns: Mapping[str, Bounds | None]


class Statistics(Protocol):
    """`Statistics` describes each shard of a table. `shard` is a table shard number, and 0 for a reference table."""

    @property
    def estimates(self) -> Estimates:
        """Return the store of cardinality feedback."""
        ...

    def rows(self, table: Table, shard: int) -> int:
        """Estimate a shard's row count, which may include deleted rows."""
        ...

    def bytes(self, table: Table, shard: int) -> int:
        """Estimate the uncompressed transfer size of a shard's rows."""
        ...

    def lacking(self, table: Table, key: UniqueKey, values: Sequence[tuple[Any, ...]]) -> Mapping[int, int]:
        """Return the write count of each shard that is known to have none of these unique key values."""
        ...

    def bounds(self, table: Table, columns: Sequence[str]) -> Sequence[ShardBounds | None]:
        """Return each shard's minimum, maximum and nullability for these columns, in order; None where unavailable."""
        ...
