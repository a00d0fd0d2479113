"""What the layers below `commands` know of the jobs that table options cause."""

from __future__ import annotations

from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class JobStatus:
    """ran_at, took_s: of its last successful run on this primary. rows: those of a view, or all that a TTL has deleted.

    error: of its last run.
    """

    ran_at: float | None = None
    took_s: float | None = None
    rows: int = 0
    error: str | None = None
