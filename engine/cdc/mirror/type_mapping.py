"""PostgreSQL's types as DuckDB's, and the conversion of their text. Copies and changes both arrive as text.

Promises: a value that its `local_type` cannot hold is an error, never rounded or dropped. A type without an exact
counterpart is stored as its text. To a type that the user has chosen, values are cast as by an INSERT.
"""

from __future__ import annotations

import re

import pyarrow as pa
import pyarrow.compute as pc

from ...catalog.subscriptions import SourceColumn
from ...errors import DataError
from ...parser.declared_types import DIGITS, NUMERIC

_TYPES = {
    "bool": "BOOLEAN",
    "int2": "SMALLINT",
    "int4": "INTEGER",
    "int8": "BIGINT",
    "oid": "UINTEGER",
    "float4": "FLOAT",
    "float8": "DOUBLE",
    "bytea": "BLOB",
    "date": "DATE",
    "time": "TIME",
    "timetz": "TIME WITH TIME ZONE",
    "timestamp": "TIMESTAMP",
    "timestamptz": "TIMESTAMP WITH TIME ZONE",
    "interval": "INTERVAL",
    "uuid": "UUID",
    "json": "JSON",
    "jsonb": "JSON",
}
_BEFORE_CHRIST = (
    r"CASE WHEN suffix({0}, ' BC') THEN regexp_replace({0}, '^([0-9-]+)(.*) BC$', '\1 (BC)\2') ELSE {0} END"
)
_RESPELLINGS = {
    "bytea": "unhex(substr({0}, 3))",
    "interval": "replace({0}, '+', '')",
    "date": _BEFORE_CHRIST,
    "timestamp": _BEFORE_CHRIST,
    "timestamptz": _BEFORE_CHRIST,
}
_ELEMENTS = (
    r"""list_transform(regexp_extract_all({0}[2:-2], '"(?:[^"\\]|\\.)*"|[^,]+'), lambda e: CASE"""
    r""" WHEN e = 'NULL' THEN NULL WHEN e[1] = '"' THEN regexp_replace(e[2:-2], '\\(.)', '\1', 'g') ELSE e END)"""
)
_SCALE = re.compile(r"DECIMAL\(\d+,(\d+)\)|U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER")
_SHOWN_CHARACTERS = 60


def local_type(column: SourceColumn) -> str:
    """The type of a column that is created for it, as DESCRIBE spells it."""
    element = _decimal(column.modifier) if column.base == "numeric" else _TYPES.get(column.base, "VARCHAR")
    return f"{element}[]" if column.is_array else element


def converted(text: str, column: SourceColumn, target: str) -> str:
    """SQL for the value of type `target` that an expression has as the source's text."""
    if not column.is_array:
        return _scalar(text, column.base, target)
    if not target.endswith("[]"):
        return f"CAST({text} AS {target})"
    return f"list_transform({_ELEMENTS.format(text)}, lambda v: {_scalar('v', column.base, target[:-2])})"


def check_fits(texts: pa.Array | pa.ChunkedArray, column: SourceColumn, target: str) -> None:
    """Raise DataError for a value that `converted` would change without an error."""
    patterns = []
    if column.is_array and target.endswith("[]"):
        patterns.append(r"^(\{\{|\[)")  # Several dimensions, or a lower bound other than 1.
    if column.base == "numeric" and (scale := _SCALE.match(target)) and target != _fixed(column):
        patterns.append(rf"\.\d{{{scale[1] or 0}}}\d*[1-9]")
    if patterns and len(unfit := texts.filter(pc.match_substring_regex(texts, "|".join(patterns)))):
        value = unfit[0].as_py()[:_SHOWN_CHARACTERS]
        raise DataError(
            f"value '{value}' does not fit column \"{column.name}\" of type {target}", sqlstate="22003"
        )


def _scalar(text: str, base: str, target: str) -> str:
    if base == "bpchar":  # Its padding means nothing to PostgreSQL's comparisons, but would to DuckDB's.
        text = f"rtrim({text}, ' ')"
    elif base in _RESPELLINGS and target != "VARCHAR":
        text = _RESPELLINGS[base].format(text)
    return f"CAST({text} AS {target})"


def _fixed(column: SourceColumn) -> str:
    """The type that holds all values of a numeric column; empty if it has no fixed scale."""
    return local_type(column) if column.modifier >= 0 else ""


def _decimal(modifier: int) -> str:
    if modifier < 0:
        return NUMERIC
    precision, scale = (modifier - 4) >> 16, (((modifier - 4) & 0x7FF) ^ 0x400) - 0x400
    digits, decimals = max(precision - min(scale, 0), scale), max(scale, 0)
    return f"DECIMAL({digits},{decimals})" if digits <= DIGITS else "VARCHAR"
