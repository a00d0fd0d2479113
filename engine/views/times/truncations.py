"""Computes an expression of a time from that time's bucket, if it has one value for each bucket.

A month can be computed from the hour, for example, and `ts >= DATE '2026-01-01'` can be decided by the day.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from ...types import fold
from ..flattening import FlatSelect, has_columns
from ..syntax import (
    Node,
    arguments,
    column_names,
    function_name,
    literal,
    non_row_wise_part,
    replace_expressions,
)
from .ranges import ZONED

_UNITS = ("second", "minute", "hour", "day", "month", "quarter", "year")
_PARTS = {
    **{unit: unit for unit in (*_UNITS, "week")},
    **dict.fromkeys(
        ("date", "dow", "doy", "isodow", "dayofweek", "dayofmonth", "dayofyear", "dayname"), "day"
    ),
    "monthname": "month",
}
"""This maps each date part, or its function, to the unit within which it is constant."""
_TIME_SIDES = {
    "COMPARE_GREATERTHANOREQUALTO": ("left", "right"),
    "COMPARE_LESSTHAN": ("left", "right"),
    "COMPARE_LESSTHANOREQUALTO": ("right", "left"),
    "COMPARE_GREATERTHAN": ("right", "left"),
}
"""These are the sides of the time and of the limit in a comparison that puts the limit itself with the later times."""


def from_bucket(
    select: FlatSelect, node: Node, find_key: Callable[[Node], str | None], *, is_utc: bool
) -> Node | None:
    """Rewrite an expression of a timestamp to read a view's truncated grouping key, or return None.

    For example, `month(ts)` can be computed from the key `date_trunc('day', ts)`.
    """
    parser, (time_side, limit_side) = select.parser, _TIME_SIDES.get(node["type"], ("", ""))
    unit, time = ("", node[time_side]) if time_side else _granularity(node)
    if time is None or not has_columns(time) or has_columns(node.get(limit_side)) or non_row_wise_part(time):
        return None
    for bucket_unit, bucket in _buckets(select, time):
        if (key := find_key(bucket)) is None or (kind := select.type_of(time)) not in (
            "DATE",
            "TIMESTAMP",
            ZONED,
        ):
            continue
        # Where offsets change, truncation keeps the local date, but not always the order or the hour.
        if kind == ZONED and not is_utc and not _divides("day", unit):
            return None
        if (
            _is_aligned(select, node[limit_side], bucket_unit, kind)
            if time_side
            else _divides(bucket_unit, unit)
        ):
            return _with_operand(node, time, parser.expression(f"CAST({key} AS {kind})"))
    return None


def _with_operand(node: Node, old: Node, new: Node) -> Node:
    """Return a copy of an expression with the node `old`, found by identity, replaced by `new`."""
    changed: Node = replace_expressions(node, lambda part: new if part is old else None)
    return changed


def _buckets(select: FlatSelect, time: Node) -> Iterator[tuple[str, Node]]:
    """Yield (unit, syntax tree) for the usual ways to truncate a time: `date_trunc` and casts to DATE."""
    parser = select.parser
    as_date, call = parser.expression("CAST(c AS DATE)"), parser.expression("date_trunc('', c)")
    yield "day", as_date | {"child": time}
    first, second = arguments(call)
    for unit in (*_UNITS, "week"):
        for text in (unit, unit.upper()):
            named = _with_operand(call, first, first | {"literal": {"kind": "STRING", "text": text}})
            bucket = named | {
                "arguments": [named["arguments"][0], {"name": second["alias"], "expression": time}]
            }
            yield unit, bucket
            if _divides("day", unit):
                yield unit, as_date | {"child": bucket}
            else:  # PostgreSQL's dialect subtracts what has elapsed, to keep the offset in an hour that occurs twice.
                elapsed = f"CAST(c AS TIMESTAMP) - date_trunc('{text}', CAST(c AS TIMESTAMP))"
                form = parser.expression(
                    f"CASE WHEN isfinite(c) THEN c - ({elapsed}) ELSE date_trunc('{text}', c) END"
                )
                yield (
                    unit,
                    replace_expressions(form, lambda part: time if column_names(part) == ("c",) else None),
                )


def _granularity(node: Node) -> tuple[str, Node | None]:
    """Return the time unit and operand of a call such as `month(ts)` or `date_trunc`, or else ("", None)."""
    name, given = function_name(node), arguments(node)
    if node["class"] == "CAST" and node["type_expr"].get("type_name", "").upper() == "DATE":
        return "day", node["child"]
    if name in ("date_trunc", "date_part") and len(given) == 2:
        name, given = fold(literal(given[0], "STRING")), given[1:]
    return (_PARTS[name], given[0]) if name in _PARTS and len(given) == 1 else ("", None)


def _divides(fine: str, coarse: str) -> bool:
    """Return whether a coarse time unit consists of whole fine ones, as a month does of days but not weeks."""
    coarser = _UNITS[_UNITS.index(fine) :] if fine in _UNITS else ()
    return fine == coarse or ("day" if coarse == "week" else coarse) in coarser


def _is_aligned(select: FlatSelect, limit: Node, unit: str, time_type: str) -> bool:
    """Return whether a time expression is certain to fall on the start of a unit, such as an hour or day."""
    parser, kind = select.parser, select.type_of(limit)
    if kind not in ("DATE", "TIMESTAMP", "VARCHAR", time_type):
        return False
    if kind == "DATE" and _divides(unit, "day"):
        return True
    if not non_row_wise_part(limit):
        value = f"TRY_CAST({parser.sql(limit)} AS {ZONED if time_type == ZONED else 'TIMESTAMP'})"
        return bool(parser.rows(f"SELECT {value} = date_trunc('{unit}', {value})")[0][0])
    name, given = function_name(limit), arguments(limit)
    if (
        name in ("+", "-")
        and len(given) == 2
        and not non_row_wise_part(given[1])
        and select.type_of(given[1]) == "INTERVAL"
    ):
        step = parser.sql(given[1])
        is_whole = (
            unit != "week"
            and parser.rows(
                f"SELECT CAST({step} AS VARCHAR) = CAST(date_trunc('{unit}', {step}) AS VARCHAR)"
            )[0][0]
        )
        return bool(is_whole) and _is_aligned(select, given[0], unit, time_type)
    return name == "date_trunc" and _divides(unit, _granularity(limit)[0])
