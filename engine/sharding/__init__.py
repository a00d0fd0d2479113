"""Sharding strategies, one module each, behind the `Strategy` interface (`strategy.py`).

A strategy answers three questions consistently: `shard_of()` for one key in Python, `shard_sql()` for a column in SQL,
and `shards_for()` for a set of predicates, which may return too many shards but never too few. A literal prunes shards
only if its meaning in DuckDB's comparison with the key column is certain.

The hash function is our own (docs/specifications/stable-hash.md). DuckDB's may change between versions, and its
optimizer counts distinct values with the same hash: on rows partitioned by it, a join of 6 million rows was estimated
at 474 billion.

`rebalancing/` advises which shards to split or move.

Start with `strategy.py`.
It may import `wal` and the layers below.
"""

from __future__ import annotations

from typing import Any

from ..errors import CatalogFileError, Error
from . import values
from .consistent import ConsistentHashStrategy
from .directory import DirectoryStrategy
from .hash import HashStrategy
from .key_types import UNDECIDED
from .keys import coerce
from .range import RangeStrategy
from .reference import ReferenceStrategy
from .spread import SpreadStrategy
from .strategy import Interval, KeyColumn, OneOf, Predicate, Predicates, Strategy, Value

__all__ = [
    "UNDECIDED",
    "ConsistentHashStrategy",
    "DirectoryStrategy",
    "HashStrategy",
    "Interval",
    "KeyColumn",
    "OneOf",
    "Predicate",
    "Predicates",
    "RangeStrategy",
    "ReferenceStrategy",
    "SpreadStrategy",
    "Strategy",
    "Value",
    "coerce",
    "from_json",
]


def from_json(json_object: dict[str, Any]) -> Strategy:
    """Rebuild a strategy from the output of `to_json`. Raises CatalogFileError if the object is invalid."""
    try:
        return _from_json(json_object)
    except CatalogFileError:
        raise
    except (AttributeError, Error, KeyError, TypeError, ValueError) as error:
        raise CatalogFileError(f"invalid sharding strategy in the catalog: {error}") from error


def _from_json(fields: dict[str, Any]) -> Strategy:
    """Construct the sharding strategy that a JSON object's `kind` names. Raises ValueError for an unknown kind."""
    kind = fields["kind"]
    if kind == "reference":
        return ReferenceStrategy()
    if kind == "spread":
        return SpreadStrategy(fields["shards"])
    key = tuple(KeyColumn(name, type_) for name, type_ in fields["key"])
    if kind == "hash":
        return HashStrategy(key, fields["shards"])
    if kind == "consistent hash":
        return ConsistentHashStrategy(key, fields["shards"])
    if kind == "range":
        bounds = tuple(tuple(values.from_json(value) for value in bound) for bound in fields["bounds"])
        return RangeStrategy(key, bounds, fields["maxvalue"])
    if kind == "directory":
        entries = tuple((values.from_json(value), shard) for value, shard in fields["entries"])
        return DirectoryStrategy(key, fields["shards"], entries, fields["default"])
    raise ValueError(f"unknown kind {kind!r}")
