"""The history samples statement throughput and latency for the monitoring page's charts.

It keeps a fixed number of points even while the monitoring page is closed, so that a new viewer sees the recent past.
"""

from __future__ import annotations

from collections import Counter, deque
from typing import TYPE_CHECKING

from duckraft.engine.api import Shape, StatementStats, session_state
from duckraft.engine.lazy import dataclass

if TYPE_CHECKING:
    from duckraft.engine.api import Gateway

STEP_S = 5.0
POINTS = 180
"""This many points cover 15 minutes."""
_ALL = Shape("", "", "")
"""This shape stands for all statements."""


@dataclass(frozen=True, slots=True)
class Point:
    """A `Point` summarizes the interval that ends at Unix time `at`.

    `median_s` and `p95_s` are None if there were no statements. `running` and `queued` count the statements that were
    running or waiting for admission at its end.
    """

    at: float
    statements_per_s: float
    errors_per_s: float
    median_s: float | None
    p95_s: float | None
    running: int
    queued: int = 0


class History:
    """A `History` holds the recent points of one database. One thread calls `note` every `STEP_S`."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._before: tuple[float, StatementStats] | None = None
        self._points: deque[Point] = deque(maxlen=POINTS)

    def points(self) -> tuple[Point, ...]:
        """Return the recent throughput and latency samples for the monitoring page's charts, oldest first."""
        return tuple(self._points)

    def note(self, now: float) -> None:
        """Sample statement throughput and latency since the last call. The first call only sets the baseline.

        `now` is a Unix time.
        """
        total = StatementStats(_ALL)
        for stats in self._gateway.monitor.kinds().values():
            total.merge(stats)
        before, self._before = self._before, (now, total)
        if before is not None and now > before[0]:
            self._points.append(self._point(now, now - before[0], stats_delta(total, before[1])))

    def _point(self, now: float, length_s: float, step: StatementStats) -> Point:
        """Compute a chart point from an interval's statement statistics and the current session states."""
        states = Counter(
            session_state(member, waits=False)
            for member in self._gateway.sessions.members()
            if not is_alert_session(member.client.application, member.client.address)
        )
        return Point(
            at=now,
            statements_per_s=step.calls / length_s,
            errors_per_s=step.errors / length_s,
            median_s=step.percentile_s(50) if step.calls else None,
            p95_s=step.percentile_s(95) if step.calls else None,
            running=states["active"],
            queued=states["queued"],
        )


def is_alert_session(application: str | None, address: str | None) -> bool:
    """Return whether a session is the internal one that evaluates the alert rules every second."""
    return application == "alerts" and not address


def stats_delta(total: StatementStats, before: StatementStats) -> StatementStats:
    """Return the calls, errors and latency histogram added between two cumulative statement statistics."""
    step = StatementStats(_ALL)
    step.calls = total.calls - before.calls
    step.errors = total.errors - before.errors
    step.max_s = total.max_s
    step.buckets = {
        bucket: more
        for bucket, count in total.buckets.items()
        if (more := count - before.buckets.get(bucket, 0))
    }
    return step
