"""Types that a file format would alter are replaced, so that COPY … FROM reads back the same values.

Parquet has no integers of 128 bits or more, for which DuckDB writes a DOUBLE. It has no time offsets, and only
non-negative intervals in whole milliseconds. These values are written as text, which COPY … FROM casts back in any
DuckDB. `is_lossy` reports the types that cannot be preserved.
"""

from __future__ import annotations

import re

from ..types import Column, quote_identifier

_AS_TEXT = {"PARQUET": "U?HUGEINT|BIGNUM|INTERVAL|TIME WITH TIME ZONE|VARIANT"}
_LOSSY_TYPES = {
    "PARQUET": "VARIANT|UNION",
    "CSV": "VARIANT|UNION",
    "JSON": "VARIANT|BIGNUM|BIT|JSON",
}
_QUOTED = r"""("(?:[^"]|"")*"|'(?:[^']|'')*')"""
"""This matches quoted names and strings in a type. It is tried first, so their content is not taken for a type."""
_END = r"(?=[\[(,)]|$)"
"""This matches what follows a type. An unquoted field name is followed by a blank instead."""


def export_expression(column: Column, file_format: str) -> str:
    """Return the select-list SQL that exports a column, casting to text the types that Parquet would alter.

    `file_format` is the uppercase `FORMAT` name.
    """
    name, kind = quote_identifier(column.name), column.type
    as_text = _AS_TEXT.get(file_format)
    if as_text is None:
        return name
    if kind == "VARIANT":  # Parquet's own variant format supports most values.
        own = f"system.main.variant_to_parquet_variant({name})"
        return f"CASE WHEN TRY({own}) IS NULL THEN CAST(CAST({name} AS VARCHAR) AS VARIANT) ELSE {name} END AS {name}"
    if _has_array_in_struct(kind) and "UNION(" not in _bare(kind):
        return f"CAST({name} AS VARCHAR) AS {name}"
    texts = replace_with_varchar(kind, as_text)
    return name if texts == kind else f"CAST({name} AS {texts}) AS {name}"


def is_lossy(kind: str, file_format: str) -> bool:
    """Return whether values of this type may change when exported in a file format and read back by COPY … FROM."""
    lost = _LOSSY_TYPES.get(file_format)
    if lost is None:
        return False
    # JSON nested in another type is parsed on reading, which reformats it.
    return (file_format == "CSV" and kind != "JSON" and has_type(kind, "JSON")) or has_type(kind, lost)


def has_type(kind: str, name: str) -> bool:
    """Return whether a type is or contains one that matches the regular expression `name`."""
    return re.search(rf"\b(?:{name}){_END}", _bare(kind)) is not None


def replace_with_varchar(kind: str, name: str) -> str:
    """Replace the scalar types that match the regular expression `name` by VARCHAR, at any depth."""
    return replace_scalars(kind, name, "VARCHAR")


def replace_scalars(kind: str, name: str, other: str) -> str:
    """Replace the scalar types that match the regular expression `name` by another, at any depth."""
    return re.sub(rf"{_QUOTED}|\b(?:{name}){_END}", lambda found: found[1] or other, kind)


def _bare(kind: str) -> str:
    """Return a type's SQL with quoted field names and enum labels emptied, so that they cannot match a type name."""
    return re.sub(_QUOTED, '""', kind)


def _has_array_in_struct(kind: str) -> bool:
    """Return whether a type has both a struct and a fixed-size array, which DuckDB cannot read from Parquet."""
    bare = _bare(kind)
    return (
        re.search(r"\[\d+\]", bare) is not None and re.search(r"\b(?:STRUCT|TUPLE|UNION)\(", bare) is not None
    )
