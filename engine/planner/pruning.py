"""A shard is pruned if its statistics show that no row can satisfy a query's conditions.

The decision holds as of when the statistics were read. The route records what it relied on, and the executor must check
that this is still current.

`gateway/shards/statistics.py` reads the statistics, `route.py` prunes by shard key, and `cache.py` caches plans.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ..sharding.key_types import DecimalType, IntegerType, KeyType
from ..sharding.keys import find_key_type
from ..sharding.restriction import Restriction, restrict
from ..sharding.strategy import Predicate
from ..sharding.temporal_types import DateType, TimestampType
from ..types import Parameters, fold
from .comparison import Comparison
from .plan import TableRoute
from .statistics import Bounds, ShardBounds, Statistics
from .unique_keys import lookup_values, matched_unique_key

MIN_SHARDS_TO_REPLAN = 16
"""With fewer shards than this, parameter values are not used for pruning.

Pruning by value means planning each execution. That takes 19 ms against 8 ms for a cached all-shard plan at 8 shards,
but 8 ms against 80 ms at 64 shards.
"""


def prune(
    route: TableRoute, comparisons: Sequence[Comparison], parameters: Parameters, statistics: Statistics
) -> TableRoute:
    """Return a table's shard selection without the shards whose min/max statistics rule out the comparisons."""
    if route.table.is_reference or len(route.shards) < 2 or route.left_out:
        return route
    kinds = {fold(column.name): column.type for column in route.table.columns}
    used = [
        comparison
        for comparison in comparisons
        if _bounded_type(kinds.get(fold(comparison.column), "")) is not None
    ]
    by_value = any(constant.parameter is not None for comparison in used for constant in comparison.constants)
    wanted = _restrictions(used, kinds, parameters)
    if not wanted or (by_value and len(route.shards) < MIN_SHARDS_TO_REPLAN):
        return route
    known = statistics.bounds(route.table, tuple(wanted))
    if not any(bounds is None or _has_rows(bounds) for bounds in known):
        # Do not prune an empty table: nothing is gained, and it gets the same plan as when populated.
        return route
    pruned = {
        shard: bounds
        for shard in route.shards
        if (bounds := known[shard]) is not None and not _can_match(bounds, wanted, kinds)
    }
    provisional = by_value or any(known[shard] is None for shard in route.shards)
    if not pruned:
        return replace(route, provisional=provisional)
    texts = dict.fromkeys(comparison.text for comparison in used if fold(comparison.column) in wanted)
    return replace(
        route,
        shards=tuple(shard for shard in route.shards if shard not in pruned),
        reason=f"{route.reason}; statistics rule out {_format_shard_count(len(pruned))}: {' and '.join(texts)}",
        left_out=tuple((bounds.number, bounds.changes) for bounds in pruned.values()),
        provisional=provisional,
    )


def prune_by_key(
    route: TableRoute,
    comparisons: Sequence[Comparison],
    parameters: Parameters,
    statistics: Statistics,
    *,
    is_alone: bool,
) -> TableRoute:
    """Remove from a route the shards that have none of the unique key values that the comparisons allow.

    `is_alone` means that the statement reads no other table, so its next execution needs no planning.
    """
    named = matched_unique_key(route.table, comparisons) if len(route.shards) > 1 else None
    values = None if named is None else lookup_values(named[1], parameters)
    if named is None or values is None:
        return route
    by_value = any(
        constant.parameter is not None for comparison, _, _ in named[1] for constant in comparison.constants
    )
    if by_value and len(route.shards) < MIN_SHARDS_TO_REPLAN and not (is_alone and len(values) == 1):
        return route
    lacking = statistics.lacking(route.table, named[0], values)
    pruned = [shard for shard in route.shards if shard in lacking]
    if not pruned:
        return route
    return replace(
        route,
        shards=tuple(shard for shard in route.shards if shard not in lacking),
        reason=f"the unique key {named[0].name}: {' and '.join(comparison.text for comparison, _, _ in named[1])}",
        left_out=tuple((route.table.placements[shard], lacking[shard]) for shard in pruned),
        provisional=by_value,
    )


def _restrictions(
    comparisons: Sequence[Comparison], kinds: dict[str, str], parameters: Parameters
) -> dict[str, Restriction]:
    """Return the values that the comparisons allow, by lowercase column name."""
    predicates: dict[str, list[Predicate]] = {}
    for comparison in comparisons:
        name = fold(comparison.column)
        predicate = comparison.predicate(kinds[name], parameters, None)
        if predicate is not None:
            predicates.setdefault(name, []).append(predicate)
    found: dict[str, Restriction] = {}
    for name, listed in predicates.items():
        key_type = _bounded_type(kinds[name])
        if key_type is not None:
            found[name] = restrict(key_type, listed)
    return found


def _format_shard_count(shards: int) -> str:
    """Format a number of shards as `1 shard` or `3 shards`."""
    return "1 shard" if shards == 1 else f"{shards} shards"


def _has_rows(shard: ShardBounds) -> bool:
    """Return whether a shard may have rows: some column has values, NULLs or unknown bounds."""
    return any(
        bounds is None or bounds.nullable or bounds.least is not None for bounds in shard.columns.values()
    )


def _bounded_type(kind: str) -> KeyType | None:
    """Return the `KeyType` for an integer, DECIMAL, DATE or TIMESTAMP type, and None for any other.

    Only for these do DuckDB's min/max statistics mean the same in Python.
    """
    found = find_key_type(kind)
    if isinstance(found, (IntegerType, DecimalType, DateType)):
        return found
    return found if isinstance(found, TimestampType) and kind == "TIMESTAMP" else None


def _can_match(shard: ShardBounds, wanted: dict[str, Restriction], kinds: dict[str, str]) -> bool:
    """Return whether a shard's min/max statistics admit the values that the filters allow, in every column."""
    for name, restriction in wanted.items():
        bounds, key_type = shard.columns.get(name), _bounded_type(kinds[name])
        if bounds is not None and key_type is not None and not _overlap(bounds, restriction, key_type):
            return False
    return True


def _overlap(bounds: Bounds, restriction: Restriction, key_type: KeyType) -> bool:
    """Return whether a column's minimum, maximum and nullability admit any value that a restriction allows."""
    takes_null = restriction.nullable if restriction.values is None else None in restriction.values
    if bounds.nullable and takes_null:
        return True
    if bounds.least is None or bounds.greatest is None:
        return False
    least, greatest = key_type.canonical(bounds.least), key_type.canonical(bounds.greatest)
    if restriction.values is not None:
        return any(value is not None and least <= value <= greatest for value in restriction.values)
    above = restriction.lower is None or greatest > restriction.lower
    below = restriction.upper is None or least < restriction.upper
    at_lower = greatest == restriction.lower and restriction.lower_inclusive
    at_upper = least == restriction.upper and restriction.upper_inclusive
    return (above or at_lower) and (below or at_upper)
