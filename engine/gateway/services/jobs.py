"""The layers below `commands` see the status of background jobs through these values."""

from __future__ import annotations

import time
from dataclasses import replace

from ...catalog.capture import Key
from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class JobStatus:
    """A `JobStatus` describes a TTL, a scheduled refresh or the maintenance of an incremental view.

    `ran_at` and `took_s` refer to its last successful run on this primary, and `error` to its last run. `rows` is a
    view's row count, or the total that a TTL has deleted. Its oldest unfinished work is due at Unix time `due_at`.
    """

    ran_at: float | None = None
    took_s: float | None = None
    rows: int = 0
    error: str | None = None
    due_at: float | None = None
    waits_for: str | None = None

    @property
    def lag_s(self) -> float | None:
        """Return for how long work has been overdue, or None if this node has not scheduled the job."""
        return None if self.due_at is None else max(time.time() - self.due_at, 0.0)


class JobBoard:
    """A `JobBoard` has the status of each job, and the job that is running, by kind. Any thread may read it."""

    def __init__(self) -> None:
        self.statuses: dict[str, dict[Key, JobStatus]] = {}
        self.running: dict[str, Key] = {}
        self.refreshing: list[Key] = []
        """Clients are building or compacting these incremental views, so their jobs would only repeat the work."""

    def status_of(self, kind: str, key: Key) -> JobStatus:
        """Return a job's status, which has a reason whenever it has a lag."""
        status, running = self.statuses.get(kind, {}).get(key, JobStatus()), self.running.get(kind)
        if status.waits_for or not status.lag_s:
            return status
        return replace(
            status, waits_for="the end of its run" if running == key else f"its turn among {kind} jobs"
        )
