"""Dates, times and intervals are formatted as in PostgreSQL, over DuckDB's full range.

Values are integers, as in DuckDB. A date is days since 1970-01-01, a timestamp is microseconds since then (in UTC if it
has a time zone), and a time is microseconds since midnight. An interval is (months, days, microseconds).

Output uses ISO dates, `infinity`, the suffix ` BC`, and the `postgres` interval style.
`datetimes.py` and `intervals.py` parse text.
"""

from __future__ import annotations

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


def with_duckdb_era(text: str) -> str:
    """Convert the BC notation of a date or timestamp from PostgreSQL's to DuckDB's."""
    if not text.endswith(" BC"):
        return text
    day, space, clock = text.removesuffix(" BC").partition(" ")
    return f"{day} (BC){space}{clock}"


def duckdb_interval_text(interval: Interval) -> str:
    """Return the text that DuckDB casts to exactly this interval."""
    months, days, micros = interval
    return f"{months} months {days} days {micros} microseconds"


def in_python_range(micros: int) -> int:
    """Return the timestamp, or its equivalent in another 400-year cycle if Python cannot represent it."""
    if _FIRST_US + DAY_US <= micros <= _LAST_US - DAY_US:
        return micros
    cycle_us = _CYCLE_DAYS * DAY_US
    return micros % cycle_us + (cycle_us if micros > 0 else -2 * cycle_us)


def civil_days(year: int, month: int, day: int) -> int:
    """Convert a date, whose year 0 is 1 BC, to days since 1970. Raises OverflowError if it does not exist."""
    cycle, rest = divmod(year - 1, _CYCLE_YEARS)
    try:
        return days_of(date(rest + 1, month, day)) + cycle * _CYCLE_DAYS
    except ValueError:
        raise OverflowError from None


def _civil(days: int) -> tuple[int, str]:
    """Return a date's year (0 is 1 BC) and its `-MM-DD` suffix."""
    cycle, day = divmod(days + _EPOCH_ORDINAL - 1, _CYCLE_DAYS)
    found = date.fromordinal(day + 1)
    return found.year + cycle * _CYCLE_YEARS, found.isoformat()[4:]


def _with_era(year: int, rest: str) -> str:
    """Format a year followed by the rest of its date, with the suffix ` BC` for year 0 (1 BC) and earlier."""
    return f"{year:04d}{rest}" if year > 0 else f"{1 - year:04d}{rest} BC"


def _offset_us(micros: int, zone: tzinfo) -> int:
    """Return a time zone's UTC offset in microseconds at the given timestamp."""
    offset = (_EPOCH + timedelta(microseconds=in_python_range(micros))).astimezone(zone).utcoffset()
    return 0 if offset is None else offset // _MICROSECOND
