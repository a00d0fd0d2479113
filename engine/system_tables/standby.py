"""`duckraft.standby`: what a standby follows, and how far it has come."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from ..types import Row
from .table import Shown, SystemTable

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.standby import StandbyStatus


def as_of(status: StandbyStatus) -> datetime:
    """Up to when a standby has all commits of its source."""
    return datetime.fromtimestamp(0, UTC) + timedelta(microseconds=status.as_of_us)


def _rows(gateway: Gateway) -> Sequence[Row]:
    status = None if gateway.standby is None else gateway.standby.status()
    if status is None:
        return []
    error, hint = (None, None) if status.trouble is None else (status.trouble.message, status.trouble.hint)
    return [(status.source, status.position, as_of(status), status.lag_s, error, hint, status.timeline)]


STANDBY = SystemTable(
    "standby",
    "How far a [standby](standby.md) has followed its source: one row, or none in any other database.",
    (
        Shown("source", "VARCHAR", "the archive that it follows"),
        Shown("position", "BIGINT", "in the source's log"),
        Shown("as_of", "TIMESTAMPTZ", "it has all that the source had committed by then"),
        Shown("lag_s", "DOUBLE", "how long ago that is"),
        Shown("error", "VARCHAR", "what keeps it from following; only the primary knows"),
        Shown("hint", "VARCHAR", "what to do about that"),
        Shown("timeline", "VARCHAR", "the folder in the archive that it reads"),
    ),
    _rows,
)
TABLES = (STANDBY,)
