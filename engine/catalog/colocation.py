"""Tables are co-located if equal keys are on the same shard, so that a join on the key moves no rows."""

from __future__ import annotations

import json
from functools import lru_cache
from typing import TYPE_CHECKING

from .objects import Table

if TYPE_CHECKING:
    from ..sharding import Strategy


@lru_cache(maxsize=4096)
def colocated(one: Table, other: Table) -> bool:
    """Return whether two different tables always store equal keys on the same shard.

    Key columns correspond by position, not by name. Reference and spread tables have no key and are never co-located.
    """
    if one is other or not one.shard_key or one.placements != other.placements:
        return False
    return are_equivalent(one.strategy, other.strategy)


def colocation_key(table: Table) -> object:
    """Return a hashable value that two tables with shard keys share exactly if they are co-located."""
    return table.placements, _without_names(table.strategy)


def are_equivalent(one: Strategy, other: Strategy) -> bool:
    """Return whether two strategies differ only in the names of their key columns."""
    return _without_names(one) == _without_names(other)


def _without_names(strategy: Strategy) -> str:
    """Return a strategy as canonical JSON text, with its key columns' types but not their names."""
    return json.dumps({**strategy.to_json(), "key": [column.type for column in strategy.key]}, sort_keys=True)
