"""These rules decide how much a background job may ask of a busy table. They have no clock of their own.

Writers queue behind a job that waits for a lock, so it waits only briefly at first. It still gets its turn among
transactions that overlap without end, and does not keep stopping writers for one that never ends.
"""

from __future__ import annotations

from ..lazy import dataclass

LOCK_TIMEOUT_S, _MAX_LOCK_TIMEOUT_S = 1.0, 5.0
_STARVED_SHARE = 0.05
"""A job that has been kept out for long may wait for this share of that time, beyond the usual maximum."""
_PROBE_S = 0.02
_VOLUNTARY_DEFEATS = 3
_MAX_DOUBLINGS, QUICK_BATCH_S = 5, 1.0


@dataclass(frozen=True, slots=True)
class Contention:
    """A `Contention` records the conflicts that a job has lost since its last success.

    `blockers` held the lock last time, and `is_stuck` means that they did the time before, too.
    """

    defeats: int = 0
    since_s: float = 0.0
    patience_s: float = 0.0
    blockers: frozenset[str] = frozenset()
    is_stuck: bool = False

    @property
    def lock_timeout_s(self) -> float:
        """Return the `lock_timeout` of the next run."""
        return _PROBE_S if self.is_stuck else self.patience_s or LOCK_TIMEOUT_S

    @property
    def yields(self) -> bool:
        """Return whether the next run should be the preferred victim of a deadlock."""
        return self.defeats < _VOLUNTARY_DEFEATS

    def after_defeat(self, blockers: frozenset[str], now_s: float) -> Contention:
        """Return the record after a lock timeout that names these transactions, or after another conflict."""
        since_s, same = self.since_s if self.defeats else now_s, self.blockers & blockers
        limit_s = max(_MAX_LOCK_TIMEOUT_S, _STARVED_SHARE * (now_s - since_s))
        patience_s = self.patience_s if self.is_stuck else min(2 * self.lock_timeout_s, limit_s)
        return Contention(self.defeats + 1, since_s, patience_s, same or blockers, bool(same))


@dataclass(frozen=True, slots=True)
class Backlog:
    """A `Backlog` has how often a TTL's batch is doubled, and how late the oldest row of its last batch was."""

    doublings: int = 0
    lag_s: float = 0.0

    def after_full_batch(self, took_s: float, lag_s: float) -> Backlog:
        """Return the state after a batch that has left expired rows.

        Finding the rows and waiting for locks cost the same for any size, so a slow batch shrinks only if the TTL is
        catching up all the same.
        """
        step = 1 if took_s < QUICK_BATCH_S or lag_s >= self.lag_s else -1
        return Backlog(min(max(self.doublings + step, 0), _MAX_DOUBLINGS), lag_s)
