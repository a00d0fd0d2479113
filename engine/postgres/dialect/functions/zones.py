"""Time zone abbreviations such as CET are emulated, because `to_char` has them and `strftime` does not.

`strftime` writes the zone's name and offset between two markers, and enclosing calls replace them by the abbreviation.
If the expression is evaluated in another zone, as can happen in a view, that zone's full name is shown.
"""

from __future__ import annotations

from datetime import UTC, datetime
from functools import cache
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from ....types import quote_string

_MARK = "\x1f"
_FORMAT = f"{_MARK}%Z%z{_MARK}"
_YEARS = range(1970, 2038)


def abbreviated(time: str, zone: str) -> str:
    """Return SQL for the abbreviation that `zone` has at a time, such as CET."""
    sql = f"strftime({time}, '{_FORMAT}')"
    for offset, name in _abbreviations(zone):
        sql = f"replace({sql}, {quote_string(f'{_MARK}{zone}{offset}{_MARK}')}, {quote_string(name)})"
    return f"regexp_replace({sql}, '{_MARK}([^{_MARK}]*)[+-][0-9:]+{_MARK}', '\\1')"


@cache
def _abbreviations(zone: str) -> tuple[tuple[str, str], ...]:
    """Return a zone's pairs of `strftime` offset and abbreviation, or none if the system does not know it."""
    try:
        place = ZoneInfo(zone)
    except ZoneInfoNotFoundError, ValueError:
        return ()
    found: dict[str, str] = {}
    for year in _YEARS:
        for month in (1, 7):
            at = datetime(year, month, 1, tzinfo=UTC).astimezone(place)
            written = at.strftime("%z")
            hours, minutes = written[:3], written[3:5]
            found[hours if minutes == "00" else f"{hours}:{minutes}"] = at.tzname() or zone
    return tuple(found.items())
