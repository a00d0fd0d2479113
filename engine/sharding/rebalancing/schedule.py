"""Which piece of advice is followed now, by a cluster that does so by itself.

Promises: a shard is split or moved for its load only when that was too high at three looks in a row, an interval apart.
A table whose rows have moved is left alone for five intervals, but by groups that come or go. What has failed, or was
followed and is advised again, waits for twice as long each time.
Leaves to others: the clock, and following it (`duckraft.proxy.node.balancer`).
"""

from __future__ import annotations

from collections.abc import Sequence

from .advice import Advice, Kind

_LASTS, _RESTS = 2, 5
"""Intervals."""
_AGAIN_S, _AGAIN_MOST_S = 2.0, 3600.0
_OF_SHARDS = frozenset({Kind.BUSY, Kind.LARGE})


class Patience:
    """What it takes to remember for that. One thread at a time. Moments are seconds of one clock."""

    def __init__(self) -> None:
        self._busy_since_s: dict[str, float] = {}
        self._moved_at_s: dict[str, float] = {}
        """By table."""
        self._tried: dict[tuple[Kind, str, str], tuple[float, float]] = {}
        """When it has ended, and how long to wait from then on."""

    def choose(self, advised: Sequence[Advice], now_s: float, interval_s: float) -> Advice | None:
        """The first that is due, of all that is advised now."""
        busy = (one.about for one in advised if one.kind is Kind.BUSY)
        self._busy_since_s = {about: self._busy_since_s.get(about, now_s) for about in busy}
        self._moved_at_s = {
            table: at_s for table, at_s in self._moved_at_s.items() if now_s - at_s < _RESTS * interval_s
        }
        still = set(map(_identity, advised))
        self._tried = {identity: tried for identity, tried in self._tried.items() if identity in still}
        return next(
            (one for one in advised if one.is_automatic and self._is_due(one, now_s, interval_s)), None
        )

    def followed(self, advice: Advice, now_s: float) -> None:
        """Its statement has ended, well or not."""
        _, waited_s = self._tried.get(_identity(advice), (now_s, 0.0))
        self._tried[_identity(advice)] = now_s, min(max(_AGAIN_S, 2 * waited_s), _AGAIN_MOST_S)
        if advice.table:
            self._moved_at_s[advice.table] = now_s

    def _is_due(self, advice: Advice, now_s: float, interval_s: float) -> bool:
        ended_s, wait_s = self._tried.get(_identity(advice), (now_s, 0.0))
        if now_s < ended_s + wait_s or (advice.kind in _OF_SHARDS and advice.table in self._moved_at_s):
            return False
        return advice.kind is not Kind.BUSY or now_s - self._busy_since_s[advice.about] >= _LASTS * interval_s


def _identity(advice: Advice) -> tuple[Kind, str, str]:
    """What stays the same of advice while figures change."""
    return advice.kind, advice.about, advice.table
