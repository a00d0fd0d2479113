"""Abbreviations of time zones, such as CET, which `to_char` writes and DuckDB's `strftime` lacks.

`strftime` writes the zone's name and its offset between two marks, and the functions around it put the abbreviation in
their place. That of another zone than the one they were made for, as a view may meet it, keeps its name.
"""

from __future__ import annotations

from datetime import UTC, datetime
from functools import cache
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from ....types import quote_string

_MARK = "\x1f"
ZONE = f"{_MARK}%Z%z{_MARK}"
"""The format of a time's zone."""

_YEARS = range(1970, 2038)


def abbreviating(zone: str) -> tuple[str, str]:
    """What stands before and behind a call of `strftime` whose format has `ZONE`. zone: the session's."""
    known = _abbreviations(zone)
    put_in = "".join(
        f", {quote_string(f'{_MARK}{zone}{offset}{_MARK}')}, {quote_string(name)})" for offset, name in known
    )
    others = f"{_MARK}([^{_MARK}]*)[+-][0-9:]+{_MARK}"
    return f"regexp_replace({'replace(' * len(known)}", f"{put_in}, {quote_string(others)}, '\\1', 'g')"


@cache
def _abbreviations(zone: str) -> tuple[tuple[str, str], ...]:
    """(offset as `strftime` writes it, abbreviation) of a zone; none if this machine does not know it."""
    try:
        place = ZoneInfo(zone)
    except (ZoneInfoNotFoundError, ValueError):
        return ()
    found: dict[str, str] = {}
    for year in _YEARS:
        for month in (1, 7):
            at = datetime(year, month, 1, tzinfo=UTC).astimezone(place)
            written = at.strftime("%z")
            hours, minutes = written[:3], written[3:5]
            found[hours if minutes == "00" else f"{hours}:{minutes}"] = at.tzname() or zone
    return tuple(found.items())
