"""Sharding strategies as Python says them: what `db.sharding.create_table()` takes.

Leaves to others: what the clauses mean (`catalog/definition.py`), what they may be (`sharding`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ..lazy import dataclass
from ..sharding.values import name_list, sql_literal

Key = str | Sequence[str]
"""The name of a key column, or the names of several."""


@dataclass(frozen=True, slots=True)
class Hash:
    """Rows are spread by a stable hash of their keys. shards: 1 to 4,096; None for the database's default.

    nodes: of the cluster; the groups to which they belong keep the rows. None for the cluster's choice.
    """

    key: Key
    shards: int | None = None
    nodes: Sequence[str] | None = None

    def clause(self) -> str:
        """The clause of CREATE TABLE."""
        nodes = "" if self.nodes is None else f" ON NODES ({name_list(self.nodes)})"
        return f"SHARD BY HASH ({_columns(self.key)}){_shards(self.shards)}{nodes}"


@dataclass(frozen=True, slots=True)
class ConsistentHash:
    """The same, so that another number of shards would move few rows. shards: 1 to 1,024; None for the default."""

    key: Key
    shards: int | None = None

    def clause(self) -> str:
        """The clause of CREATE TABLE."""
        return f"SHARD BY CONSISTENT HASH ({_columns(self.key)}){_shards(self.shards)}"


@dataclass(frozen=True, slots=True)
class Range:
    """Shard i holds the keys from the bound before up to, and without, bound i.

    bounds: ascending; of a key of several columns, a sequence each. maxvalue: whether one more shard takes the rest.
    """

    key: Key
    bounds: Sequence[Any]
    maxvalue: bool = True

    def clause(self) -> str:
        """The clause of CREATE TABLE."""
        parts = [f"VALUES LESS THAN ({_values(self.key, bound)})" for bound in self.bounds]
        listed = ", ".join([*parts, "MAXVALUE"] if self.maxvalue else parts)
        return f"SHARD BY RANGE ({_columns(self.key)}) ({listed})"


@dataclass(frozen=True, slots=True)
class Directory:
    """Each shard holds the keys that are listed for it. default: the shard of all others; None: there are none."""

    key: str
    shards: Mapping[int, Sequence[Any]]
    default: int | None = None

    def clause(self) -> str:
        """The clause of CREATE TABLE."""
        parts = [
            f"SHARD {number} VALUES ({', '.join(map(sql_literal, values))})"
            for number, values in self.shards.items()
        ]
        rest = [] if self.default is None else [f"DEFAULT SHARD {self.default}"]
        return f"SHARD BY DIRECTORY ({_columns(self.key)}) ({', '.join(parts + rest)})"


@dataclass(frozen=True, slots=True)
class Evenly:
    """Rows are dealt out as they come. shards: 1 to 4,096; None for the database's default."""

    shards: int | None = None

    def clause(self) -> str:
        """The clause of CREATE TABLE."""
        return f"SHARD BY EVENLY{_shards(self.shards)}"


@dataclass(frozen=True, slots=True)
class Reference:
    """One copy for all shards."""

    def clause(self) -> str:
        """The clause of CREATE TABLE."""
        return "REFERENCE"


Strategy = Hash | ConsistentHash | Range | Directory | Evenly | Reference
"""How the rows of a new table are to be placed."""


def _columns(key: Key) -> str:
    return name_list([key] if isinstance(key, str) else key)


def _shards(count: int | None) -> str:
    return "" if count is None else f" SHARDS {count}"


def _values(key: Key, bound: Any) -> str:
    is_single = isinstance(key, str) or (len(key) == 1 and not isinstance(bound, (list, tuple)))
    return ", ".join(map(sql_literal, [bound] if is_single else bound))
