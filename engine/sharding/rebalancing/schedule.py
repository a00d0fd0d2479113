"""The schedule decides which advice the automatic balancer follows next.

A shard is split or moved for its load only after three consecutive checks, an interval apart, found it too busy. A
table whose rows have moved is left alone for five intervals, unless groups are added or removed. Advice that fails or
recurs is retried with exponential backoff.

`duckraft.proxy.node.balancer` provides the clock and runs the statements.
"""

from __future__ import annotations

from collections.abc import Sequence

from .advice import Advice, Kind

_BUSY_INTERVALS, _COOLDOWN_INTERVALS = 2, 5
"""A load must persist for the first number of intervals, and a moved table cools down for the second."""
_MIN_BACKOFF_S, _MAX_BACKOFF_S = 2.0, 3600.0
_SHARD_KINDS = frozenset({Kind.BUSY, Kind.LARGE})


class AdviceScheduler:
    """This class tracks cooldowns and backoffs. It is not thread-safe, and all times must come from one clock."""

    def __init__(self) -> None:
        self._busy_since_s: dict[str, float] = {}
        self._moved_at_s: dict[str, float] = {}
        """This records when each table's rows last moved."""
        self._tried: dict[tuple[Kind, str, str], tuple[float, float]] = {}
        """This records when each attempt ended, and how long to wait before the next."""

    def choose(self, advised: Sequence[Advice], now_s: float, interval_s: float) -> Advice | None:
        """Return the first automatic advice that is due, or None. `advised` must be all current advice."""
        busy = (advice.about for advice in advised if advice.kind is Kind.BUSY)
        self._busy_since_s = {about: self._busy_since_s.get(about, now_s) for about in busy}
        self._moved_at_s = {
            table: at_s
            for table, at_s in self._moved_at_s.items()
            if now_s - at_s < _COOLDOWN_INTERVALS * interval_s
        }
        still = set(map(_identity, advised))
        self._tried = {identity: tried for identity, tried in self._tried.items() if identity in still}
        return next(
            (advice for advice in advised if advice.is_automatic and self._is_due(advice, now_s, interval_s)),
            None,
        )

    def followed(self, advice: Advice, now_s: float) -> None:
        """Record that the advice was tried, successfully or not: double its backoff, and start its table's cooldown."""
        _, waited_s = self._tried.get(_identity(advice), (now_s, 0.0))
        self._tried[_identity(advice)] = now_s, min(max(_MIN_BACKOFF_S, 2 * waited_s), _MAX_BACKOFF_S)
        if advice.table:
            self._moved_at_s[advice.table] = now_s

    def _is_due(self, advice: Advice, now_s: float, interval_s: float) -> bool:
        """Return whether advice may run now: its backoff and cooldown are over, and a high load has persisted."""
        ended_s, wait_s = self._tried.get(_identity(advice), (now_s, 0.0))
        if now_s < ended_s + wait_s or (advice.kind in _SHARD_KINDS and advice.table in self._moved_at_s):
            return False
        return (
            advice.kind is not Kind.BUSY
            or now_s - self._busy_since_s[advice.about] >= _BUSY_INTERVALS * interval_s
        )


def _identity(advice: Advice) -> tuple[Kind, str, str]:
    """Return a key for advice that stays the same while its numbers change."""
    return advice.kind, advice.about, advice.table
