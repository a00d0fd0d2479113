"""The temporal key types cover dates, times, timestamps and intervals.

DuckDB's types are wider than Python's: they have years up to 294,246, `infinity`, nanoseconds and 24:00:00. DuckDB's
client returns `infinity` as the end of year 9999, and values that Python cannot represent as text. Therefore:

- Canonical dates and timestamps are clamped to the years 2 to 9998. The margin of one year allows for time zone shifts.
- Nanoseconds are truncated towards 1970, as the client does.

Such values are placed together and prune less, but no row is lost.
"""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time, timedelta, timezone

from ..errors import DataError
from . import stable_hash
from .key_types import UNDECIDED, KeyType
from .strategy import Value
from .values import MICROSECOND, sql_literal

_EPOCH = datetime(1970, 1, 1)
_EPOCH_UTC = datetime(1970, 1, 1, tzinfo=UTC)
_DAY_US = 86_400_000_000
_FIRST_DAY = (date(2, 1, 1) - date(1970, 1, 1)).days
_LAST_DAY = (date(9998, 12, 31) - date(1970, 1, 1)).days
_TIME = r"(?!24)[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,6})?"
"""Python reads 24:00:00 as 00:00:00, which is another key, and accepts it after a date that does not exist."""


class _Calendar(KeyType):
    """This base class clamps dates and timestamps to the range from `first` to `last`."""

    discrete = True
    first = 0
    last = 0

    def within(self, canonical: int) -> int:
        """Clamp a count of days or microseconds since 1970 to the years 2 to 9998."""
        return min(max(canonical, self.first), self.last)

    def clamp_text(self, text: str) -> int:
        """Map the text of a BC, far-future or infinite date to the lowest or highest supported key value.

        DuckDB's client returns such text for years outside Python's range. Raises DataError for any other text.
        """
        if "(BC)" in text or text == "-infinity":
            return self.first
        if re.match(r"[0-9]{5,}-", text) or text == "infinity":
            return self.last
        raise self.mismatch(text)

    def is_shared(self, canonical: int) -> bool:
        """Return whether a canonical form is an end of the range, to which all values beyond it are clamped."""
        return canonical in (self.first, self.last)

    def hash(self, canonical: int) -> int:
        """Return the stable hash of a date's days, or a timestamp's microseconds, since 1970."""
        return stable_hash.hash_integer(canonical)

    def literal(self, value: Value) -> str:
        """Return a value as a typed SQL constant. Raises DataError at or beyond the ends of the years 2 to 9998."""
        if self.is_shared(self.canonical(value)):
            raise DataError(
                f"{value} cannot be used in a shard clause",
                sqlstate="22008",
                hint="Use a value in the years 2 to 9998, or MAXVALUE, or a default shard.",
            )
        return super().literal(value)


class DateType(_Calendar):
    """The canonical form of a DATE is the number of days since 1970-01-01."""

    first = _FIRST_DAY
    last = _LAST_DAY
    _TEXT = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")

    def canonical(self, value: Value) -> int:
        """Return a date's days since 1970, clamped to the years 2 to 9998. Raises DataError for other types."""
        if isinstance(value, date) and not isinstance(value, datetime):
            return self.within(value.toordinal() - 719_163)
        if isinstance(value, str):
            return self.clamp_text(value)
        raise self.mismatch(value)

    def value_of(self, canonical: int) -> Value:
        """Convert days since 1970 back to a date."""
        return _EPOCH.date() + timedelta(days=canonical)

    def hash_sql(self, column: str) -> str:
        """Return SQL for the stable hash of a DATE column's days since 1970, clamped to the years 2 to 9998."""
        below = f"system.main.least({column}, DATE '9998-12-31')"
        clamped = f"system.main.greatest({below}, DATE '0002-01-01') - DATE '1970-01-01'"
        return stable_hash.hash_integer_sql(f"CASE WHEN {column} IS NOT NULL THEN {clamped} END")

    def coerce(self, value: Value) -> Value:
        """Return the date for a date, its ISO text or a naive midnight timestamp, or else UNDECIDED."""
        if isinstance(value, str) and self._TEXT.fullmatch(value):
            return _parsed(date, value)
        if isinstance(value, datetime):
            midnight = value.tzinfo is None and value == datetime(value.year, value.month, value.day)
            return value.date() if midnight else UNDECIDED
        return value if isinstance(value, date) else UNDECIDED


class TimestampType(_Calendar):
    """The canonical form of every TIMESTAMP type is the number of microseconds since 1970-01-01."""

    first = _FIRST_DAY * _DAY_US
    last = (_LAST_DAY + 1) * _DAY_US - 1
    _TEXT = re.compile(f"[0-9]{{4}}-[0-9]{{2}}-[0-9]{{2}}([ T]{_TIME})?")
    _ZONED_TEXT = re.compile(_TEXT.pattern.removesuffix("?") + r"(Z|[+-][0-9]{2}(:[0-9]{2})?)")

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.zoned = name == "TIMESTAMP WITH TIME ZONE"
        self.comparable_name = name if self.zoned else "TIMESTAMP"
        self.step_us = {"TIMESTAMP_S": 1_000_000, "TIMESTAMP_MS": 1000}.get(name, 1)

    def canonical(self, value: Value) -> int:
        """Return microseconds since 1970, clamped to the years 2 to 9998. Raises DataError for the wrong type."""
        if isinstance(value, datetime):
            if value.tzinfo is None and self.zoned and value not in (datetime.min, datetime.max):
                raise self.mismatch(value)
            return self.within((value - (_EPOCH_UTC if value.tzinfo else _EPOCH)) // MICROSECOND)
        if isinstance(value, str):
            return self.clamp_text(value)
        raise self.mismatch(value)

    def value_of(self, canonical: int) -> Value:
        """Convert microseconds since 1970 back to a datetime, which is in UTC for a type with a time zone."""
        return (_EPOCH_UTC if self.zoned else _EPOCH) + canonical * MICROSECOND

    def is_shared(self, canonical: int) -> bool:
        """Return whether several timestamps have this canonical form, because of clamping or lost nanoseconds."""
        return self.name == "TIMESTAMP_NS" or super().is_shared(canonical)

    def comparable_sql(self, column: str) -> str:
        """Return SQL for a timestamp column at microsecond precision, truncating nanoseconds."""
        if self.name == "TIMESTAMP_NS":
            cut = f"system.main.make_timestamp(system.main.epoch_ns({column}) // 1000)"
            return f"CASE WHEN system.main.isfinite({column}) THEN {cut} ELSE {column}::TIMESTAMP END"
        return column if self.name == self.comparable_name else f"{column}::TIMESTAMP"

    def hash_sql(self, column: str) -> str:
        """Return SQL for the stable hash of a column's microseconds since 1970, clamped to the years 2 to 9998."""
        maker = f"system.main.make_timestamp{'tz' if self.zoned else ''}"
        ends = f"{maker}({self.last})), {maker}({self.first})"
        clamped = f"system.main.epoch_us(system.main.greatest(system.main.least({self.comparable_sql(column)}, {ends}))"
        return stable_hash.hash_integer_sql(f"CASE WHEN {column} IS NOT NULL THEN {clamped} END")

    def literal(self, value: Value) -> str:
        """Return a timestamp as an SQL constant of microsecond precision. Raises DataError if it would be clamped."""
        if _Calendar.is_shared(self, self.canonical(value)):
            return super().literal(value)
        return f"CAST({sql_literal(value)} AS {self.comparable_name})"

    def coerce(self, value: Value) -> Value:
        """Return a literal as a datetime, or UNDECIDED unless it suits the column's precision and use of a zone."""
        if isinstance(value, str):
            if not (self._ZONED_TEXT if self.zoned else self._TEXT).fullmatch(value):
                return UNDECIDED
            value = _parsed(datetime, value)
        elif isinstance(value, date) and not isinstance(value, datetime):
            value = datetime(value.year, value.month, value.day)
        if not isinstance(value, datetime) or (value.tzinfo is not None) != self.zoned:
            return UNDECIDED
        # A string is rounded to the column's precision, so a finer value could equal a neighboring one.
        return value if value.microsecond % self.step_us == 0 else UNDECIDED


class TimeType(KeyType):
    """The canonical form of TIME and TIME_NS is microseconds since midnight. The client returns 24:00:00 as text."""

    discrete = True
    _TEXT = re.compile(_TIME)

    def canonical(self, value: Value) -> int:
        """Return a time without a zone as microseconds since midnight. Raises DataError for other values."""
        if isinstance(value, time) and value.tzinfo is None:
            return _since_midnight_us(value)
        if value == "24:00:00":
            return _DAY_US
        raise self.mismatch(value)

    def value_of(self, canonical: int) -> Value:
        """Convert microseconds since midnight back to a time. Raises DataError for 24:00:00."""
        return _time_of(canonical, None)

    def is_shared(self, canonical: int) -> bool:  # noqa: ARG002
        """Return whether several times share each canonical form, as in TIME_NS, whose nanoseconds are lost."""
        return self.name == "TIME_NS"

    def hash(self, canonical: int) -> int:
        """Return the stable hash of a time's microseconds since midnight."""
        return stable_hash.hash_integer(canonical)

    def hash_sql(self, column: str) -> str:
        """Return SQL for the stable hash of a time column's microseconds since midnight."""
        return stable_hash.hash_integer_sql(self.comparable_sql(column))

    def comparable_sql(self, column: str) -> str:
        """Return SQL for a time column as microseconds since midnight."""
        return f"system.main.epoch_us({column})"

    def literal(self, value: Value) -> str:
        """Return a time as an SQL integer of microseconds since midnight."""
        return str(self.canonical(value))

    def coerce(self, value: Value) -> Value:
        """Return a time without a zone, parsing it from ISO text if necessary, or else UNDECIDED."""
        if isinstance(value, str) and self._TEXT.fullmatch(value):
            return _parsed(time, value)
        return value if isinstance(value, time) and value.tzinfo is None else UNDECIDED


class ZonedTimeType(KeyType):
    """The canonical form of TIME WITH TIME ZONE packs local microseconds and the offset into one integer."""

    ordered = False  # DuckDB sorts by the UTC time first.
    _OFFSETS = 1 << 17
    _TEXT = re.compile(r"24:00:00([+-])([0-9]{2})(?::([0-9]{2}))?(?::([0-9]{2}))?")

    def canonical(self, value: Value) -> int:
        """Pack a time and its UTC offset into one integer. Raises DataError for a value without both."""
        if isinstance(value, time) and (offset := value.utcoffset()) is not None:
            return self._packed(_since_midnight_us(value), offset // timedelta(seconds=1))
        if isinstance(value, str) and (parts := self._TEXT.fullmatch(value)):
            hours, minutes, seconds = (int(part or 0) for part in parts.groups()[1:])
            offset_s = hours * 3600 + minutes * 60 + seconds
            return self._packed(_DAY_US, -offset_s if parts[1] == "-" else offset_s)
        raise self.mismatch(value)

    def value_of(self, canonical: int) -> Value:
        """Unpack a canonical integer into a time with its UTC offset. Raises DataError for 24:00:00."""
        local_us, offset_s = divmod(canonical, self._OFFSETS)
        return _time_of(local_us, timezone(timedelta(seconds=offset_s - self._OFFSETS // 2)))

    def _packed(self, local_us: int, offset_s: int) -> int:
        """Return one integer with the local microseconds in its high bits and the UTC offset in its low 17."""
        return local_us * self._OFFSETS + offset_s + self._OFFSETS // 2

    def hash(self, canonical: int) -> int:
        """Return the stable hash of a packed local time and UTC offset."""
        return stable_hash.hash_integer(canonical)

    def hash_sql(self, column: str) -> str:
        """Return SQL for the stable hash of a column's local time and UTC offset, packed into one integer."""
        return stable_hash.hash_integer_sql(self.comparable_sql(column))

    def comparable_sql(self, column: str) -> str:
        """Return SQL that packs a column's local time and UTC offset into one integer."""
        offset = f"system.main.date_part('timezone', {column})"
        return f"(system.main.epoch_us({column}) * {self._OFFSETS} + {offset} + {self._OFFSETS // 2})"

    def literal(self, value: Value) -> str:
        """Return a time and its UTC offset as one packed SQL integer."""
        return str(self.canonical(value))

    def coerce(self, value: Value) -> Value:
        """Return a time that has a zone unchanged. Anything else, including text, gives UNDECIDED."""
        return value if isinstance(value, time) and value.tzinfo is not None else UNDECIDED


class IntervalType(KeyType):
    """The canonical form of an INTERVAL is microseconds, with DuckDB's 30-day months and 24-hour days."""

    discrete = True

    def canonical(self, value: Value) -> int:
        """Return a timedelta's total microseconds. Raises DataError for other types."""
        if isinstance(value, timedelta):
            return value // MICROSECOND
        raise self.mismatch(value)

    def value_of(self, canonical: int) -> Value:
        """Convert total microseconds back to a timedelta."""
        return canonical * MICROSECOND

    def hash(self, canonical: int) -> int:
        """Return the stable hash of an interval's total microseconds."""
        return stable_hash.hash_integer(canonical)

    def hash_sql(self, column: str) -> str:
        """Return SQL for the stable hash of an INTERVAL column's total microseconds."""
        return stable_hash.hash_wide_sql(self.comparable_sql(column), "HUGEINT")

    def comparable_sql(self, column: str) -> str:
        """Return HUGEINT SQL for an interval's total microseconds, counting a month as 30 days."""

        def part(name: str) -> str:
            return f"system.main.date_part('{name}', {column})"

        days = f"(({part('year')} * 12 + {part('month')}) * 30 + {part('day')})"
        rest = f"({part('hour')} * 60 + {part('minute')}) * 60000000 + {part('microsecond')}"
        return f"({days}::HUGEINT * {_DAY_US} + {rest})"

    def literal(self, value: Value) -> str:
        """Return an interval as a HUGEINT constant of its total microseconds."""
        return f"{self.canonical(value)}::HUGEINT"

    def coerce(self, value: Value) -> Value:
        """Return a timedelta unchanged. Anything else, including text, gives UNDECIDED."""
        return value if isinstance(value, timedelta) else UNDECIDED


def _since_midnight_us(value: time) -> int:
    """Return a time of day as microseconds since midnight, ignoring its zone."""
    return ((value.hour * 60 + value.minute) * 60 + value.second) * 1_000_000 + value.microsecond


def _time_of(since_midnight_us: int, zone: timezone | None) -> time:
    """Convert microseconds since midnight to a time in `zone`. Raises DataError for 24:00:00."""
    if since_midnight_us == _DAY_US:
        raise DataError("time 24:00:00 cannot be represented in Python", sqlstate="22008")
    return (_EPOCH + since_midnight_us * MICROSECOND).time().replace(tzinfo=zone)


def _parsed(kind: type[date] | type[time], text: str) -> Value:
    """Parse ISO 8601 text as a `kind`, or return UNDECIDED if it is invalid."""
    try:
        return kind.fromisoformat(text)
    except ValueError:
        return UNDECIDED


TEMPORAL_TYPES: dict[str, type[KeyType]] = {
    "DATE": DateType,
    **dict.fromkeys(("TIMESTAMP", "TIMESTAMP_S", "TIMESTAMP_MS", "TIMESTAMP_NS"), TimestampType),
    "TIMESTAMP WITH TIME ZONE": TimestampType,
    **dict.fromkeys(("TIME", "TIME_NS"), TimeType),
    "TIME WITH TIME ZONE": ZonedTimeType,
    "INTERVAL": IntervalType,
}
