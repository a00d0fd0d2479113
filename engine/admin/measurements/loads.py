"""The load on each shard of a table, from what statements have used of it.

Promises: keys count for the shard that has them now, so that after a split the figures are at once those of the new
shards. What is about no key counts for each shard that it has needed.
Leaves to others: finding the uses (`uses.py`).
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
    from .uses import Use


def loaded_shards(strategy: Strategy, numbers: Sequence[int], uses: Sequence[Use]) -> list[Shard]:
    """The shards with their loads, parts and keys. numbers: for each part of the strategy, the shard that has it."""
    count = max(numbers) + 1
    reads, writes = [0.0] * count, [0.0] * count
    keyed: list[list[tuple[int, Use]]] = [[] for _ in range(count)]
    for use in uses:
        parts = _parts(strategy, use)
        shards = {numbers[part] for part in parts}
        # Rows that are dealt out go to one shard, and a copy is read in one place.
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


def _parts(strategy: Strategy, use: Use) -> Sequence[int]:
    """Those that were needed. The node that tells may know the table as it was a moment ago."""
    if use.key is None:
        every = range(strategy.shard_count)
        return every if use.parts is None else [part for part in use.parts if part in every]
    try:
        return [strategy.shard_of(use.key)] if len(use.key) == len(strategy.key) else []
    except Error:
        return []


def _keys(strategy: Strategy, keyed: Sequence[tuple[int, Use]]) -> tuple[Key, ...]:
    """Each once, in their order."""
    if not keyed:
        return ()
    types, middle_s = types_of(strategy.key), _middle_age_s(use for _, use in keyed)
    by_key: dict[tuple[int, tuple[Any, ...]], list[Use]] = defaultdict(list)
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


def _middle_age_s(uses: Iterable[Use]) -> float:
    """The age that half of the load is younger than."""
    youngest_first = sorted(uses, key=lambda use: use.age_s)
    left = sum(use.rate for use in youngest_first) / 2
    for use in youngest_first:
        left -= use.rate
        if left <= 0:
            break
    return use.age_s
