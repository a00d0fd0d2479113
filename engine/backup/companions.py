"""Companions are the additional archives that a complete restore needs, such as those of replication groups.

`archiver.py` calls this interface, and `duckraft.proxy.node.archive_coordinator` implements it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ..gateway.services.backups import Companion, Status


def max_lag_s(companions: Sequence[Companion], now_us: int) -> float:
    """Return how many seconds the slowest replication group's archive is behind the given time.

    Retention is extended by that much, so that the latest time that all archives cover does not expire.
    """
    return (now_us - min([now_us, *(companion.reached_us() for companion in companions)])) / 1e6


def combined_status(companions: Sequence[Companion], own: Status) -> Status:
    """Merge the database's archive status with its replication groups': the worst lag, all gaps and errors."""
    parts = {name: status for companion in companions for name, status in companion.statuses(own).items()}
    all_ = [own, *parts.values()]
    errors = [own.error, *(f"{name}: {status.error}" for name, status in parts.items() if status.error)]
    return replace(
        own,
        until_us=min(status.until_us for status in all_),
        lag_s=max(status.lag_s for status in all_),
        waiting_bytes=sum(status.waiting_bytes for status in all_),
        backup_us=min(status.backup_us for status in all_),
        gaps=sum(status.gaps for status in all_),
        error="; ".join(filter(None, errors)),
    )
