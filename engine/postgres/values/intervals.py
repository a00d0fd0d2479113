"""Intervals are parsed in PostgreSQL's styles and those of SQL and ISO 8601.

As in PostgreSQL, a fraction of a year is rounded to months, and that of a month (30 days), week or day is carried down
to days and microseconds. Invalid syntax raises ValueError, and a field that is out of range OverflowError.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator

from ...lazy import regex
from .datetimes import simplified
from .temporal import DAY_US, SECOND_US, Interval

_YEAR, _MONTH, _WEEK, _DAY = (12, 0, 0), (1, 0, 0), (0, 7, 0), (0, 1, 0)
_HOUR, _MINUTE, _SECOND = (0, 0, 3600 * SECOND_US), (0, 0, 60 * SECOND_US), (0, 0, SECOND_US)
_MILLISECOND, _MICROSECOND = (0, 0, 1000), (0, 0, 1)
_NAMES = {
    (12_000, 0, 0): "mil mils millennium millennia millenniums",
    (1200, 0, 0): "c cent century centuries",
    (120, 0, 0): "dec decs decade decades",
    _YEAR: "y yr yrs year years",
    (3, 0, 0): "quarter quarters",  # Only DuckDB has this unit.
    _MONTH: "mon mons month months",
    _WEEK: "w week weeks",
    _DAY: "d day days",
    _HOUR: "h hr hrs hour hours",
    _MINUTE: "m min mins minute minutes",
    _SECOND: "s sec secs second seconds",
    _MILLISECOND: "ms msec msecs msecond mseconds millisecond milliseconds",
    _MICROSECOND: "us usec usecs usecond useconds microsecond microseconds",
}
UNITS = {name: unit for unit, names in _NAMES.items() for name in names.split()}

_FIELD = regex(
    r"(?:(?P<sign>[-+]) ?(?=\d))?(?:(?P<clock>\d+:\d\d?(?::\d\d?)?)(?P<fraction>\.\d+)?"
    r"|(?P<years>\d+)-(?P<months>\d\d?)"
    r"|(?P<number>\d+(?:\.\d+)?|\.\d+)(?: ?(?P<unit>[a-z]+))?)(?:[ ,]+|$|(?<=[\d ][dhmsy])(?=\d))"
)
_ISO = regex(
    "P(?=.)(?:#Y)?(?:#M)?(?:#W)?(?:#D)?(?:T(?:#H)?(?:#M)?(?:#S)?)?".replace("#", r"(-?\d+(?:\.\d+)?)"),
    re.ASCII,
)
_ISO_ALTERNATIVE = regex(r"P(\d{4})-(\d\d)-()(\d\d)(?:T(\d\d):(\d\d):(\d\d(?:\.\d+)?))?", re.ASCII)
_ISO_UNITS = (_YEAR, _MONTH, _WEEK, _DAY, _HOUR, _MINUTE, _SECOND)
_MAX_CHARS = 256


def parse_interval(text: str) -> Interval:
    """Parse an interval to (months, days, microseconds)."""
    if len(text) > _MAX_CHARS:
        raise ValueError
    sign = 1
    if iso := _ISO.fullmatch(text) or _ISO_ALTERNATIVE.fullmatch(text):
        amounts = [(number or "0", unit) for number, unit in zip(iso.groups(), _ISO_UNITS, strict=True)]
    else:
        text = simplified(text).removeprefix("@").lstrip(" ")
        sign = -1 if text.endswith("ago") else 1
        amounts = list(_amounts(text))
    if not amounts or len({unit for _, unit in amounts}) < len(amounts):
        raise ValueError
    months, days, micros = (
        sign * sum(parts) for parts in zip(*(_scaled(*pair) for pair in amounts), strict=True)
    )
    if not {months >> 31, days >> 31, micros >> 63} <= {0, -1}:
        raise OverflowError
    return months, days, micros


def _amounts(text: str) -> Iterator[tuple[str, Interval]]:
    """Yield the numbers of an interval with their units. Zeros stand for the units that a field rules out."""
    position = 0
    while text[position:] not in ("", "ago"):
        found = _FIELD.match(text, position)
        if found is None:
            raise ValueError
        position, sign = found.end(), found["sign"] or ""
        if found["clock"]:
            if "." in text[position:]:  # PostgreSQL would drop the hours of a later `1.5 days`.
                raise ValueError
            yield from _clock(sign, found["clock"], found["fraction"] or "")
        elif found["years"]:
            if int(found["months"]) > 11:
                raise OverflowError
            yield f"{sign}{int(found['years']) * 12 + int(found['months'])}", _MONTH
        else:
            unit = UNITS.get(found["unit"]) if found["unit"] else _implied_unit(text[position:])
            if unit is None:
                raise ValueError
            yield sign + found["number"], unit
            if unit == _SECOND and float(found["number"]) % 1:
                yield from (("0", _MILLISECOND), ("0", _MICROSECOND))


def _implied_unit(rest: str) -> Interval | None:
    """Return the unit of a bare number, from the text after it: seconds at the end, and days before hours."""
    if not rest:
        return _SECOND
    after = _FIELD.match(rest)
    return _DAY if after and (after["clock"] or UNITS.get(after["unit"]) == _HOUR) else None


def _clock(sign: str, clock: str, fraction: str) -> Iterator[tuple[str, Interval]]:
    """Yield the amounts of `H:MM`, `H:MM:SS.f` or `M:SS.f`."""
    parts = clock.split(":")
    if len(parts) == 2:
        parts.insert(0 if fraction else 2, "0")
    if int(parts[1]) > 59 or int(parts[2]) > 60:
        raise OverflowError
    parts += ["0", str(round(float(fraction or 0) * SECOND_US))]
    units = (_HOUR, _MINUTE, _SECOND, _MILLISECOND, _MICROSECOND)
    return zip((sign + part for part in parts), units, strict=True)


def _scaled(number: str, unit: Interval) -> Interval:
    """Multiply a unit by a decimal number."""
    digits, _, decimals = number.lstrip("+-").partition(".")
    whole, sign = int(digits or 0), -1 if number[0] == "-" else 1
    months, days, micros = whole * unit[0], whole * unit[1], whole * unit[2]
    if decimals and unit[0] > 1:
        months += round(float(f".{decimals}") * unit[0])
    elif decimals:
        fraction = float(f".{decimals}")
        more_days, rest = divmod(fraction * (30 * unit[0] + unit[1]), 1)
        days += int(more_days)
        micros += math.ceil(rest * DAY_US + fraction * unit[2] - 0.5)  # A half is rounded down.
    return sign * months, sign * days, sign * micros
