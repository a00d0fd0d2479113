"""This module computes the load on each shard of a table from the accesses that `accesses.py` finds.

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


def loaded_shards(strategy: Strategy, numbers: Sequence[int], uses: Sequence[TableAccess]) -> list[Shard]:
    """Sum sampled accesses into each shard's read rate, write rate and load per key, and return the shards.

    `numbers` maps each partition of the sharding strategy to its shard.
    """
    count = max(numbers) + 1
    reads, writes = [0.0] * count, [0.0] * count
    keyed: list[list[tuple[int, TableAccess]]] = [[] for _ in range(count)]
    for use in uses:
        parts = _parts(strategy, use)
        shards = {numbers[part] for part in parts}
        # A round-robin write goes to only one shard, and a reference table is read in only one place.
        is_shared = strategy.kind == ("spread" if use.is_write else "reference")
        for shard in shards:
            (writes if use.is_write else reads)[shard] += use.rate / len(shards) if is_shared else use.rate
        if use.key is not None and parts and None not in use.key:
            keyed[numbers[parts[0]]].append((parts[0], use))
    held = Counter(numbers)
    return [
        Shard(at, reads=reads[at], writes=writes[at], parts=held[at], keys=_keys(strategy, keyed[at]))
        for at in range(count)
    ]


def _parts(strategy: Strategy, use: TableAccess) -> Sequence[int]:
    """Return the numbers of the table partitions that a sampled access touched: its key's, those listed, or all.

    Keys and numbers that no longer fit are ignored, since the reporting node's layout may be outdated.
    """
    if use.key is None:
        every = range(strategy.shard_count)
        return every if use.parts is None else [part for part in use.parts if part in every]
    try:
        return [strategy.shard_of(use.key)] if len(use.key) == len(strategy.key) else []
    except Error:
        return []


def _keys(strategy: Strategy, keyed: Sequence[tuple[int, TableAccess]]) -> tuple[Key, ...]:
    """Return each accessed shard key in order, with its access rates in the older and newer samples.

    The samples are divided at their median age.
    """
    if not keyed:
        return ()
    types, middle_s = types_of(strategy.key), _middle_age_s(use for _, use in keyed)
    by_key: dict[tuple[int, tuple[Any, ...]], list[TableAccess]] = defaultdict(list)
    for part, use in keyed:
        by_key[
            part, tuple(one.canonical(value) for one, value in zip(types, use.key or (), strict=True))
        ].append(use)
    return tuple(
        Key(
            ", ".join(map(sql_literal, uses[0].key or ())),
            part,
            sum(use.rate for use in uses if use.age_s > middle_s),
            sum(use.rate for use in uses if use.age_s <= middle_s),
        )
        for (part, _), uses in sorted(by_key.items(), key=lambda one: one[0])
    )


def _middle_age_s(uses: Iterable[TableAccess]) -> float:
    """Return the median age of the accesses, weighted by rate."""
    youngest_first = sorted(uses, key=lambda use: use.age_s)
    left = sum(use.rate for use in youngest_first) / 2
    for use in youngest_first:
        left -= use.rate
        if left <= 0:
            break
    return use.age_s
