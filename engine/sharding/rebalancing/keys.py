"""A sample of accessed keys gives the split point that moves part of a shard's load.

A split is proposed only if it would have divided the load in both halves of the measurement period. That excludes a
single hot key and monotonically increasing keys, whose load would soon be on one side again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby

from ...lazy import dataclass
from .state import Key

_MIN_KEYS = 8
"""A sample with fewer distinct keys may be accidental, unless each was accessed in both halves."""
_MIN_SIDE_SHARE = 0.15
"""Each side of a split must get at least this share of the load, in both halves of the period."""


@dataclass(frozen=True, slots=True)
class SplitPoint:
    """This is a split point. `values` is the upper part's lowest key as SQL, and `load` is that part's load."""

    values: str
    load: float


def best_split(keys: Sequence[Key], wanted: float) -> SplitPoint | None:
    """Return the split of a shard's sorted keys that moves closest to the `wanted` load, or None if none helps."""
    earlier, later = sum(key.earlier for key in keys), sum(key.later for key in keys)
    if len(keys) < _MIN_KEYS and not all(key.earlier and key.later for key in keys):
        return None
    cuts = [
        SplitPoint(values, above_earlier + above_later)
        for values, above_earlier, above_later in _split_candidates(keys)
        if _divides_load(above_earlier, earlier) and _divides_load(above_later, later)
    ]
    return min(cuts, key=lambda cut: abs(cut.load - wanted), default=None)


def middle_key(keys: Sequence[Key]) -> str | None:
    """Return the load-weighted median of sorted keys, or None if there are none."""
    left = sum(key.load for key in keys) / 2
    for key in keys:
        left -= key.load
        if left < 0:
            return key.values
    return None


def hot_key(keys: Sequence[Key], load: float) -> Key | None:
    """Return the key that has more than half of `load`, if any."""
    return next((key for key in keys if key.load > load / 2), None)


def _split_candidates(keys: Sequence[Key]) -> Iterator[tuple[str, float, float]]:
    """Yield each candidate split key, with the load at or above it in each half of the measurement period.

    Loads are summed within the key's own range, whose lowest key is skipped.
    """
    for _, of_part in groupby(keys, lambda key: key.part):
        earlier = later = 0.0
        for key in reversed(list(of_part)[1:]):
            earlier, later = earlier + key.earlier, later + key.later
            yield key.values, earlier, later


def _divides_load(above: float, whole: float) -> bool:
    """Return whether a split leaves each side at least 15 % of a nonzero load."""
    return whole > 0 and _MIN_SIDE_SHARE <= above / whole <= 1 - _MIN_SIDE_SHARE
