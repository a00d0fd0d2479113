"""These classes specify the sharding strategy for `db.sharding.create_table()`.

They only generate SQL clauses, which `catalog/definition.py` interprets and the `sharding` package validates.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ..lazy import dataclass
from ..sharding.values import name_list, sql_literal

Key = str | Sequence[str]
"""A shard key is one column name or a sequence of names."""


@dataclass(frozen=True, slots=True)
class Hash:
    """Rows are distributed by a stable hash of their keys.

    `shards` is 1 to 4,096, or None for the database's default. The rows are stored in the groups of `nodes`; None lets
    the cluster choose.
    """

    key: Key
    shards: int | None = None
    nodes: Sequence[str] | None = None

    def clause(self) -> str:
        """Return `SHARD BY HASH (…)` for CREATE TABLE, with any shard count and nodes."""
        nodes = "" if self.nodes is None else f" ON NODES ({name_list(self.nodes)})"
        return f"SHARD BY HASH ({_columns(self.key)}){_shards(self.shards)}{nodes}"


@dataclass(frozen=True, slots=True)
class ConsistentHash:
    """Rows are hashed so that changing the shard count moves few. `shards` is 1 to 1,024, or None for the default."""

    key: Key
    shards: int | None = None

    def clause(self) -> str:
        """Return `SHARD BY CONSISTENT HASH (…)` for CREATE TABLE, with any shard count."""
        return f"SHARD BY CONSISTENT HASH ({_columns(self.key)}){_shards(self.shards)}"


@dataclass(frozen=True, slots=True)
class Range:
    """Shard i holds the keys from the previous bound up to, but excluding, bound i.

    `bounds` must ascend, and each is a sequence for a composite key. With `maxvalue`, one more shard takes the rest.
    """

    key: Key
    bounds: Sequence[Any]
    maxvalue: bool = True

    def clause(self) -> str:
        """Return `SHARD BY RANGE (…)` for CREATE TABLE, with each shard's upper bound."""
        parts = [f"VALUES LESS THAN ({_values(self.key, bound)})" for bound in self.bounds]
        listed = ", ".join([*parts, "MAXVALUE"] if self.maxvalue else parts)
        return f"SHARD BY RANGE ({_columns(self.key)}) ({listed})"


@dataclass(frozen=True, slots=True)
class Directory:
    """Each shard holds the keys listed for it. Other keys go to the `default` shard, or are rejected without one."""

    key: str
    shards: Mapping[int, Sequence[Any]]
    default: int | None = None

    def clause(self) -> str:
        """Return `SHARD BY DIRECTORY (…)` for CREATE TABLE, with each shard's key values."""
        parts = [
            f"SHARD {number} VALUES ({', '.join(map(sql_literal, values))})"
            for number, values in self.shards.items()
        ]
        rest = [] if self.default is None else [f"DEFAULT SHARD {self.default}"]
        return f"SHARD BY DIRECTORY ({_columns(self.key)}) ({', '.join(parts + rest)})"


@dataclass(frozen=True, slots=True)
class Evenly:
    """Rows are distributed round robin. `shards` is 1 to 4,096, or None for the database's default."""

    shards: int | None = None

    def clause(self) -> str:
        """Return `SHARD BY EVENLY`, the round-robin clause of CREATE TABLE, with any shard count."""
        return f"SHARD BY EVENLY{_shards(self.shards)}"


@dataclass(frozen=True, slots=True)
class Reference:
    """A reference table has one copy, which all shards share."""

    def clause(self) -> str:
        """Return `REFERENCE`, the clause of CREATE TABLE for a table that is not sharded."""
        return "REFERENCE"


Strategy = Hash | ConsistentHash | Range | Directory | Evenly | Reference
"""A strategy determines how the rows of a new table are placed."""


def _columns(key: Key) -> str:
    """Return the columns of a shard key as a comma-separated SQL list."""
    return name_list([key] if isinstance(key, str) else key)


def _shards(count: int | None) -> str:
    """Return the clause ` SHARDS n`, or "" for the default count (None)."""
    return "" if count is None else f" SHARDS {count}"


def _values(key: Key, bound: Any) -> str:
    """Return a range bound as comma-separated SQL literals, one per key column."""
    is_single = isinstance(key, str) or (len(key) == 1 and not isinstance(bound, (list, tuple)))
    return ", ".join(map(sql_literal, [bound] if is_single else bound))
