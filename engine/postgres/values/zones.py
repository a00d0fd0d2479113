"""The time zone of a timestamp is read as an offset, an abbreviation or the name of a region."""

from __future__ import annotations

import re
from datetime import datetime, timedelta
from functools import cache
from zoneinfo import ZoneInfo, available_timezones

from ...errors import DataError
from ...lazy import regex
from .temporal import in_python_range

ABBREVIATIONS = {
    "-10": "hst taht",
    "-09:30": "mart",
    "-09": "akst gamt",
    "-08": "akdt pst",
    "-07": "mst pdt",
    "-06": "cst galt mdt",
    "-05": "act cdt cot est pet",
    "-04": "amt ast bot edt",
    "-03:30": "nft nst",
    "-03": "adt bra brt clst gft pmst pyst uyt wgt",
    "-02:30": "ndt",
    "-02": "brst fnt pmdt uyst wgst",
    "-01": "azot egt fnst",
    "+00": "azost egst gmt uct ut utc wet z zulu",
    "+01": "bst cet met mez wat wetdst",
    "+02": "bdst cest cetdst eet ist mest mesz metdst sast",
    "+03": "eat eest eetdst fet idt",
    "+03:30": "irt",
    "+04": "msd mut ret sct",
    "+04:30": "aft",
    "+05": "must mvt pkt tft tjt uzt",
    "+05:45": "npt",
    "+06": "almt bdt btt kgst pkst uzst xjt yekst",
    "+06:30": "mmt",
    "+07": "almst cxt ict wast",
    "+08": "awst bnt bort cct hkt myt pht wadt",
    "+08:45": "acwst",
    "+09": "awsst jayt jst kst pwt ulast wdt",
    "+09:30": "acst cast",
    "+10": "aest chut ddut kdt ligt mpt pgt trut yapt",
    "+10:30": "acdt acsst cadt lhst sadt",
    "+11": "aedt aesst pont vut",
    "+12": "fjt gilt mht nzst nzt tvt wakt wft",
    "+12:45": "chast",
    "+13": "fjst nzdt tot",
    "+13:45": "chadt",
}
"""These abbreviations stand for fixed offsets in PostgreSQL's default set, whatever the season."""
OFFSETS = {name: offset for offset, names in ABBREVIATIONS.items() for name in names.split()}

_RECENT_OFFSETS = {"art": ("-03", 1970), "msk": ("+03", 2015), "sgt": ("+08", 1982)}
"""The meaning of these abbreviations has changed. They are accepted from the given year on."""
_OFFSET = regex(r"([-+]) *(?:(\d\d?)(?::(\d\d?)(?::(\d\d?))?)?|(\d\d?)(\d\d))", re.ASCII)
_POSIX = regex(r"(?:utc|gmt)([-+]\d\d?(?::\d\d)?)", re.ASCII)


def offset_s(zone: str, local_us: int | None) -> int:
    """Return a lowercase zone's offset east of UTC at a local time, which is None for a time without a date.

    Raises ValueError, or DataError for an unknown zone.
    """
    if zone[0] in "+-" or zone in OFFSETS:
        return _numeric_offset_s(OFFSETS.get(zone, zone))
    if posix := _POSIX.fullmatch(zone):
        return -_numeric_offset_s(posix[1])  # POSIX counts westward.
    if local_us is None:
        raise ValueError
    local = datetime(1970, 1, 1) + timedelta(microseconds=in_python_range(local_us))
    if zone in _RECENT_OFFSETS and local.year >= _RECENT_OFFSETS[zone][1]:
        return _numeric_offset_s(_RECENT_OFFSETS[zone][0])
    # For a local time that is skipped or repeated, PostgreSQL chooses the later instant.
    offset = min(region(zone).utcoffset(local.replace(fold=fold)) or timedelta() for fold in (0, 1))
    return int(offset.total_seconds())


def region(name: str) -> ZoneInfo:
    """Return the zone with a name such as `europe/berlin`, in any case. Raises DataError."""
    known = _regions().get(name.lower())
    if known is None:
        raise DataError(
            f'time zone "{name}" not recognized',
            sqlstate="22023" if "/" in name else "22007",
            hint="Use a UTC offset, or a name such as Europe/Berlin.",
        )
    return ZoneInfo(known)


@cache
def _regions() -> dict[str, str]:
    """Return the names of all zones by their lowercase form."""
    return {name.lower(): name for name in available_timezones()}


def _numeric_offset_s(text: str) -> int:
    """Convert an offset such as `+2`, `-0700` or `+05:30` to seconds. Raises ValueError, DataError."""
    found = _OFFSET.fullmatch(text)
    if found is None:
        raise ValueError
    hours, minutes, seconds = int(found[2] or found[5]), int(found[3] or found[6] or 0), int(found[4] or 0)
    if hours > 15 or minutes > 59 or seconds > 59:
        raise DataError(
            f'time zone displacement out of range: "{text}"',
            sqlstate="22009",
            hint="Use an offset of less than 16 hours.",
        )
    return ((hours * 60 + minutes) * 60 + seconds) * (-1 if found[1] == "-" else 1)
