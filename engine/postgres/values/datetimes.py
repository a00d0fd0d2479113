"""The datetime parser reads dates, times and timestamps.

It accepts the forms that PostgreSQL documents and that programs and people write, with the date before the time, and
DuckDB's own output. PostgreSQL also accepts fields in almost any order, which is refused here rather than guessed.
Invalid syntax raises ValueError, and a field that is out of range OverflowError.
"""

from __future__ import annotations

import re
from datetime import datetime
from typing import NamedTuple

from ...lazy import regex
from . import temporal, zones
from .options import DEFAULT_OPTIONS, InputOptions
from .temporal import DAY_US, INFINITE_DAYS, INFINITE_US, SECOND_US

MONTH = (
    "jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?"
    "|nov(?:ember)?|dec(?:ember)?"
)
WEEKDAY = "(?:sun|mon|fri)(?:day)?|tue(?:s|sday)?|wed(?:s|nesday)?|thu(?:r|rs|rsday)?|sat(?:urday)?"
RELATIVE_DAYS = {"yesterday": -1, "today": 0, "tomorrow": 1}

_MONTHS = [name[:3] for name in re.sub(r"\(.*?\)", "", MONTH).split("|")]
_NUMBER = r"\d{1,7}"
_GAP = "[ ,]+"
_DATE = (
    rf"{_NUMBER}(?P<mark>[-/.])(?:\d\d?|{MONTH})(?P=mark){_NUMBER}|\d{{8}}|\d{{6}}|\d{{4}}[-.]\d{{3}}|j{_NUMBER}"
    rf"|(?:{MONTH})(?:-{_NUMBER}-|/{_NUMBER}/){_NUMBER}|\d\d?(?:{MONTH})\d{{4}}|{'|'.join(RELATIVE_DAYS)}"
    rf"|(?:(?:{WEEKDAY}){_GAP})?(?:(?:{MONTH}){_GAP}\d\d?{_GAP}\d{{1,4}}|(?:\d\d?|\d{{4}}) (?:{MONTH}){_GAP}\d{{1,4}})"
)
_CLOCK = (
    r"(?P<clock>\d\d?:\d\d?(?::\d\d?)?|\d{4}(?:\d\d)?(?!-\d+:))"
    r"(?:\.(?P<fraction>\d+))?(?: ?(?P<meridiem>[ap]m)(?![^ +]))?"
)
_ZONE = r"(?: ?(?P<zone>[-+] ?[\d:]+|(?!(?:bc|ad)$)[a-z][-+\w/:]*))?"
_TIMESTAMP = regex(
    rf"(?P<date>{_DATE})(?P<early_era> bc| ad| \(bc\))?(?:(?:{_GAP}(?:at )?|(?<=\d)t){_CLOCK}|(?![^ +z]))"
    rf"{_ZONE}(?P<era> bc| ad)?",
    re.ASCII,
)
_TIME = regex(rf"t?{_CLOCK}{_ZONE}", re.ASCII)
_TIME_AFTER_DATE = regex(r"\d+-\d+-\d+ \d+:", re.ASCII)
_YEAR_LAST = regex(
    rf"((?:\w+ )?(?:(?:{MONTH}) \d\d?|\d\d? (?:{MONTH})))( \d+:[\d:.]+(?: [-+\w]+){{0,2}})( \d{{4}})( \S+)?",
    re.ASCII,
)
"""This matches the output of `date`, and of PostgreSQL's own date style: `Thu Jan 1 11:00:00 UTC 2026`."""
_MISPLACED_T = regex(r"[a-z][-/.\d]+t\d")
"""A `T` cannot follow a date such as `02-Jan-2026`."""
_FIELD = regex(rf"\d+|{MONTH}")
_BLANKS = regex(r"[\t-\r ]+")
_MAX_CHARS = 128
_SPECIAL_DAYS = {"epoch": 0, "infinity": INFINITE_DAYS, "-infinity": -INFINITE_DAYS}
_JULIAN_EPOCH_DAYS = -2_440_588
_POSTGRESQL_DAYS = range(_JULIAN_EPOCH_DAYS, _JULIAN_EPOCH_DAYS + 2_147_483_494)


class DateTime(NamedTuple):
    """A `DateTime` is a local date and time: `days` since 1970, whole `seconds`, and the digits of their `fraction`.

    `offset_s` counts east of UTC, and is None if the text has no zone.
    """

    days: int
    seconds: int = 0
    fraction: str = ""
    offset_s: int | None = None

    @property
    def time_us(self) -> int:
        """Return the microseconds since midnight. The fraction is rounded as a float, as in PostgreSQL."""
        return self.seconds * SECOND_US + round(float(f"0.{self.fraction}") * SECOND_US)

    @property
    def local_us(self) -> int:
        """Return the local microseconds since 1970."""
        if abs(self.days) == INFINITE_DAYS:
            return INFINITE_US if self.days > 0 else -INFINITE_US
        return self.days * DAY_US + self.time_us

    @property
    def utc_us(self) -> int:
        """Return the microseconds since 1970 in UTC, treating a missing offset as zero."""
        return self.local_us - (self.offset_s or 0) * SECOND_US

    def truncated(self) -> DateTime:
        """Return the value without the digits after its microseconds."""
        return self if len(self.fraction) <= 6 else self._replace(fraction=self.fraction[:6])


def simplified(text: str) -> str:
    """Return the text in lowercase, trimmed and with single blanks. Raises ValueError unless it is ASCII."""
    if not text.isascii():
        raise ValueError
    return _BLANKS.sub(" ", text).strip(" ").lower()


def parse_timestamp(text: str, options: InputOptions = DEFAULT_OPTIONS) -> DateTime:
    """Parse a date with an optional time and zone."""
    text = simplified(text)
    if text in _SPECIAL_DAYS:
        return DateTime(_SPECIAL_DAYS[text], offset_s=0)
    if text == "now":
        return _now(options)
    if len(text) > _MAX_CHARS:
        raise ValueError
    found = _TIMESTAMP.fullmatch(text)
    if found is None and (moved := _YEAR_LAST.fullmatch(text)):
        found = _TIMESTAMP.fullmatch(moved.expand(r"\1\3\2\4"))
    if found is None or (found["era"] and found["early_era"]) or _MISPLACED_T.search(text):
        raise ValueError
    days = _days(found["date"], options, is_bc="bc" in (found["era"] or found["early_era"] or ""))
    if abs(days) >= INFINITE_DAYS or (days not in _POSTGRESQL_DAYS and options.is_strict()):
        raise OverflowError
    return _with_time(days, found)


def parse_time(text: str, options: InputOptions = DEFAULT_OPTIONS) -> DateTime:
    """Parse a time with an optional zone. A date before it only selects the zone's offset."""
    text = simplified(text)
    if text == "allballs":
        return DateTime(0, offset_s=0)
    if text == "now" or _TIME_AFTER_DATE.match(text):
        value = parse_timestamp(text, options)
        if value.offset_s is None:
            return value._replace(offset_s=zones.offset_s(options.time_zone().lower(), value.local_us))
        return value
    found = _TIME.fullmatch(text)
    if found is None or len(text) > _MAX_CHARS:
        raise ValueError
    return _with_time(None, found)


def _now(options: InputOptions) -> DateTime:
    """Return the current time in the session's zone."""
    return parse_timestamp(datetime.now(zones.region(options.time_zone())).isoformat())


def _days(text: str, options: InputOptions, *, is_bc: bool) -> int:
    """Convert the date of a timestamp to days since 1970."""
    if text in RELATIVE_DAYS or (text[0] == "j" and text[1].isdigit()):
        if is_bc:
            raise ValueError
        return (
            int(text[1:]) + _JULIAN_EPOCH_DAYS if text[0] == "j" else _now(options).days + RELATIVE_DAYS[text]
        )
    fields = [text[:-4], text[-4:-2], text[-2:]] if text.isdigit() else _FIELD.findall(text)
    if len(fields) == 2:
        if not 1 <= int(fields[1]) <= 366:
            raise ValueError
        return temporal.civil_days(_year(fields[0], is_bc=is_bc), 1, 1) + int(fields[1]) - 1
    year, month, day = fields if text.isdigit() else _in_order(fields, options)
    if len(day) > 2:
        raise OverflowError
    number = int(month) if month.isdigit() else _MONTHS.index(month[:3]) + 1
    return temporal.civil_days(_year(year, is_bc=is_bc), number, int(day))


def _in_order(fields: list[str], options: InputOptions) -> tuple[str, str, str]:
    """Return which of three fields are the year, the month and the day. `DateStyle` decides where they do not."""
    first, second, third = fields
    if first.isalpha():
        first, second = second, first
    if len(first) > 2:
        return first, second, third
    order = options.date_order()
    if second.isalpha():
        order = "YMD" if order == "YMD" and len(third) <= 2 else "DMY"
    named = dict(zip(order, (first, second, third), strict=True))
    return named["Y"], named["M"], named["D"]


def _year(digits: str, *, is_bc: bool) -> int:
    """Return the year in which 0 is 1 BC. Up to two digits mean 1970 to 2069."""
    year = int(digits)
    if len(digits) <= 2 and not is_bc:
        return year + (2000 if year < 70 else 1900)
    if not year:
        raise OverflowError
    return 1 - year if is_bc else year


def _with_time(days: int | None, found: re.Match[str]) -> DateTime:
    """Combine a date, if any, with the matched time and zone."""
    clock, fraction = found["clock"] or "0:0", found["fraction"] or ""
    parts = clock.split(":") if ":" in clock else [clock[at : at + 2] for at in range(0, len(clock), 2)]
    if len(parts) == 2:  # With a fraction, `10:30.5` is minutes and seconds.
        parts.insert(0 if fraction and ":" in clock else 2, "0")
    hour, minute, second = map(int, parts)
    if found["meridiem"]:
        if hour > 12:
            raise OverflowError
        hour = hour % 12 + 12 * (found["meridiem"] == "pm")
    seconds = (hour * 60 + minute) * 60 + second
    local_us = None if days is None else days * DAY_US + seconds * SECOND_US
    value = DateTime(
        days or 0, seconds, fraction, zones.offset_s(found["zone"], local_us) if found["zone"] else None
    )
    if minute > 59 or second > 60 or value.time_us > DAY_US:
        raise OverflowError
    return value
