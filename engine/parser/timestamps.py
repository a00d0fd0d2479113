"""Times and intervals are parsed from text such as `'10 minutes ago'`, `'2026-01-31 12:00:00+01'` and `'7 days'`.

Times have microsecond precision. Ambiguous and nonexistent local times are rejected. `durations.py` handles
PostgreSQL-style duration settings.
"""

from __future__ import annotations

import re
import time
from datetime import UTC, datetime, timedelta, tzinfo
from fractions import Fraction
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from ..errors import DataError

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_UNITS_US = {
    name: length_us
    for names, length_us in (
        ("ms millisecond milliseconds", 10**3),
        ("s sec secs second seconds", 10**6),
        ("min mins minute minutes", 60 * 10**6),
        ("h hour hours", 3600 * 10**6),
        ("d day days", 86_400 * 10**6),
        ("w week weeks", 7 * 86_400 * 10**6),
    )
    for name in names.split()
}
_PART = re.compile(r"([0-9]{1,12}(?:\.[0-9]{1,9})?)\s*([a-z]+)\s*")
_SPAN = re.compile(f"(?:{_PART.pattern})+")
_NAMED_ZONE = re.compile(r"(.*[0-9])\s+([A-Za-z][\w/+-]*)")


def parse_interval_us(text: str) -> int | None:
    """Convert an interval such as `'90s'` or `'1h 30min'` to microseconds, or return None if invalid."""
    folded = text.strip().lower()
    parts = _PART.findall(folded) if _SPAN.fullmatch(folded) else []
    if not parts or any(unit not in _UNITS_US for _, unit in parts):
        return None
    return round(sum(Fraction(amount) * _UNITS_US[unit] for amount, unit in parts))


def parse_timestamp_us(text: str, zone: str = "", now_us: int | None = None) -> int:
    """Convert `now`, `… ago` or an ISO 8601 timestamp to Unix microseconds. Raises DataError.

    `zone` applies to a time without its own zone. If it is empty, the host's zone applies.
    """
    now_us = time.time_ns() // 1000 if now_us is None else now_us
    folded = text.strip().lower()
    if folded == "now":
        return now_us
    if folded.endswith(" ago") and (span := parse_interval_us(folded.removesuffix("ago"))) is not None:
        return max(now_us - span, 0)
    named = _NAMED_ZONE.fullmatch(text.strip())
    try:
        written = datetime.fromisoformat(text.strip() if named is None else named[1])
        if written.tzinfo is None:
            name = zone if named is None else named[2]
            written = _local_to_utc(written, ZoneInfo(name) if name else None, text)
        elif named is not None:
            raise ValueError("two time zones")
        return (written - _EPOCH) // _MICROSECOND
    except ValueError, OverflowError, OSError, ZoneInfoNotFoundError:
        raise DataError(
            f'invalid point in time: "{text}"',
            sqlstate="22007",
            hint="Use a value such as '10 minutes ago' or '2026-01-31 12:00:00', optionally with a time zone: "
            "+01:00, UTC, Europe/Berlin.",
        ) from None


def datetime_of(time_us: int) -> datetime:
    """Convert Unix microseconds to a UTC datetime."""
    return _EPOCH + time_us * _MICROSECOND


def _local_to_utc(written: datetime, zone: tzinfo | None, text: str) -> datetime:
    """Convert a wall-clock time in `zone` (None: the host's) to UTC. Raises DataError if it is ambiguous or skipped."""
    first, second = (written.replace(tzinfo=zone, fold=fold) for fold in (0, 1))
    if first.timestamp() != second.timestamp():
        raise DataError(
            f'time "{text}" is ambiguous or does not exist because of a clock change',
            sqlstate="22007",
            hint="Include the UTC offset, as in '2026-10-25 02:30:00+02:00'.",
        )
    return first.astimezone(UTC)
