"""Recognizes step functions of a time, such as `date_trunc`, in a query and among the keys of a view."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from ...lazy import dataclass
from ...types import fold
from ..definition import Input, TimeKey
from ..flattening import FlatSelect, has_columns, is_column
from ..syntax import (
    Node,
    arguments,
    function_name,
    literal,
    non_row_wise_part,
    replace_expressions,
)
from .ranges import DAY_US, SECOND_US, ZONED, Grid

TIME_TYPES = ("DATE", "TIMESTAMP", ZONED)
UTC = "'UTC'"
DAY = Grid(DAY_US)

_MONDAY_US = 10_959 * DAY_US
"""`time_bucket` counts from this Monday, 3 January 2000."""
_UNITS = {
    "second": Grid(SECOND_US),
    "minute": Grid(60 * SECOND_US),
    "hour": Grid(3600 * SECOND_US),
    "day": DAY,
    "week": Grid(7 * DAY_US, _MONDAY_US),
    "month": Grid(months=1),
    "quarter": Grid(months=3),
    "year": Grid(months=12),
}
_PARTS = {
    **_UNITS,
    **dict.fromkeys(
        ("date", "dow", "doy", "isodow", "weekday", "dayname", "dayofweek", "dayofmonth", "dayofyear"), DAY
    ),
    **dict.fromkeys(("isoyear", "weekofyear", "yearweek"), _UNITS["week"]),
    **dict.fromkeys(("monthname", "last_day"), _UNITS["month"]),
    **dict.fromkeys(("decade", "century", "millennium"), _UNITS["year"]),
}
"""This maps each date part, or its function, to the grid on which it changes."""
_FORMAT_LETTERS = {
    "year": "%Yy",
    "month": "bBhm",
    "day": "aAdejuwGUVWx",
    "hour": "HIp",
    "minute": "M",
    "second": "STXc",
}
_EXACT_SECONDS = re.compile(r"DOUBLE|DECIMAL\(\d\d,[6-9]\)")


@dataclass(frozen=True, slots=True)
class Step:
    """A `Step` is a function of `time` that changes only between the buckets of a grid.

    `zone` is SQL for the zone in which a time with zone meets the grid, or None for the session's. `is_start` says that
    the value is the bucket's start. One that `is_of_epoch` is exact only for the years that `zones.py` knows.
    """

    time: Node
    grid: Grid
    zone: str | None = None
    is_start: bool = False
    is_of_epoch: bool = False


def step_of(select: FlatSelect, node: Node) -> Step | None:
    """Return an expression as a step function, or None. The caller checks the type of its operand."""
    name, given = function_name(node), arguments(node)
    if cast_type(node) == "DATE":
        return Step(node["child"], DAY, is_start=True)
    if name in ("date_trunc", "datetrunc", "date_part", "datepart") and len(given) == 2:
        is_start, unit = "trunc" in name, _text(select, given[0])
        grid = (_UNITS if is_start else _PARTS).get(fold(unit).removesuffix("s"))
        return Step(given[1], grid, is_start=is_start) if grid else None
    if name in _PARTS and len(given) == 1:
        return Step(given[0], _PARTS[name], is_start=name == "date")
    if (
        name == "strftime"
        and len(given) == 2
        and (letters := set(re.findall(r"%-?(.)", _text(select, given[1]))))
    ):
        for unit, known in _FORMAT_LETTERS.items():
            if not (letters := letters - set(known)):
                return Step(given[0], _UNITS[unit])
    if name == "time_bucket" and len(given) in (2, 3):
        return _bucket_step(select, *given)
    return _epoch_step(select, given[0]) if name == "floor" and len(given) == 1 else None


def _bucket_step(select: FlatSelect, width: Node, time: Node, third: Node | None = None) -> Step | None:
    """Recognize `time_bucket`, which ignores the session's zone. Its third argument is a zone, offset or origin."""
    months, days, rest_us = interval_of(select, width) or (0, 0, 0)
    width_us = days * DAY_US + rest_us
    if min(months, days, rest_us) < 0 or bool(months) == bool(width_us) or has_columns(third):
        return None
    step = Step(time, Grid(width_us, _MONDAY_US, months), UTC, is_start=True)
    if third is None:
        return step
    kind, time_type = select.type_of(third), select.type_of(time)
    if kind == "VARCHAR" and time_type == ZONED:
        if not rest_us:
            return replace(step, zone=select.parser.sql(third))
        origin_us = (
            None if days else _constant(select, third, f"epoch_us(timezone(c, make_timestamp({_MONDAY_US})))")
        )
    elif kind == "INTERVAL" and (offset := interval_of(select, third)) and not offset[0]:
        origin_us = _MONDAY_US + offset[1] * DAY_US + offset[2]
    else:
        is_origin = (
            kind in TIME_TYPES[: TIME_TYPES.index(time_type) + 1] if time_type in TIME_TYPES else False
        )
        origin_us = _constant(select, third, f"epoch_us(CAST(c AS {time_type}))") if is_origin else None
    return None if months or origin_us is None else replace(step, grid=Grid(width_us, origin_us))


def _epoch_step(select: FlatSelect, quotient: Node) -> Step | None:
    """Recognize the argument of `floor(epoch(time) / seconds)`."""
    if function_name(quotient) not in ("/", "//"):
        return None
    epoch, divisor = arguments(quotient)
    while cast_type(epoch) and _EXACT_SECONDS.fullmatch(select.type_of(epoch)):
        epoch = epoch["child"]
    name, given = function_name(epoch), arguments(epoch)
    is_epoch = name == "epoch" or (name == "date_part" and fold(_text(select, given[0])) == "epoch")
    seconds = _constant(select, divisor, "TRY_CAST(c AS DOUBLE)") if is_epoch else None
    if not seconds or seconds < 0 or not seconds.is_integer() or select.type_of(quotient) != "DOUBLE":
        return None
    return Step(given[-1], Grid(int(seconds) * SECOND_US), UTC, is_of_epoch=True)


def cast_type(node: Node) -> str:
    """Return the name of the type to which a node casts, or "" for other nodes."""
    return str(node["type_expr"].get("type_name", "?")).upper() if node["class"] == "CAST" else ""


def interval_of(select: FlatSelect, node: Node) -> tuple[int, int, int] | None:
    """Return the months, days and microseconds of a constant interval, or None."""
    value = "TRY_CAST(c AS INTERVAL)"
    rest_us = f"epoch_us({value} - date_trunc('day', {value}))"
    parts = _constant(select, node, f"[12 * year({value}) + month({value}), day({value}), {rest_us}]")
    return None if parts is None or None in parts else tuple(parts)


def _text(select: FlatSelect, node: Node) -> str:
    """Return a constant string, or ""."""
    return literal(node, "STRING") or _constant(select, node, "CAST(c AS VARCHAR)") or ""


def _constant(select: FlatSelect, node: Node, wanted: str) -> Any:
    """Evaluate SQL of the constant `c`, or return None if the node is not the same in each execution."""
    varying = replace_expressions(
        node, lambda part: {} if part.get("identifier") in select.parser.fixed else None
    )
    if has_columns(node) or non_row_wise_part(varying):
        return None
    return select.parser.rows(f"SELECT {wanted} FROM (SELECT {select.parser.sql(node)} AS c)")[0][0]


def time_keys(select: FlatSelect, key: Input, node: Node, *, is_utc: bool) -> Iterator[tuple[TimeKey, Node]]:
    """Yield each way in which a key of a view is the start of a bucket in UTC, with the expression of the time."""
    step = step_of(select, node) if key.type in TIME_TYPES else None
    if step is None or not step.is_start or (kind := select.type_of(step.time)) not in TIME_TYPES:
        return
    is_local = kind == ZONED and not (is_utc if step.zone is None else step.zone.upper() == UTC)
    if is_local or (key.type == ZONED != kind) or (kind == "DATE" and not DAY.divides(step.grid)):
        return
    if cast_type(node):
        yield from (
            candidate
            for candidate in time_keys(select, key, step.time, is_utc=is_utc)
            if DAY.divides(candidate[0].grid)
        )
    times, given = [step.time], arguments(step.time)
    if (
        function_name(step.time) == "timezone"
        and kind != ZONED
        and fold(literal(given[0], "STRING")) == "utc"
    ):
        times.insert(0, given[1])
    for time in times:
        instant = Input(
            TimeKey.INSTANT,
            select.type_of(time),
            select.parser.sql(time),
            select.signature_of(time),
            time["column_names"][1] if is_column(time) else "",
        )
        yield TimeKey(key, instant, step.grid), time
