"""PostgreSQL's types are mapped to DuckDB's, and the text in which copies and changes arrive is converted.

A type without an exact counterpart is stored as text. If the user has chosen a type, values are cast as by an INSERT. A
value that its column cannot hold becomes the nearest value or NULL, which `losses` reports.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import pyarrow as pa
import pyarrow.compute as pc

from ...catalog.subscriptions import SourceColumn
from ...parser.declared_types import MAX_PRECISION, NUMERIC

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
_TEXT_REWRITES = {
    "bytea": "unhex(substr({0}, 3))",
    "interval": "CASE WHEN NOT suffix({0}, 'infinity') THEN replace({0}, '+', '') END",
    "date": _BEFORE_CHRIST,
    "timestamp": _BEFORE_CHRIST,
    "timestamptz": _BEFORE_CHRIST,
}
_ELEMENTS = (
    r"""list_transform(regexp_extract_all({0}[instr({0}, '{{'):], '"(?:[^"\\]|\\.)*"|[^,{{}}]+'), lambda e: CASE"""
    r""" WHEN e = 'NULL' THEN NULL WHEN e[1] = '"' THEN regexp_replace(e[2:-2], '\\(.)', '\1', 'g') ELSE e END)"""
)
_SCALE = re.compile(r"DECIMAL\((\d+),(\d+)\)|U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER")


def local_type(column: SourceColumn) -> str:
    """Return the DuckDB type that mirrors a PostgreSQL column, as DESCRIBE spells it."""
    element = _decimal(column.modifier) if column.base == "numeric" else _TYPES.get(column.base, "VARCHAR")
    return f"{element}[]" if column.is_array else element


def conversion_sql(text: str, column: SourceColumn, target: str) -> str:
    """Return SQL that converts the expression `text`, in the source's text format, to the type `target`."""
    if not column.is_array:
        return _scalar(text, column.base, target)
    if not target.endswith("[]"):
        return f"CAST({text} AS {target})"
    return f"list_transform({_ELEMENTS.format(text)}, lambda v: {_scalar('v', column.base, target[:-2])})"


def losses(texts: pa.Array | pa.ChunkedArray, column: SourceColumn, target: str) -> Iterator[str]:
    """Yield a message for each way in which these PostgreSQL values lose data in a DuckDB type, as by rounding."""
    kinds = {}
    if column.is_array and target.endswith("[]"):
        kinds[r"^(\{\{|\[)"] = "arrays with several dimensions or other bounds are flattened"
    if column.base == "interval" and target.startswith("INTERVAL"):
        kinds["infinity"] = "infinite intervals become NULL"
    if column.base == "numeric" and (digits := _SCALE.match(target)):
        scale, is_exact = int(digits[2] or 0), target == _exact_numeric_type(column)
        if not is_exact:
            kinds[rf"\.\d{{{scale}}}\d*[1-9]"] = f"numbers are rounded to {scale} decimal places"
        if digits[1]:
            large = "" if is_exact else rf"|(^|[-,{{])[1-9]\d{{{int(digits[1]) - scale}}}"
            kinds[f"NaN|Infinity{large}"] = f"NaN and numbers beyond {digits[0]} become NULL"
    for pattern, what in kinds.items():
        if pc.any(pc.match_substring_regex(texts, pattern)).as_py():
            yield f'in column "{column.name}", {what}'


def _scalar(text: str, base: str, target: str) -> str:
    """Return SQL that converts PostgreSQL's text of a non-array value to the DuckDB type `target`."""
    if base == "numeric" and target.startswith("DECIMAL"):
        return f"TRY_CAST({text} AS {target})"
    if target == "JSON":  # DuckDB rejects a lone surrogate, for example.
        return f"coalesce(TRY_CAST({text} AS JSON), to_json({text}))"
    if base == "bpchar":  # Its padding means nothing to PostgreSQL's comparisons, but would to DuckDB's.
        text = f"rtrim({text}, ' ')"
    elif base in _TEXT_REWRITES and target != "VARCHAR":
        text = _TEXT_REWRITES[base].format(text)
    return f"CAST({text} AS {target})"


def _exact_numeric_type(column: SourceColumn) -> str:
    """Return the type that holds all values of a numeric column, or an empty string if it has no fixed scale."""
    return local_type(column) if column.modifier >= 0 else ""


def _decimal(modifier: int) -> str:
    """Return the DECIMAL type for a PostgreSQL numeric's type modifier, or VARCHAR if it is too wide."""
    if modifier < 0:
        return NUMERIC
    precision, scale = (modifier - 4) >> 16, (((modifier - 4) & 0x7FF) ^ 0x400) - 0x400
    digits, decimals = max(precision - min(scale, 0), scale), max(scale, 0)
    return f"DECIMAL({digits},{decimals})" if digits <= MAX_PRECISION else "VARCHAR"
