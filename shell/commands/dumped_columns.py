"""`.dump` writes each column in a form from which its script restores the same values.

Most values are written as text. Text does not identify a UNION's member or a VARIANT's type, so these are written as
the text of a struct that does. `dump.py` generates the statements.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from duckraft.engine.api import unions
from duckraft.engine.data_api import has_type, replace_with_varchar
from duckraft.engine.errors import NotSupportedError
from duckraft.engine.lazy import dataclass
from duckraft.engine.types import quote_identifier, quote_string

from ..formats.insert import has_literal

_VARIANT_TYPE_NAMES = {
    "BOOL_TRUE": "BOOLEAN",
    "BOOL_FALSE": "BOOLEAN",
    "INT8": "TINYINT",
    "INT16": "SMALLINT",
    "INT32": "INTEGER",
    "INT64": "BIGINT",
    "INT128": "HUGEINT",
    "UINT8": "UTINYINT",
    "UINT16": "USMALLINT",
    "UINT32": "UINTEGER",
    "UINT64": "UBIGINT",
    "UINT128": "UHUGEINT",
    "BITSTRING": "BIT",
    "TIME_MICROS": "TIME",
    "TIME_NANOS": "TIME_NS",
    "TIME_MICROS_TZ": "TIME WITH TIME ZONE",
    "TIMESTAMP_SEC": "TIMESTAMP_S",
    "TIMESTAMP_MILIS": "TIMESTAMP_MS",
    "TIMESTAMP_MICROS": "TIMESTAMP",
    "TIMESTAMP_NANOS": "TIMESTAMP_NS",
    "TIMESTAMP_MICROS_TZ": "TIMESTAMP WITH TIME ZONE",
    "TIMESTAMP_NANOS_TZ": "TIMESTAMPTZ_NS",
}
"""This maps DuckDB's names for the types inside a VARIANT to their SQL names, where they differ."""

Query = Callable[[str], Sequence[Sequence[Any]]]


@dataclass(frozen=True, slots=True)
class DumpedColumn:
    """`DumpedColumn` describes how a column is dumped. `name` is quoted, and `kind` is the type that is written.

    `leaving` is the SQL that produces the dumped value. `arriving` is the SQL that restores the original from it, or
    empty if INSERT's implicit cast does that.
    """

    name: str
    kind: str
    leaving: str
    arriving: str = ""


def plan_column_dump(query: Query, table: str, column: str, kind: str) -> DumpedColumn:
    """Return the SQL expressions with which `.dump` writes a column losslessly and later restores it.

    `query` runs SQL and returns its rows. Raises errors.Error.
    """
    name = quote_identifier(column)
    if has_literal(kind):
        return DumpedColumn(name, kind, name)
    if kind == "VARIANT":
        return _variant(query, table, name)
    if has_type(kind, "VARIANT"):
        raise _undumpable_error(table, name)
    if unions.has_union(kind):
        dump_sql = unions.encode_sql(name, kind)
        sent = replace_with_varchar(query(f"DESCRIBE SELECT {dump_sql} AS sent FROM {table}")[0][1], "JSON")
        restore_sql = unions.decode_sql(f"CAST({name} AS {sent})", kind)
        return DumpedColumn(name, "VARCHAR", f"CAST(CAST({dump_sql} AS {sent}) AS VARCHAR)", restore_sql)
    if kind != "JSON" and has_type(
        kind, "JSON"
    ):  # Nested JSON goes through VARCHAR, because a direct cast would reformat it.
        texts = replace_with_varchar(kind, "JSON")
        return DumpedColumn(
            name,
            "VARCHAR",
            f"CAST(CAST({name} AS {texts}) AS VARCHAR)",
            f"CAST(CAST({name} AS {texts}) AS {kind})",
        )
    return DumpedColumn(name, "VARCHAR", f"CAST({name} AS VARCHAR)")


def _variant(query: Query, table: str, name: str) -> DumpedColumn:
    """Plan the dump of a VARIANT column as each value's type name and text, with the SQL that restores it.

    Raises NotSupportedError if a value is an object or an array.
    """
    found = query(f"SELECT DISTINCT variant_typeof({name}) FROM {table} WHERE {name} IS NOT NULL ORDER BY 1")
    type_names = [str(type_name) for (type_name,) in found]
    if any(type_name.startswith(("OBJECT", "ARRAY")) for type_name in type_names):
        raise _undumpable_error(table, name)
    sent = f"CAST({name} AS STRUCT(kind VARCHAR, text VARCHAR))"
    cases = "".join(
        f" WHEN {quote_string(kind)} THEN CAST(CAST(({sent}).text AS {_VARIANT_TYPE_NAMES.get(kind, kind)}) AS VARIANT)"
        for kind in type_names
    )
    packed = f"struct_pack(kind := variant_typeof({name}), text := CAST({name} AS VARCHAR))"
    return DumpedColumn(
        name,
        "VARCHAR",
        f"CASE WHEN {name} IS NOT NULL THEN CAST({packed} AS VARCHAR) END",
        f"CASE ({sent}).kind{cases} END" if type_names else "",
    )


def _undumpable_error(table: str, name: str) -> NotSupportedError:
    """Return the error for a VARIANT column that cannot be dumped exactly as text."""
    return NotSupportedError(
        f"cannot dump column {name} of {table}: lists and structs inside a VARIANT have no exact text form",
        hint="Use EXPORT DATABASE instead.",
    )
