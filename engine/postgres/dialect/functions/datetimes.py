"""These are the functions of dates, times and intervals. `time_formats.py` has those that take a template."""

from __future__ import annotations

import re

from ....types import fold
from ...values.inputs import TIMESTAMPTZ
from ...values.temporal import DAY_US
from ..operators.calls import Call, checked
from ..operators.datetimes import WITHIN_HOUR, interval_of, micros_of, months_of, truncated
from .table import Arguments, added, corrected

_FIXED_ZONE = re.compile(r"(?:Etc/)?(?:UTC|GMT).*")
_FRACTIONS = {
    **dict.fromkeys(("second", "seconds", "sec", "secs", "s"), (1_000_000, 6)),
    **dict.fromkeys(("millisecond", "milliseconds", "msec", "msecs", "ms"), (1_000, 3)),
}
"""This maps each field that includes a fraction to its microseconds and its number of decimals."""


def _extract(_: Call, given: Arguments) -> str:
    """Return the template of `extract`, whose result is a `numeric` that includes the fraction."""
    name = fold(given["field"].literal or "")
    if name in _FRACTIONS:
        micros, decimals = _FRACTIONS[name]
        return f"CAST(extract(microseconds FROM {{from}}) // {micros}.0 AS DECIMAL(18, {decimals}))"
    if not name.isidentifier():
        return f"CAST({_date_part(_, given).replace('{x}', '{from}')} AS DECIMAL(20, 6))"
    kind = {"epoch": "20, 6", "julian": "20, 8"}.get(name, "18, 0")
    return f"CAST(extract({name} FROM {{from}}) AS DECIMAL({kind}))"


def _date_part(_: Call, given: Arguments) -> str:
    """Return the template of `date_part`, whose result is a DOUBLE that includes the fraction."""
    whole, fraction = "CAST(date_part({field}, {x}) AS DOUBLE)", "date_part('microseconds', {x}) // #.0"
    if (name := given["field"].literal) is not None:
        return fraction.replace("#", str(_FRACTIONS[fold(name)][0])) if fold(name) in _FRACTIONS else whole
    cases = " ".join(f"WHEN '{name}' THEN {micros}.0" for name, (micros, _) in _FRACTIONS.items())
    return f"coalesce({fraction.replace('#.0', f'CASE lower({{field}}) {cases} END')}, {whole})"


def _truncated(call: Call, given: Arguments) -> str | None:
    """Return the template of `date_trunc` in the session's zone. A date becomes a `timestamptz`."""
    field, kind = given["field"], given["x"].type
    sql = plain = "date_trunc({field}, {x})"
    if kind == TIMESTAMPTZ and not _FIXED_ZONE.fullmatch(call.time_zone()):
        # DuckDB takes the hour that occurs twice for its second occurrence. Subtracting keeps the offset.
        local = "CAST({x} AS TIMESTAMP)"
        short = f"{{x}} - ({local} - date_trunc({{field}}, {local}))"
        sql = truncated(field, "{field}", "{x}")
        if field.literal is None or fold(field.literal) in WITHIN_HOUR:
            is_short = "" if field.literal else f" AND lower({{field}}) IN {WITHIN_HOUR}"
            sql = f"if(isfinite({{x}}){is_short}, {short}, {sql})"
    elif kind != "INTERVAL":
        sql = truncated(field, "{field}", "{x}")
    return f"CAST({sql} AS {TIMESTAMPTZ})" if kind == "DATE" else None if sql == plain else sql


def _carried(total: str, size: int) -> tuple[str, str]:
    """Return SQL for the quotient and remainder of a total, both with its sign."""
    return f"({total} // {size})", f"({total} % {size})"


def _justified(*, days_to_months: bool, hours_to_days: bool) -> str:
    """Return the template that carries whole days and months, and gives the affected parts one sign."""
    months, days, micros = months_of("{x}"), "day({x})", micros_of("{x}")
    if days_to_months:
        days, months = f"({months} * 30 + {days})", "0"
    if hours_to_days:
        days, micros = _carried(f"(CAST({days} AS HUGEINT) * {DAY_US} + {micros})", DAY_US)
    if days_to_months:
        months, days = _carried(days, 30)
    return interval_of(months, days, micros)


def _overlaps(_: Call, given: Arguments) -> str:
    """Return the template of OVERLAPS. A period includes its start but not its end, unless it is an instant."""
    ends = [
        f"({{{at}}} + {{{end}}})" if given[end].type == "INTERVAL" else f"CAST({{{end}}} AS {given[at].type})"
        for at, end in ("ab", "cd")
    ]
    (start, end), (other_start, other_end) = (
        (
            f"least({at}, {to})",
            f"if({at} > {to} OR {at} IS NULL AND {to} IS NULL, {at}, if({at} IS NULL, NULL, {to}))",
        )
        for at, to in zip(("{a}", "{c}"), ends, strict=True)
    )
    return (
        f"CASE WHEN {start} > {other_start} THEN CASE WHEN {start} < {other_end} THEN true"
        f" WHEN {end} IS NOT NULL AND {other_end} IS NOT NULL THEN false END"
        f" WHEN {start} < {other_start} THEN CASE WHEN {other_start} < {end} THEN true"
        f" WHEN {end} IS NOT NULL AND {other_end} IS NOT NULL THEN false END"
        f" WHEN {end} IS NOT NULL AND {other_end} IS NOT NULL THEN true END"
    )


_OFFSET = "if(lower({field}) = 'epoch', date_part('timezone', {x}), 0)"
"""DuckDB ignores the offset in the epoch of a time with a zone."""
_UNITS = ", ".join(f"{name} int = 0" for name in ("years", "months", "weeks", "days", "hours", "mins"))
_FIELDS = "year int, month int, day int"
_YEAR = ("{year} = 0", "22008", "date field value out of range: there is no year 0")
_CLOCK = (
    "{sec} NOT BETWEEN 0 AND 60 OR {min} NOT BETWEEN 0 AND 59 OR {hour} < 0"
    " OR {hour} * 3600 + {min} * 60 + {sec} > 86400",
    "22008",
    "time field value out of range",
)
_SINCE_MIDNIGHT = "to_microseconds(({hour} * 60 + {min}) * 60000000::BIGINT + CAST({sec} * 1e6 AS BIGINT))"
_TIMESTAMP = checked(f"make_date({{year}}, {{month}}, {{day}}) + {_SINCE_MIDNIGHT}", _YEAR, _CLOCK)

FUNCTIONS = (
    added(
        "extract(field text, from =timetz) -> DECIMAL",
        lambda call, given: (
            f"{_extract(call, given)} - {_OFFSET.replace('{x}', '{from}')}"
            if fold(given["field"].literal or "") == "epoch"
            else None
        ),
    ),
    added(
        "date_part(field text, x =timetz) -> DOUBLE",
        lambda call, given: f"{_date_part(call, given)} - {_OFFSET}",
    ),
    added("extract(field text, from any) -> DECIMAL", _extract),
    added("date_part(field text, x any) -> DOUBLE", _date_part),
    corrected("date_trunc(field text, x any)", _truncated),
    added(
        f"make_interval({_UNITS}, secs float = 0) -> INTERVAL",
        interval_of(
            "{years} * 12 + {months}",
            "{weeks} * 7 + {days}",
            "({hours} * 60::BIGINT + {mins}) * 60000000 + CAST({secs} * 1e6 AS BIGINT)",
        ),
    ),
    corrected(f"make_date({_FIELDS}) -> DATE", checked("make_date({year}, {month}, {day})", _YEAR)),
    corrected(f"make_timestamp({_FIELDS}, hour int, min int, sec float) -> TIMESTAMP", _TIMESTAMP),
    corrected(
        f"make_timestamptz({_FIELDS}, hour int, min int, sec float) -> {TIMESTAMPTZ}",
        f"CAST({_TIMESTAMP} AS {TIMESTAMPTZ})",
    ),
    corrected(
        f"make_timestamptz({_FIELDS}, hour int, min int, sec float, timezone zone) -> {TIMESTAMPTZ}",
        f"timezone({{timezone}}, {_TIMESTAMP})",
    ),
    added("justify_days(x interval) -> INTERVAL", _justified(days_to_months=True, hours_to_days=False)),
    added("justify_hours(x interval) -> INTERVAL", _justified(days_to_months=False, hours_to_days=True)),
    added("justify_interval(x interval) -> INTERVAL", _justified(days_to_months=True, hours_to_days=True)),
    added("isfinite(x =interval) -> BOOLEAN", "CASE WHEN {x} IS NOT NULL THEN true END"),
    *(
        added(f"overlaps(a {kind}, b any, c {kind}, d any) -> BOOLEAN", _overlaps)
        for kind in ("=time", "=timestamp", "timestamptz")
    ),
)
