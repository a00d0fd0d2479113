"""This module formats and parses dates, times and intervals as PostgreSQL does, over DuckDB's full range.

Values are integers, as in DuckDB. A date is days since 1970-01-01, a timestamp is microseconds since then (in UTC if it
has a time zone), and a time is microseconds since midnight. An interval is (months, days, microseconds).

Output uses ISO dates, `infinity`, the suffix ` BC`, and the `postgres` interval style. The parsers accept that output
and the ISO 8601 forms, and return None for other forms, which `decoding.py` rejects. PostgreSQL has microsecond
precision, so the nanoseconds of TIMESTAMP_NS and TIME_NS are truncated, as in DuckDB's client.
"""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time, timedelta, tzinfo

Interval = tuple[int, int, int]
"""An interval is (months, days, microseconds)."""

SECOND_US = 1_000_000
DAY_US = 86_400 * SECOND_US
INFINITE_DAYS = (1 << 31) - 1
INFINITE_US = (1 << 63) - 1

_EPOCH_ORDINAL = date(1970, 1, 1).toordinal()
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_CYCLE_DAYS, _CYCLE_YEARS = 146_097, 400
"""The Gregorian calendar repeats after this many days and years."""
_FIRST_US, _LAST_US = -(_EPOCH_ORDINAL - 1) * DAY_US, (date.max.toordinal() + 1 - _EPOCH_ORDINAL) * DAY_US - 1
_MICROSECOND = timedelta(microseconds=1)


def date_text(days: int) -> str:
    """Format days since 1970 as PostgreSQL's ISO date text, including `infinity` and BC dates."""
    if abs(days) == INFINITE_DAYS:
        return "infinity" if days > 0 else "-infinity"
    year, rest = _civil(days)
    return _with_era(year, rest)


def timestamp_text(micros: int, suffix: str = "") -> str:
    """Format microseconds since 1970 as an ISO timestamp. `suffix`, such as a UTC offset, follows the time."""
    if abs(micros) == INFINITE_US:
        return "infinity" if micros > 0 else "-infinity"
    days, rest = divmod(micros, DAY_US)
    year, after = _civil(days)
    return _with_era(year, f"{after} {time_text(rest)}{suffix}")


def timestamptz_text(micros: int, zone: tzinfo) -> str:
    """Format a timestamp with time zone as local time in `zone`."""
    if abs(micros) == INFINITE_US:
        return timestamp_text(micros)
    offset = _offset_us(micros, zone)
    return timestamp_text(micros + offset, offset_text(offset // SECOND_US))


def time_text(micros: int) -> str:
    """Format microseconds since midnight as HH:MM:SS and any fractional seconds. The hours may exceed 23."""
    seconds, fraction = divmod(micros, SECOND_US)
    minutes, seconds = divmod(seconds, 60)
    text = f"{minutes // 60:02d}:{minutes % 60:02d}:{seconds:02d}"
    return f"{text}.{fraction:06d}".rstrip("0") if fraction else text


def offset_text(seconds: int) -> str:
    """Format a UTC offset, such as `+02`, `+05:30` or `-00:01:15`."""
    minutes, left = divmod(abs(seconds), 60)
    text = f"{'-' if seconds < 0 else '+'}{minutes // 60:02d}"
    if minutes % 60 or left:
        text += f":{minutes % 60:02d}"
    return f"{text}:{left:02d}" if left else text


def interval_text(interval: Interval) -> str:
    """Format an interval in the `postgres` style, such as `1 year 2 mons -3 days +04:05:06.7`."""
    months, days, micros = interval
    years, months = _truncating_divmod(months, 12)
    parts: list[str] = []
    negative = False
    for count, unit in ((years, "year"), (months, "mon"), (days, "day")):
        if count:
            sign = "+" if negative and count > 0 else ""
            parts.append(f"{sign}{count} {unit}{'' if count == 1 else 's'}")
            negative = count < 0
    if micros or not parts:
        sign = "-" if micros < 0 else "+" if negative else ""
        parts.append(sign + time_text(abs(micros)))
    return " ".join(parts)


def iso_interval_text(interval: Interval) -> str:
    """Format an interval in the ISO 8601 style, such as `P1Y2M-3DT4H5M6.7S`."""
    months, days, micros = interval
    minutes, micros = _truncating_divmod(micros, 60_000_000)
    seconds = f"{'-' * (micros < 0)}{abs(micros) // 1_000_000}.{abs(micros) % 1_000_000:06d}".rstrip(
        "0"
    ).rstrip(".")
    dated = zip((*_truncating_divmod(months, 12), days), "YMD", strict=True)
    timed = zip((*_truncating_divmod(minutes, 60), seconds if micros else 0), "HMS", strict=True)
    date_part, time_part = (
        "".join(f"{count}{unit}" for count, unit in part if count) for part in (dated, timed)
    )
    return f"P{date_part}{'T' * bool(time_part)}{time_part}" if date_part or time_part else "PT0S"


def _truncating_divmod(number: int, by: int) -> tuple[int, int]:
    """Return the quotient and remainder, both with the sign of `number`."""
    whole, rest = divmod(abs(number), by)
    return (whole, rest) if number >= 0 else (-whole, -rest)


def micros_of(moment: datetime) -> int:
    """Convert a datetime to microseconds since 1970, treating a naive one as UTC."""
    aware = moment if moment.tzinfo is not None else moment.replace(tzinfo=UTC)
    return (aware - _EPOCH) // _MICROSECOND


def datetime_of(micros: int, zone: tzinfo | None = None) -> datetime | None:
    """Convert microseconds since 1970 to a datetime labeled with `zone`, or None if out of Python's range."""
    if not _FIRST_US <= micros <= _LAST_US:
        return None
    moment = _EPOCH + timedelta(microseconds=micros)
    return moment.replace(tzinfo=zone)


def days_of(day: date) -> int:
    """Convert a date to days since 1970."""
    return day.toordinal() - _EPOCH_ORDINAL


def date_of(days: int) -> date | None:
    """Convert days since 1970 to a date, or None if out of Python's range."""
    ordinal = days + _EPOCH_ORDINAL
    return date.fromordinal(ordinal) if 1 <= ordinal <= date.max.toordinal() else None


def time_micros(value: time) -> int:
    """Convert a time to microseconds since midnight, ignoring its zone."""
    return ((value.hour * 60 + value.minute) * 60 + value.second) * SECOND_US + value.microsecond


_DATE = r"(?P<year>\d{4,7})-(?P<month>\d{1,2})-(?P<day>\d{1,2})(?P<duck>\ \(BC\))?"
_TIME = r"(?P<hour>\d{1,2}):(?P<minute>\d{2})(?::(?P<second>\d{2})(?:\.(?P<fraction>\d{1,9}))?)?"
_OFFSET = r"\s?(?P<offset>Z|(?P<sign>[+-])(?P<hours>\d{2})(?::?(?P<minutes>\d{2}))?(?::?(?P<seconds>\d{2}))?)"
_ERA = r"(?P<era>\ (?:BC|AD))?"
_FLAGS = re.ASCII | re.IGNORECASE
"""Only the ASCII digits count as digits."""
_A_DATE = re.compile(rf"{_DATE}(?:{_OFFSET})?{_ERA}", _FLAGS)  # JDBC sends `2026-11-24 +00`.
_A_TIME = re.compile(rf"{_TIME}(?:{_OFFSET})?", _FLAGS)
_A_TIMESTAMP = re.compile(rf"{_DATE}(?:[T\ ]{_TIME}(?:{_OFFSET})?)?{_ERA}", _FLAGS)
_INFINITE = {"infinity": 1, "+infinity": 1, "-infinity": -1}


def parse_date(text: str) -> int | None:
    """Parse a date to days since 1970, or None for an unknown format. Raises ValueError for a nonexistent day."""
    text = text.strip()
    if text.lower() in _INFINITE:
        return _INFINITE[text.lower()] * INFINITE_DAYS
    found = _A_DATE.fullmatch(text)
    return None if found is None else _days(found)


def parse_timestamp(text: str) -> tuple[int, int | None] | None:
    """Parse a timestamp into local microseconds since 1970 and its UTC offset in seconds, which is None if absent.

    Return None for an unknown format. Raises ValueError if the date or time does not exist.
    """
    text = text.strip()
    if text.lower() in _INFINITE:
        return _INFINITE[text.lower()] * INFINITE_US, 0
    found = _A_TIMESTAMP.fullmatch(text)
    if found is None:
        return None
    return _days(found) * DAY_US + (_micros(found) if found["hour"] else 0), _offset(found)


def parse_time(text: str) -> tuple[int, int | None] | None:
    """Parse a time into microseconds since midnight and its UTC offset in seconds, which is None if absent.

    Return None for an unknown format. Raises ValueError for an invalid time.
    """
    found = _A_TIME.fullmatch(text.strip())
    return None if found is None else (_micros(found), _offset(found))


_UNIT = {
    "year": (12, 0, 0),
    "yr": (12, 0, 0),
    "y": (12, 0, 0),
    "month": (1, 0, 0),
    "mon": (1, 0, 0),
    "week": (0, 7, 0),
    "w": (0, 7, 0),
    "day": (0, 1, 0),
    "d": (0, 1, 0),
    "hour": (0, 0, 3600 * SECOND_US),
    "hr": (0, 0, 3600 * SECOND_US),
    "h": (0, 0, 3600 * SECOND_US),
    "minute": (0, 0, 60 * SECOND_US),
    "min": (0, 0, 60 * SECOND_US),
    "m": (0, 0, 60 * SECOND_US),
    "second": (0, 0, SECOND_US),
    "sec": (0, 0, SECOND_US),
    "s": (0, 0, SECOND_US),
    "millisecond": (0, 0, 1000),
    "ms": (0, 0, 1000),
    "microsecond": (0, 0, 1),
    "us": (0, 0, 1),
}
_PART = re.compile(
    r"\s*(?:(?P<clock>[+-]?\d+:\d{1,2}(?::\d{1,2}(?:\.\d{1,6})?)?)|(?P<count>[+-]?\d+)(?:\.(?P<part>\d{1,6}))?\s*(?P<unit>[a-z]+))\s*",
    re.ASCII,
)
_ISO_INTERVAL = re.compile(
    r"P(?:(-?\d+)Y)?(?:(-?\d+)M)?(?:(-?\d+)W)?(?:(-?\d+)D)?"
    r"(?:T(?:(-?\d+)H)?(?:(-?\d+)M)?(?:(-?)(\d+)(?:\.(\d{1,6})\d*)?S)?)?",
    re.ASCII,
)


def parse_interval(text: str) -> Interval | None:
    """Parse an interval to (months, days, microseconds), or return None for an unknown format."""
    text = text.strip()
    iso = _ISO_INTERVAL.fullmatch(text)
    if iso is not None and len(text) > 1:
        years, months, weeks, days, hours, minutes = (int(one or 0) for one in iso.groups()[:6])
        seconds = int(iso[8] or 0) * SECOND_US + int(f"{iso[9] or '':0<6}")
        clock = (hours * 60 + minutes) * 60 * SECOND_US + (-seconds if iso[7] else seconds)
        return years * 12 + months, weeks * 7 + days, clock
    total, at = [0, 0, 0], 0
    text = text.lower()
    while at < len(text):
        found = _PART.match(text, at)
        if found is None:
            return None
        at = found.end()
        if found["clock"]:
            total[2] += _parse_interval_time(found["clock"])
            continue
        name = found["unit"]
        unit = _UNIT.get(name) or _UNIT.get(name.removesuffix("s"))
        if unit is None or (found["part"] and not unit[2]):
            return None
        sign = -1 if found["count"].startswith("-") else 1
        for index, size in enumerate(unit):
            total[index] += int(found["count"]) * size
        total[2] += sign * int(f"{found['part'] or '':0<6}") * unit[2] // SECOND_US
    return (total[0], total[1], total[2]) if text else None


def _civil(days: int) -> tuple[int, str]:
    """Return a date's year (0 is 1 BC) and its `-MM-DD` suffix."""
    cycle, day = divmod(days + _EPOCH_ORDINAL - 1, _CYCLE_DAYS)
    found = date.fromordinal(day + 1)
    return found.year + cycle * _CYCLE_YEARS, found.isoformat()[4:]


def _with_era(year: int, rest: str) -> str:
    """Format a year followed by the rest of its date, with the suffix ` BC` for year 0 (1 BC) and earlier."""
    return f"{year:04d}{rest}" if year > 0 else f"{1 - year:04d}{rest} BC"


def _offset_us(micros: int, zone: tzinfo) -> int:
    """Return a time zone's UTC offset in microseconds at the given timestamp.

    A year outside Python's range uses its equivalent in another 400-year cycle.
    """
    cycle_us = _CYCLE_DAYS * DAY_US
    near = micros
    if not _FIRST_US + DAY_US <= micros <= _LAST_US - DAY_US:
        near = micros % cycle_us + (cycle_us if micros > 0 else -2 * cycle_us)
    offset = (_EPOCH + timedelta(microseconds=near)).astimezone(zone).utcoffset()
    return 0 if offset is None else offset // _MICROSECOND


def _days(found: re.Match[str]) -> int:
    """Convert a matched date, which may be BC, to days since 1970. Raises ValueError if it does not exist."""
    year = int(found["year"])
    if found["duck"] or (found["era"] or "").upper() == " BC":
        year = 1 - year
    cycle, rest = divmod(year - 1, _CYCLE_YEARS)
    return (
        date(rest + 1, int(found["month"]), int(found["day"])).toordinal()
        + cycle * _CYCLE_DAYS
        - _EPOCH_ORDINAL
    )


def _micros(found: re.Match[str]) -> int:
    """Convert a matched time to microseconds since midnight. Raises ValueError if it is out of range."""
    hour, minute, second = int(found["hour"]), int(found["minute"]), int(found["second"] or 0)
    fraction = int(f"{found['fraction'] or '':0<6}"[:6])
    micros = ((hour * 60 + minute) * 60 + second) * SECOND_US + fraction
    if minute > 59 or second > 60 or micros > DAY_US:
        raise ValueError(f"invalid time {found[0]}")
    return micros


def _offset(found: re.Match[str]) -> int | None:
    """Return a matched UTC offset in seconds east, or None if the text has no offset."""
    if not found["offset"]:
        return None
    if found["sign"] is None:
        return 0
    seconds = (int(found["hours"]) * 60 + int(found["minutes"] or 0)) * 60 + int(found["seconds"] or 0)
    return -seconds if found["sign"] == "-" else seconds


def _parse_interval_time(text: str) -> int:
    """Convert the signed H:MM[:SS.ffffff] part of an interval to microseconds."""
    hours, minutes, *rest = text.lstrip("+-").split(":")
    seconds, _, fraction = (rest[0] if rest else "0").partition(".")
    micros = ((int(hours) * 60 + int(minutes)) * 60 + int(seconds)) * SECOND_US + int(f"{fraction:0<6}")
    return -micros if text.startswith("-") else micros
