"""The elements of a long array parameter are converted all at once, if they have the form in which drivers send them.

One pattern checks them all, and a function of the standard library converts them, several times as fast as the parsers
of single values. The result is the same. Any other form, and any error, is left to those parsers.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any
from uuid import UUID

import msgspec

from duckraft.engine.postgres.api import PLAIN_DATE, PLAIN_OFFSET, PLAIN_TIME, PLAIN_UUID, types

INTEGER_RANGES = {
    types.INT2: range(-(1 << 15), 1 << 15),
    types.INT4: range(-(1 << 31), 1 << 31),
    types.INT8: range(-(1 << 63), 1 << 63),
    types.OID: range(1 << 32),
}
skip_json = msgspec.json.Decoder(msgspec.Raw).decode
"""This raises ValueError unless a text is standard JSON."""

_MOMENT = f"{PLAIN_DATE}[ T](?!24){PLAIN_TIME}"
"""Python would accept 24:00:00 after a date that does not exist."""
_DECIMAL = r"-?\d{1,19}+(?:\.\d{1,19}+|)"
"""So few digits fit a DECIMAL, and neither overflow nor vanish in a DOUBLE."""


def _in_utc(text: str) -> datetime:
    """Convert a timestamp with an offset."""
    return datetime.fromisoformat(text).astimezone(UTC)


_FORMS: Mapping[int, Mapping[str, Callable[[str], Any]]] = {
    **{oid: {r"-?\d{1,19}+": int} for oid in INTEGER_RANGES},
    types.NUMERIC: {_DECIMAL: Decimal},
    types.FLOAT8: {rf"{_DECIMAL}(?:e[-+]?\d\d?|)": float},
    types.BOOL: {"[tf]": "t".__eq__},
    types.UUID: {PLAIN_UUID: UUID},
    types.DATE: {PLAIN_DATE: date.fromisoformat},
    types.TIMESTAMP: {_MOMENT: datetime.fromisoformat},
    types.TIMESTAMPTZ: {_MOMENT: datetime.fromisoformat, f"{_MOMENT}(?:Z|{PLAIN_OFFSET})": _in_utc},
}
"""Each type of element has some patterns, each with its conversion."""


def converted(items: list[Any], element: int) -> list[Any] | None:
    """Return the values of an array's texts and NULLs, or None unless it is flat and they all have one plain form."""
    present = _texts_in(items)
    for pattern, convert in _FORMS.get(element, {}).items():
        if _all_match(pattern, present):
            with suppress(ValueError, OverflowError):  # A date does not exist.
                values, valid = list(map(convert, present)), INTEGER_RANGES.get(element)
                if valid is None or (min(values) in valid and max(values) in valid):
                    return values if present is items else _with_nulls(items, values)
    return None


def are_json_containers(items: list[Any]) -> bool:
    """Return whether an array is flat, and has JSON objects or arrays, and otherwise only NULLs."""
    if not _all_match(r"[{\[][^\0]*+", present := _texts_in(items)):
        return False
    try:
        list(map(skip_json, present))
    except ValueError, RecursionError:
        return False
    return True


def _texts_in(items: list[Any]) -> Sequence[str]:
    """Return the elements of an array that are not NULL, or none if it has subarrays."""
    if items and isinstance(items[0], list):
        return ()
    return [item for item in items if item is not None] if None in items else items


def _all_match(pattern: str, texts: Sequence[str]) -> bool:
    """Return whether there are texts, and each matches a pattern. None may contain a NUL."""
    return re.fullmatch(rf"(?>(?:{pattern})\0)++", "\0".join(texts) + "\0", re.ASCII) is not None


def _with_nulls(items: Sequence[str | None], values: Sequence[Any]) -> list[Any]:
    """Return the items with these values in place of their texts."""
    rest = iter(values)
    return [None if item is None else next(rest) for item in items]
