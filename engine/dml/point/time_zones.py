"""The fast path keeps instants in UTC, and returns them in the session's time zone, as DuckDB's client does."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from ...executor.context import Context
from ...gateway.results.exact import are_unchanged
from ...storage.failures import UnsupportedError
from ...types import Column, Row


def in_session_zone(context: Context, columns: Sequence[Column], rows: list[Row]) -> list[Row]:
    """Convert the instants of a result. Raises UnsupportedError if Python may not know an offset or the calendar."""
    if not (settings := dict(context.connections.nondefault_settings())):
        return rows
    if "Calendar" in settings or not are_unchanged(columns, rows):
        raise UnsupportedError("only DuckDB can give an instant in the session's time zone")
    try:
        zone = ZoneInfo(settings["TimeZone"])
    except ZoneInfoNotFoundError, ValueError, OSError:
        raise UnsupportedError("Python does not know the session's time zone") from None
    return [
        tuple(
            [value.astimezone(zone) if type(value) is datetime and value.tzinfo else value for value in row]
        )
        for row in rows
    ]
