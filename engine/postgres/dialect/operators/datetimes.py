"""Date, time and interval arithmetic and time zone names follow PostgreSQL's rules."""

from __future__ import annotations

import re
from itertools import cycle

from ...values.casts import abbreviation_sql
from ...values.inputs import TIMESTAMPTZ
from ...values.intervals import parse_interval
from ...values.temporal import DAY_US
from ...values.zones import OFFSETS
from .calls import INTEGERS, UNTYPED, Call, Family, Operand, regexp_replace_sql

_ONE_UNIT = re.compile(r"\s*[-+]?\d+\s*[a-zA-Z]*\s*")
_SHORT_UNIT = re.compile(r"(?i)1 ?(?:day|hour|minute|min|second|sec|millisecond|microsecond)s?")
"""DuckDB multiplies these units as PostgreSQL does, and rollups recognize the product."""
WITHIN_HOUR = ("hour", "minute", "second", "milliseconds", "microseconds", "hours", "minutes", "seconds")
_SPANS = ("century", "centuries", "millennium", "millennia")
"""These spans begin with the year 1, and with the year 0 in DuckDB."""


def months_of(interval: str) -> str:
    """Return SQL for the months of an interval, including those of its years."""
    return f"(12 * year({interval}) + month({interval}))"


def micros_of(interval: str) -> str:
    """Return SQL for the microseconds of an interval beyond its months and days."""
    return f"epoch_us({interval} - date_trunc('day', {interval}))"


def interval_of(months: str, days: str, micros: str) -> str:
    """Return SQL for the interval that has these three parts."""
    return (
        f"(to_months(CAST({months} AS INTEGER)) + to_days(CAST({days} AS INTEGER))"
        f" + to_microseconds(CAST({micros} AS BIGINT)))"
    )


def add(call: Call) -> str:
    """Translate date and time `+`: an untyped literal is an interval, and days are added before hours."""
    left, right = (_typed_addend(operand, other) for operand, other in (call.operands, call.operands[::-1]))
    if left.type == "INTERVAL" and right.type == TIMESTAMPTZ:
        return _shifted(call, right, "+", left) or call.with_operands((left, right))
    return _shifted(call, left, "+", right) or call.with_operands((left, right))


def _typed_addend(operand: Operand, other: Operand) -> Operand:
    """Cast an untyped operand to an interval if it is added to a timestamptz, and a literal unless to a date."""
    is_interval = other.type == TIMESTAMPTZ or (operand.literal is not None and other.type != "DATE")
    return operand.cast("INTERVAL") if operand.is_untyped and is_interval else operand


def subtract(call: Call) -> str:
    """Translate date and time `-` with PostgreSQL's results. An untyped operand takes the other one's type."""
    left, right = call.operands
    if left.type == UNTYPED and (left.literal is not None or right.type != "INTERVAL"):
        left = left.cast(right.type or "")
    elif right.type == UNTYPED and left.type != "TIME WITH TIME ZONE":
        right = right.cast(left.type or "")
    kinds = {left.type, right.type}
    if kinds == {"DATE"}:
        refusal = "error('cannot subtract infinite dates')"
        return call.let(
            (left, right), f"if(isinf({{0}})::INT8 + isinf({{1}})::INT8 > 0, {refusal}, {{0}} - {{1}})".format
        )
    if kinds == {"TIME"}:
        return f"to_microseconds(epoch_us({left.sql}) - epoch_us({right.sql}))"
    if TIMESTAMPTZ in kinds and all(kind and kind.startswith(("TIMESTAMP", "DATE")) for kind in kinds):
        # Compute the elapsed time. DuckDB subtracts local days, which are not all 24 hours long.
        return f"(timezone('UTC', {left.cast(TIMESTAMPTZ).sql}) - timezone('UTC', {right.cast(TIMESTAMPTZ).sql}))"
    return _shifted(call, left, "-", right) or call.with_operands((left, right))


def _shifted(call: Call, timestamp: Operand, sign: str, interval: Operand) -> str | None:
    """Return SQL for timestamptz ± interval that applies months and days before hours, or None if not needed.

    That is PostgreSQL's order. DuckDB's reverse order differs across DST changes.
    """
    if (
        timestamp.type != TIMESTAMPTZ
        or interval.type != "INTERVAL"
        or _ONE_UNIT.fullmatch(interval.literal or "")
    ):
        return None
    days = "date_trunc('day', {1})"
    template = f"({{0}}) {sign} {days} {sign} ({{1}} - {days})"
    if interval.is_simple:
        return f"({template.format(timestamp.sql, f'({interval.sql})')})"
    return call.let((timestamp, interval), template.format)


def scale(call: Call) -> str | None:
    """Translate `*` and `/` of an interval. Return None if there is no interval."""
    left, right = (operand.cast("DOUBLE") if operand.is_untyped else operand for operand in call.operands)
    if "INTERVAL" not in (left.type, right.type):
        return None
    interval, factor = (left, right) if left.type == "INTERVAL" else (right, left)
    is_whole = re.fullmatch(rf"{INTEGERS}|DECIMAL\(\d+,0\)", factor.type or "") is not None
    if call.operator == "*" and (is_whole or call.is_stored or _SHORT_UNIT.fullmatch(interval.literal or "")):
        return call.with_operands((left, right))
    if call.operator == "/" and left.type != "INTERVAL":
        return None
    sign = "*" if call.operator == "*" else "//"
    return call.let((interval, factor.cast("DOUBLE")), lambda value, by: scaled(value, f"{sign} {by}"))


def scaled(interval: str, operation: str) -> str:
    """Return SQL for an interval after an operation such as `* 1.5`, whose fractions go to the next smaller part."""
    months, days = (f"({part} {operation})" for part in (months_of(interval), f"day({interval})"))
    more_days = f"round(({months} - trunc({months})) * 30, 6)"
    more_s = f"round(({days} - trunc({days}) + {more_days} - trunc({more_days})) * 86400, 6)"
    return interval_of(
        f"trunc({months})",
        f"trunc({days}) + trunc({more_days}) + trunc({more_s} // 86400)",
        f"{micros_of(interval)} {operation} + {more_s} % 86400 * 1e6",
    )


def at_time_zone(call: Call) -> str:
    """Translate `AT TIME ZONE`, reading the zone as PostgreSQL does and an untyped value as a timestamptz."""
    timestamp, zone = call.operands
    return call.with_operands((_typed_time(timestamp), as_zone(call, zone)))


def _typed_time(time: Operand) -> Operand:
    """Cast an untyped value that is converted to a time zone to a timestamptz."""
    return time.cast(TIMESTAMPTZ) if time.type == UNTYPED else time


def truncated(field: Operand, name: str, time: str) -> str:
    """Return SQL for `date_trunc` of a time. `name` is the SQL of the `field`."""
    plain = f"date_trunc({name}, {time})"
    shifted = f"date_trunc({name}, {time} - INTERVAL '1 year') + INTERVAL '1 year'"
    if field.literal is None:
        return f"if(lower({name}) IN {_SPANS}, {shifted}, {plain})"
    return f"({shifted})" if field.literal.lower() in _SPANS else plain


def truncate(call: Call) -> str | None:
    """Return SQL for `date_trunc(field, timestamptz, zone)` in that zone, or None if no zone is given."""
    if len(call.operands) != 3:
        return None
    field, timestamp, zone = call.operands
    local = "timezone({2}, {1})"
    start = truncated(field, "{0}", local)
    # Subtracting keeps the offset in the hour that occurs twice.
    is_short = f"lower({{0}}) IN {WITHIN_HOUR} AND isfinite({{1}})"
    template = f"if({is_short}, {{1}} - ({local} - date_trunc({{0}}, {local})), timezone({{2}}, {start}))"
    return call.let(
        (field.cast("VARCHAR"), timestamp.cast(TIMESTAMPTZ), as_zone(call, zone)), template.format
    )


def in_rows(call: Call) -> str:
    """Cast the strings that `(a, b) IN (…)` compares with dates or times. DuckDB would compare them as text."""
    pairs = zip(call.operands, cycle(call.operands[: int(call.detail)]))
    return call.with_operands(
        [
            value.cast(field.type or "") if value.is_untyped and field.family is Family.DATETIME else value
            for value, field in pairs
        ]
    )


def add_days(call: Call) -> str:
    """Add a BIGINT to a date or subtract it. Many integers of PostgreSQL have that type here, as in a series."""
    return call.with_operands([one.cast("INTEGER") if one.type == "BIGINT" else one for one in call.operands])


def has_date_and_bigint(call: Call) -> bool:
    """Return whether the operands are a date and a BIGINT."""
    return {operand.type for operand in call.operands} == {"DATE", "BIGINT"}


def date_bin(call: Call) -> str:
    """Translate `date_bin(stride, time, origin)`. Its bins have a fixed length, whatever the time zone does."""
    stride, time, origin = call.operands
    kinds = {time.type or "", origin.type or ""}
    is_local = TIMESTAMPTZ not in kinds and any(kind.startswith("TIMESTAMP") for kind in kinds)
    kind = "TIMESTAMP" if is_local else TIMESTAMPTZ
    if (
        stride.literal is not None
        and stride.literal[-1:].isalpha()
        and (width_us := _stride_us(stride.literal))
    ):
        width = f"INTERVAL '{width_us} microseconds'"
    else:
        refusal = (
            "error('the stride of date_bin must be greater than zero, and cannot contain months or years')"
        )
        is_invalid = "year({0}) <> 0 OR month({0}) <> 0 OR epoch_us({0}) <= 0"
        width = call.let(
            [stride.cast("INTERVAL")], f"to_microseconds(if({is_invalid}, {refusal}, epoch_us({{0}})))".format
        )
    return f"time_bucket({width}, {time.cast(kind).sql}, {origin.cast(kind).sql})"


def _stride_us(text: str) -> int:
    """Return the length of an interval, or 0 unless it is valid, positive and without months."""
    try:
        months, days, micros = parse_interval(text)
    except ValueError, OverflowError:
        return 0
    return 0 if months else max(days * DAY_US + micros, 0)


def timezone(call: Call) -> str:
    """Translate `timezone(zone, time)`, reading the zone as PostgreSQL does and an untyped value as a timestamptz."""
    zone, time = call.operands
    return call.with_operands((as_zone(call, zone), _typed_time(time)))


def as_zone(call: Call, zone: Operand, *, is_posix: bool = True) -> Operand:
    """Return an SQL operand that converts a PostgreSQL time zone abbreviation or offset to DuckDB's name for it.

    PostgreSQL counts the hours of `UTC+3` westward, as POSIX does. Unless `is_posix`, a bare `+3` is eastward.
    """
    if zone.type == "INTERVAL" or "/" in (zone.literal or "") or (zone.literal or "").upper() == "UTC":
        return zone
    if fixed := OFFSETS.get((zone.literal or "").lower()):
        return Operand(f"'GMT{fixed}'", "VARCHAR", literal=f"GMT{fixed}", is_simple=True)

    def write(name: str) -> str:
        offset = f"'GMT' || translate({regexp_replace_sql(name, '^[A-Za-z]*', '')}, '+-', '-+')"
        offset = offset if is_posix else f"if({name}[1] IN ('+', '-'), 'GMT' || {name}, {offset})"
        known = abbreviation_sql(f"lower({name})")
        refusal = (
            f"""error('time zone "' || {name} || '" is not supported: use a name such as Europe/Berlin')"""
        )
        return (
            f"CASE WHEN regexp_full_match({name}, '[A-Za-z]*[-+][0-9][0-9]?(:[0-9][0-9])?') THEN {offset}"
            f" WHEN {name} IS NOT NULL THEN coalesce('GMT' || nullif({known}, ''),"
            f" CASE WHEN length({name}) > 4 THEN {name} ELSE {refusal} END) END"
        )

    return zone.written(call.let([zone.cast("VARCHAR")], write))
