"""What a sample of keys tells: where to cut a shard so that a share of its load goes elsewhere.

Promises: a cut is told only if it would have parted the load in both halves of the time that was measured. So none is
told where all ask for one key, or for the newest ones: these would all be on one side soon after.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby

from ...lazy import dataclass
from .state import Key

_KEYS_LEAST = 8
"""Fewer different ones may be there by chance, unless they were asked for in both halves."""
_SIDE_LEAST = 0.15
"""Of the load of each half of the time, so much stays, and so much goes."""


@dataclass(frozen=True, slots=True)
class Cut:
    """values: the lowest key above it, as SQL. load: of the keys from there to the end of their range."""

    values: str
    load: float


def best_cut(keys: Sequence[Key], wanted: float) -> Cut | None:
    """The cut that takes away most nearly this load; None if none parts it. keys: of one shard, in their order."""
    earlier, later = sum(key.earlier for key in keys), sum(key.later for key in keys)
    if len(keys) < _KEYS_LEAST and not all(key.earlier and key.later for key in keys):
        return None
    cuts = [
        Cut(values, above_earlier + above_later)
        for values, above_earlier, above_later in _above_each(keys)
        if _parts(above_earlier, earlier) and _parts(above_later, later)
    ]
    return min(cuts, key=lambda cut: abs(cut.load - wanted), default=None)


def middle_key(keys: Sequence[Key]) -> str | None:
    """The key below which half of the load is; None without keys. keys: in their order."""
    left = sum(key.load for key in keys) / 2
    for key in keys:
        left -= key.load
        if left < 0:
            return key.values
    return None


def ruling_key(keys: Sequence[Key], load: float) -> Key | None:
    """The key that has more than half of a load, if one has."""
    return next((key for key in keys if key.load > load / 2), None)


def _above_each(keys: Sequence[Key]) -> Iterator[tuple[str, float, float]]:
    """Each key but the lowest of its range, with the load from it to the end of the range, earlier and later."""
    for _, of_part in groupby(keys, lambda key: key.part):
        earlier = later = 0.0
        for key in reversed(list(of_part)[1:]):
            earlier, later = earlier + key.earlier, later + key.later
            yield key.values, earlier, later


def _parts(above: float, whole: float) -> bool:
    return whole > 0 and _SIDE_LEAST <= above / whole <= 1 - _SIDE_LEAST
