"""Date, time and interval arithmetic and time zone names follow PostgreSQL's rules."""

from __future__ import annotations

import re
from itertools import cycle

from ...values.casts import abbreviation_sql
from ...values.inputs import TIMESTAMPTZ
from ...values.intervals import parse_interval
from ...values.temporal import DAY_US
from ...values.zones import OFFSETS
from .calls import UNTYPED, Call, Family, Operand, regexp_replace_sql

_ONE_UNIT = re.compile(r"\s*[-+]?\d+\s*[a-zA-Z]*\s*")
_WITHIN_HOUR = "('hour', 'minute', 'second', 'milliseconds', 'microseconds')"


def add(call: Call) -> str:
    """Translate date and time `+`: an untyped literal is an interval, and days are added before hours."""
    left, right = (_typed_addend(operand, other) for operand, other in (call.operands, call.operands[::-1]))
    if left.type == "INTERVAL" and right.type == TIMESTAMPTZ:
        return _shifted(call, right, "+", left) or call.with_operands((left, right))
    return _shifted(call, left, "+", right) or call.with_operands((left, right))


def _typed_addend(operand: Operand, other: Operand) -> Operand:
    """Cast an untyped literal to an interval, unless it is added to a date."""
    is_open = operand.is_untyped and operand.literal is not None and other.type != "DATE"
    return operand.cast("INTERVAL") if is_open else operand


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
    """Translate `*` and `/` of an interval, so that division by zero fails. Return None if there is no interval."""
    left, right = (operand.cast("DOUBLE") if operand.is_untyped else operand for operand in call.operands)
    if "INTERVAL" not in (left.type, right.type):
        return None
    if call.operator == "*":
        return call.with_operands((left, right))
    return call.let(
        (left, right), """if({1} = 0 AND {0} IS NOT NULL, error('division by zero'), "/"({0}, {1}))""".format
    )


def at_time_zone(call: Call) -> str:
    """Translate `AT TIME ZONE`, reading the zone as PostgreSQL does and an untyped value as a timestamptz."""
    timestamp, zone = call.operands
    return call.with_operands(
        (timestamp.cast(TIMESTAMPTZ) if timestamp.type == UNTYPED else timestamp, _zone(call, zone))
    )


def truncate(call: Call) -> str | None:
    """Return SQL for `date_trunc(field, timestamptz, zone)` in that zone, or None if no zone is given."""
    if len(call.operands) != 3:
        return None
    field, timestamp, zone = call.operands
    local = "timezone({2}, {1})"
    truncated = f"date_trunc({{0}}, {local})"
    # Subtracting keeps the offset in the hour that occurs twice.
    is_short = f"lower({{0}}) IN {_WITHIN_HOUR} AND isfinite({{1}})"
    template = f"if({is_short}, {{1}} - ({local} - {truncated}), timezone({{2}}, {truncated}))"
    return call.let((field.cast("VARCHAR"), timestamp.cast(TIMESTAMPTZ), _zone(call, zone)), template.format)


def in_rows(call: Call) -> str:
    """Cast the strings that `(a, b) IN (…)` compares with dates or times. DuckDB would compare them as text."""
    pairs = zip(call.operands, cycle(call.operands[: int(call.detail)]))
    return call.with_operands(
        [
            value.cast(field.type or "") if value.is_untyped and field.family is Family.DATETIME else value
            for value, field in pairs
        ]
    )


def has_date(call: Call) -> bool:
    """Return whether the second of two operands is a date."""
    return [operand.type for operand in call.operands[1:]] == ["DATE"]


def truncate_date(call: Call) -> str:
    """Translate `date_trunc` of a date, which gives a timestamptz."""
    return f"CAST({call.with_operands(call.operands)} AS {TIMESTAMPTZ})"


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
    except (ValueError, OverflowError):
        return 0
    return 0 if months else max(days * DAY_US + micros, 0)


def timezone(call: Call) -> str:
    """Translate `timezone(zone, time)`, reading the zone as PostgreSQL does."""
    return call.with_operands([_zone(call, call.operands[0])])


def _zone(call: Call, zone: Operand) -> Operand:
    """Return an SQL operand that converts a PostgreSQL time zone abbreviation or offset to DuckDB's name for it.

    PostgreSQL counts the hours of `UTC+3` westward, as POSIX does.
    """
    if zone.type == "INTERVAL" or "/" in (zone.literal or "") or (zone.literal or "").upper() == "UTC":
        return zone
    if fixed := OFFSETS.get((zone.literal or "").lower()):
        return Operand(f"'GMT{fixed}'", "VARCHAR", literal=f"GMT{fixed}", is_simple=True)

    def write(name: str) -> str:
        offset = f"'GMT' || translate({regexp_replace_sql(name, '^[A-Za-z]*', '')}, '+-', '-+')"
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
