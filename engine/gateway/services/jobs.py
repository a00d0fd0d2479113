"""This module exposes the status of table background jobs to the layers below `commands`."""

from __future__ import annotations

from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class JobStatus:
    """A `JobStatus` describes a scheduled refresh or TTL job.

    `ran_at` and `took_s` refer to its last successful run on this primary, and `error` to its last run. `rows` is a
    view's row count, or the total that a TTL has deleted.
    """

    ran_at: float | None = None
    took_s: float | None = None
    rows: int = 0
    error: str | None = None
