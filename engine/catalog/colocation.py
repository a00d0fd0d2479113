"""Which tables are co-located: equal keys on the same shard, so that a join on the key needs no row to move."""

from __future__ import annotations

import json
from functools import lru_cache
from typing import TYPE_CHECKING

from .model import Table

if TYPE_CHECKING:
    from ..sharding import Strategy


@lru_cache(maxsize=4096)
def colocated(one: Table, other: Table) -> bool:
    """Whether equal keys of two different tables always live on the same shard, whatever the columns are called.

    Key columns correspond by their order in the shard keys. Reference and spread tables have no key and never count.
    """
    if one is other or not one.shard_key or one.placements != other.placements:
        return False
    return are_alike(one.strategy, other.strategy)


def colocation_key(table: Table) -> object:
    """Return a hashable value that two tables with shard keys share exactly if they are co-located."""
    return table.placements, _without_names(table.strategy)


def are_alike(one: Strategy, other: Strategy) -> bool:
    """Whether two strategies differ in nothing but the names of their key columns."""
    return _without_names(one) == _without_names(other)


def _without_names(strategy: Strategy) -> str:
    return json.dumps({**strategy.to_json(), "key": [column.type for column in strategy.key]}, sort_keys=True)
