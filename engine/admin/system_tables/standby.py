"""`duckraft.standby` shows a standby's source and replay progress."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from ...types import Row
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from ...gateway.services.standby import StandbyStatus


def as_of(status: StandbyStatus) -> datetime:
    """Return the time up to which a standby has applied all commits of its source."""
    return datetime.fromtimestamp(0, UTC) + timedelta(microseconds=status.as_of_us)


def _rows(gateway: Gateway) -> Sequence[Row]:
    """Return the replay status as the one row of `duckraft.standby`, or no row if this is no standby."""
    status = None if gateway.standby is None else gateway.standby.status()
    if status is None:
        return []
    error, hint = (None, None) if status.trouble is None else (status.trouble.message, status.trouble.hint)
    return [(status.source, status.position, as_of(status), status.lag_s, error, hint, status.timeline)]


STANDBY = SystemTable(
    "standby",
    "Replay status of a [standby](backups.md), one row; empty in other databases.",
    (
        SystemColumn("source", "VARCHAR", "archive it follows"),
        SystemColumn("position", "BIGINT", "position in the source's WAL"),
        SystemColumn("as_of", "TIMESTAMPTZ", "all source commits up to this time are applied"),
        SystemColumn("lag_s", "DOUBLE", "age of `as_of`"),
        SystemColumn("error", "VARCHAR", "replay error, on the primary only"),
        SystemColumn("hint", "VARCHAR", "how to fix the error"),
        SystemColumn("timeline", "VARCHAR", "archive folder it reads"),
    ),
    _rows,
)
TABLES = (STANDBY,)
