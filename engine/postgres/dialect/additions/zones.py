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
ZONE = f"{_MARK}%Z%z{_MARK}"
"""This `strftime` format writes the marked zone name and offset."""

_YEARS = range(1970, 2038)


def abbreviation_wrapper(zone: str) -> tuple[str, str]:
    """Return the SQL prefix and suffix that make a `strftime` call show `zone` abbreviated, such as CET.

    The call's format must contain `ZONE`.
    """
    known = _abbreviations(zone)
    put_in = "".join(
        f", {quote_string(f'{_MARK}{zone}{offset}{_MARK}')}, {quote_string(name)})" for offset, name in known
    )
    others = f"{_MARK}([^{_MARK}]*)[+-][0-9:]+{_MARK}"
    return f"regexp_replace({'replace(' * len(known)}", f"{put_in}, {quote_string(others)}, '\\1', 'g')"


@cache
def _abbreviations(zone: str) -> tuple[tuple[str, str], ...]:
    """Return a zone's pairs of `strftime` offset and abbreviation, or none if the system does not know it."""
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
