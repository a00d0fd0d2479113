"""The load on each shard of a table is computed from the accesses that `accesses.py` finds.

A key counts toward the shard that holds it now, so the statistics are correct immediately after a split. An access
without a key counts toward every shard that it needed.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any

from ...errors import Error
from ...sharding import Strategy
from ...sharding.keys import types_of
from ...sharding.rebalancing.state import Key, Shard
from ...sharding.values import sql_literal

if TYPE_CHECKING:
    from .accesses import TableAccess


def shard_loads(strategy: Strategy, numbers: Sequence[int], accesses: Sequence[TableAccess]) -> list[Shard]:
    """Sum sampled accesses into each shard's read rate, write rate and load per key, and return the shards.

    `numbers` maps each partition of the sharding strategy to its shard.
    """
    count = max(numbers) + 1
    reads, writes = [0.0] * count, [0.0] * count
    keyed: list[list[tuple[int, TableAccess]]] = [[] for _ in range(count)]
    for access in accesses:
        parts = _parts(strategy, access)
        shards = {numbers[part] for part in parts}
        # A round-robin write goes to only one shard, and a reference table is read in only one place.
        is_shared = strategy.kind == ("spread" if access.is_write else "reference")
        for shard in shards:
            (writes if access.is_write else reads)[shard] += (
                access.rate / len(shards) if is_shared else access.rate
            )
        if access.key is not None and parts and None not in access.key:
            keyed[numbers[parts[0]]].append((parts[0], access))
    part_counts = Counter(numbers)
    return [
        Shard(
            at,
            reads=reads[at],
            writes=writes[at],
            parts=part_counts[at],
            keys=_key_loads(strategy, keyed[at]),
        )
        for at in range(count)
    ]


def _parts(strategy: Strategy, access: TableAccess) -> Sequence[int]:
    """Return the numbers of the table partitions that a sampled access touched: its key's, those listed, or all.

    Keys and numbers that no longer fit are ignored, since the reporting node's layout may be outdated.
    """
    if access.key is None:
        every = range(strategy.shard_count)
        return every if access.parts is None else [part for part in access.parts if part in every]
    try:
        return [strategy.shard_of(access.key)] if len(access.key) == len(strategy.key) else []
    except Error:
        return []


def _key_loads(strategy: Strategy, keyed: Sequence[tuple[int, TableAccess]]) -> tuple[Key, ...]:
    """Return each accessed shard key in order, with its access rates in the older and newer samples.

    The samples are divided at their median age.
    """
    if not keyed:
        return ()
    types, median_s = types_of(strategy.key), _median_age_s(access for _, access in keyed)
    by_key: dict[tuple[int, tuple[Any, ...]], list[TableAccess]] = defaultdict(list)
    for part, access in keyed:
        by_key[
            part,
            tuple(key_type.canonical(value) for key_type, value in zip(types, access.key or (), strict=True)),
        ].append(access)
    return tuple(
        Key(
            ", ".join(map(sql_literal, accesses[0].key or ())),
            part,
            sum(access.rate for access in accesses if access.age_s > median_s),
            sum(access.rate for access in accesses if access.age_s <= median_s),
        )
        for (part, _), accesses in sorted(by_key.items(), key=lambda item: item[0])
    )


def _median_age_s(accesses: Iterable[TableAccess]) -> float:
    """Return the median age of the accesses, weighted by rate."""
    youngest_first = sorted(accesses, key=lambda access: access.age_s)
    left = sum(access.rate for access in youngest_first) / 2
    for access in youngest_first:
        left -= access.rate
        if left <= 0:
            break
    return access.age_s
