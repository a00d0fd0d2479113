"""This module chooses the types in which DuckDB exports columns to Arrow, so that clients get exact values.

Unlike Python's types, Arrow preserves the months of intervals and infinite dates and timestamps. It loses a time's UTC
offset and some nested types, so those are cast to text, BIGNUM or JSON. `columns.py` encodes the result.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from duckraft.engine.types import Column

_QUOTED = r"""("(?:[^"]|"")*"|'(?:[^']|'')*')"""
"""Quoted names and strings within a type are matched first, so that their content is not mistaken for a type."""
_LOSSY_TYPE = re.compile(rf"{_QUOTED}|\b(BIT|UHUGEINT|BIGNUM|TIME WITH TIME ZONE)(?=[\[,)]|$)")
_NESTED_CASTS = {
    "BIT": "VARCHAR",
    "UHUGEINT": "BIGNUM",
    "BIGNUM": "VARCHAR",
    "TIME WITH TIME ZONE": "VARCHAR",
}
_VARIANT_INSIDE = re.compile(r"\bVARIANT(?=[\[,)])")
_SENT_AS_JSON = re.compile(r"\b(?:STRUCT|MAP|UNION|TUPLE)\(")


def arrow_types(columns: Sequence[Column]) -> Sequence[str] | None:
    """Return the type to cast each column to for a lossless Arrow export, with "" where no cast is needed.

    Return None if some column cannot go through Arrow.
    """
    types = [_arrow_type(column.type) for column in columns]
    return None if None in types else [kind or "" for kind in types]


def _arrow_type(kind: str) -> str | None:
    """Return the type to cast to for an exact Arrow export, "" if no cast is needed, or None if none helps."""
    if kind == "VARIANT":
        return "JSON"
    if _VARIANT_INSIDE.search(kind):
        return None
    if not _SENT_AS_JSON.search(
        kind
    ):  # `columns.py` knows the DuckDB type of a list element, but not of a struct field.
        return re.sub(r"^TIME WITH TIME ZONE", "VARCHAR", kind) if kind.startswith("TIME WITH") else ""
    found = _LOSSY_TYPE.sub(lambda part: part[1] or _NESTED_CASTS[part[2]], kind)
    return "" if found == kind else found
