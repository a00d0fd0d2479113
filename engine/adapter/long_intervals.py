"""Intervals are checked for a time part that overflows Arrow's 64-bit nanoseconds, at about 292 years.

DuckDB 2.0.1 overflows silently. Months and days are stored separately, and have no such limit.

The generated SQL fails for such a value at any depth of a nested type, and leaves other values unchanged. `duck.py`
applies it when rows are exported.
"""

from __future__ import annotations

from typing import Any

from ..types import quote_string

_MAX_US = (2**63 - 1) // 1000
_PARTS_US = {"hour": 3_600_000_000, "minute": 60_000_000, "microsecond": 1}
"""DuckDB's `microsecond` part includes the seconds."""
_TOO_LONG = quote_string(
    "an INTERVAL whose time part exceeds 2562047 hours (292 years) cannot be sent to a shard, the WAL or "
    "another node; express most of it in days or months"
)


def has_intervals(kind: Any) -> bool:
    """Return whether a DuckDB client type is or contains an INTERVAL."""
    return "INTERVAL" in str(kind) and bool(_is_too_long("", kind, 0))


def checked(value: str, kind: Any) -> str:
    """Wrap a value that contains intervals in SQL that fails if one overflows Arrow's 64-bit nanoseconds."""
    return f"CASE WHEN {_is_too_long(value, kind, 0)} THEN system.main.error({_TOO_LONG}) ELSE {value} END"


def _is_too_long(value: str, kind: Any, depth: int) -> str:
    """Return SQL that tests whether any interval in a value overflows Arrow, or "" if its type has none.

    `depth` counts enclosing lambdas.
    """
    if str(kind) == "AGGREGATE_STATE":
        return ""
    match kind.id:
        case "interval":
            parts = (f"system.main.date_part('{part}', {value}) * {us}" for part, us in _PARTS_US.items())
            # The hours alone rule out nearly all values, at a third of the cost.
            may_be = (
                f"system.main.abs(system.main.date_part('hour', {value})) >= {_MAX_US // _PARTS_US['hour']}"
            )
            return f"{may_be} AND ({' + '.join(parts)}) NOT BETWEEN -{_MAX_US} AND {_MAX_US}"
        case "list" | "array":
            return _any_too_long(value, kind.children[0][1], depth)
        case "map":
            (_, key), (_, item) = kind.children
            found = [
                _any_too_long(f"system.main.map_keys({value})", key, depth),
                _any_too_long(f"system.main.map_values({value})", item, depth),
            ]
        case "struct" | "tuple":
            members = enumerate(kind.children, 1)
            found = [
                _is_too_long(f"system.main.struct_extract_at({value}, {at})", part, depth)
                for at, (_, part) in members
            ]
        case "union":
            found = [
                _is_too_long(f"system.main.union_extract({value}, {quote_string(name)})", part, depth)
                for name, part in kind.children[1:]
            ]
        case _:
            return ""
    return " OR ".join(filter(None, found))


def _any_too_long(values: str, element: Any, depth: int) -> str:
    """Return SQL that tests whether any list element has an interval too long for Arrow, or "" if none can."""
    inner = _is_too_long(f"x{depth}", element, depth + 1)
    each = f"system.main.list_transform({values}, lambda x{depth}: {inner})"
    return inner and f"system.main.list_contains({each}, true)"
