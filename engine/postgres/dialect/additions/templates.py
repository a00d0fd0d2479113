"""PostgreSQL's date templates, such as 'YYYY-MM-DD HH24:MI', are converted to `strftime` formats.

A format gives the same result as PostgreSQL. A template that `strftime` cannot express has no format.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from ....lazy import dataclass
from .zones import ZONE

_FORMATS = {
    "YYYY": "%Y",
    "YY": "%y",
    "IYYY": "%G",
    "MM": "%m",
    "DD": "%d",
    "DDD": "%j",
    "HH24": "%H",
    "HH12": "%I",
    "HH": "%I",
    "MI": "%M",
    "SS": "%S",
    "MS": "%g",
    "US": "%f",
    "AM": "%p",
    "PM": "%p",
    "ID": "%u",
    "IW": "%V",
    "OF": "%z",
    "TZ": ZONE,
    "MON": "%b",
    "DY": "%a",
    "FMMONTH": "%B",
    "FMDAY": "%A",
    "FMMM": "%-m",
    "FMDD": "%-d",
    "FMHH24": "%-H",
    "FMHH12": "%-I",
}
_READ = _FORMATS | {"MONTH": "%B", "DAY": "%A"}
"""MONTH and DAY can only be parsed, because `to_char` pads them with blanks."""
_FIELDS = ("SSSS", "IDDD", *_READ)
_PIECES = re.compile(
    r'"(?P<quoted>[^"\\]*)"'
    rf"|(?P<item>{'|'.join(sorted(_FIELDS, key=len, reverse=True))})(?!TH)"
    r'|(?P<plain>[^A-Z0-9"\\])',
    re.IGNORECASE | re.DOTALL,
)
_NAMES = frozenset({"%b", "%a", "%B", "%A"})
_CASES: dict[str, Callable[[str], str]] = {"": str, "upper": str.upper, "lower": str.lower}

AT_RUN_TIME = (
    "CASE WHEN regexp_full_match(upper({0}), '(YYYY|MM|DD|HH24|MI|[^A-Z0-9\"\\\\%]|SS([^A-Z0-9\"\\\\%]|$))*')"
    " THEN replace(replace(replace(replace(replace(replace(upper({0}), 'MM', '%m'), 'DD', '%d'), 'YYYY', '%Y'),"
    " 'HH24', '%H'), 'SS', '%S'), 'MI', '%M')"
    " ELSE '%(a parameter cannot be the template ' || {0} || ')' END"
)
"""This SQL converts a template that is a parameter. DuckDB needs a constant, and rejects an invalid format."""


@dataclass(frozen=True, slots=True)
class _Piece:
    """A piece is part of a template. `written` is sample `strftime` output, and `wanted` has the required case."""

    format: str
    written: str
    wanted: str


def strftime_format(template: str) -> tuple[str, str] | None:
    """Convert a `to_char` template to a `strftime` format, or return None if `strftime` cannot express it.

    The format is paired with the SQL function that fixes the case of its output: "upper", "lower" or "" for none.
    """
    pieces = _pieces(template, _FORMATS)
    if pieces is None:
        return None
    for name, change in _CASES.items():
        if all(change(piece.written) == piece.wanted for piece in pieces):
            return "".join(piece.format for piece in pieces), name
    return None


def strptime_format(template: str) -> tuple[str, str] | None:
    """Convert a `to_date` or `to_timestamp` template to (`strptime` format, ""). None means unsupported.

    PostgreSQL and DuckDB interpret a missing or two-digit year differently.
    """
    pieces = _pieces(template, _READ) or []
    formats = [piece.format.replace("%-", "%") for piece in pieces]
    if not {"%Y", "%G"} & set(formats) or {"%y", "%z", ZONE} & set(formats):
        return None
    return "".join(formats), ""


def _pieces(template: str, formats: dict[str, str]) -> list[_Piece] | None:
    """Split a date template into fields and literal text with their `strftime` codes. None means unsupported."""
    pieces: list[_Piece] = []
    position = 0
    while position < len(template):
        found = _PIECES.match(template, position)
        if found is None:
            return None
        position = found.end()
        item = found["item"]
        if item is None:
            text = found["plain"] or found["quoted"] or ""
            pieces.append(_Piece(text.replace("%", "%%"), text, text))
            continue
        code = formats.get(item.upper())
        if code is None:
            return None
        name = item[2:] if item.upper().startswith("FM") else item
        if code in _NAMES:
            pieces.append(_Piece(code, name.title(), name))
        elif code in ("%p", ZONE):
            pieces.append(_Piece(code, name.upper(), name))
        else:
            pieces.append(_Piece(code, "", ""))
    return pieces
