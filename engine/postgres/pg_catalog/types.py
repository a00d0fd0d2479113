"""DuckDB types map to the PostgreSQL types that clients see, and back for parameters.

Every DuckDB type has a mapping. One that PostgreSQL lacks is sent as text or JSON, never as something that looks like a
different value. `duckraft.proxy.postgres.values` encodes values, and `static.py` fills `pg_type`.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache

from ...lazy import dataclass
from ...parser.declared_types import DEFAULT_SCALE, MAX_PRECISION
from ...types import Column, quote_string


@dataclass(frozen=True, slots=True)
class PgType:
    """A `PgType` is a PostgreSQL type.

    `array_oid` is its array type, and `element` an array's element type; 0 means none. `length` is a value's size in
    bytes, or -1 if it varies. `category` is as in `pg_type.typcategory`.
    """

    oid: int
    name: str
    array_oid: int
    length: int
    category: str
    element: int = 0


BOOL, BYTEA, CHAR, NAME, INT8, INT2, INT4, TEXT, OID = 16, 17, 18, 19, 20, 21, 23, 25, 26
INT2VECTOR, OIDVECTOR, TID = 22, 30, 27
JSON, FLOAT4, FLOAT8, BPCHAR, VARCHAR = 114, 700, 701, 1042, 1043
DATE, TIME, TIMESTAMP, TIMESTAMPTZ, INTERVAL, TIMETZ = 1082, 1083, 1114, 1184, 1186, 1266
BIT, VARBIT, NUMERIC, UUID, JSONB = 1560, 1562, 1700, 2950, 3802

_SCALARS = (
    PgType(BOOL, "bool", 1000, 1, "B"),
    PgType(BYTEA, "bytea", 1001, -1, "U"),
    PgType(CHAR, "char", 1002, 1, "Z"),
    PgType(NAME, "name", 1003, 64, "S"),
    PgType(INT8, "int8", 1016, 8, "N"),
    PgType(INT2, "int2", 1005, 2, "N"),
    PgType(INT4, "int4", 1007, 4, "N"),
    PgType(TEXT, "text", 1009, -1, "S"),
    PgType(OID, "oid", 1028, 4, "N"),
    PgType(TID, "tid", 1010, 6, "U"),
    PgType(JSON, "json", 199, -1, "U"),
    PgType(FLOAT4, "float4", 1021, 4, "N"),
    PgType(FLOAT8, "float8", 1022, 8, "N"),
    PgType(BPCHAR, "bpchar", 1014, -1, "S"),
    PgType(VARCHAR, "varchar", 1015, -1, "S"),
    PgType(DATE, "date", 1182, 4, "D"),
    PgType(TIME, "time", 1183, 8, "D"),
    PgType(TIMESTAMP, "timestamp", 1115, 8, "D"),
    PgType(TIMESTAMPTZ, "timestamptz", 1185, 8, "D"),
    PgType(INTERVAL, "interval", 1187, 16, "T"),
    PgType(TIMETZ, "timetz", 1270, 12, "D"),
    PgType(BIT, "bit", 1561, -1, "V"),
    PgType(VARBIT, "varbit", 1563, -1, "V"),
    PgType(NUMERIC, "numeric", 1231, -1, "N"),
    PgType(UUID, "uuid", 2951, 16, "U"),
    PgType(JSONB, "jsonb", 3807, -1, "U"),
)
_VECTORS = (PgType(INT2VECTOR, "int2vector", 1006, -1, "A"), PgType(OIDVECTOR, "oidvector", 1013, -1, "A"))
_ARRAYS = tuple(
    PgType(pg_type.array_oid, f"_{pg_type.name}", 0, -1, "A", pg_type.oid) for pg_type in _SCALARS
)
_BY_OID = {pg_type.oid: pg_type for pg_type in _SCALARS + _ARRAYS + _VECTORS}

_FROM_DUCKDB = {
    "BOOLEAN": BOOL,
    "TINYINT": INT2,
    "UTINYINT": INT2,
    "SMALLINT": INT2,
    "USMALLINT": INT4,
    "INTEGER": INT4,
    "UINTEGER": INT8,
    "BIGINT": INT8,
    "UBIGINT": NUMERIC,
    "HUGEINT": NUMERIC,
    "UHUGEINT": NUMERIC,
    "BIGNUM": NUMERIC,
    "DECIMAL": NUMERIC,
    "FLOAT": FLOAT4,
    "DOUBLE": FLOAT8,
    "BLOB": BYTEA,
    "GEOMETRY": BYTEA,
    "BIT": VARBIT,
    "UUID": UUID,
    "JSON": JSON,
    "VARIANT": JSON,
    "DATE": DATE,
    "TIME": TIME,
    "TIME_NS": TIME,
    "TIME WITH TIME ZONE": TIMETZ,
    "TIMESTAMP": TIMESTAMP,
    "TIMESTAMP_S": TIMESTAMP,
    "TIMESTAMP_MS": TIMESTAMP,
    "TIMESTAMP_NS": TIMESTAMP,
    "TIMESTAMP WITH TIME ZONE": TIMESTAMPTZ,
    "TIMESTAMPTZ_NS": TIMESTAMPTZ,
    "INTERVAL": INTERVAL,
}
"""Unlisted types, such as VARCHAR and ENUM, are sent as text, and nested ones as JSON."""

CATALOG_CHAR = "ENUM('', " + ", ".join(quote_string(chr(code)) for code in range(32, 127)) + ")"
"""This enum represents PostgreSQL's "char" in `pg_catalog`. No user table has this type."""
_FROM_DUCKDB |= {
    CATALOG_CHAR: CHAR,
    "JSONB": JSONB,
    "OID": OID,
    "INT2VECTOR": INT2VECTOR,
    "OIDVECTOR": OIDVECTOR,
}

_FROM_DUCKDB["STRUCT(ctid_block UINTEGER, ctid_offset USMALLINT)"] = TID
"""See `dialect/additions/ctids.py`."""

_IN_CATALOG = {
    "UINTEGER": "OID",
    "UINTEGER[]": "OID[]",
    "USMALLINT[]": "INT2VECTOR",
    "UBIGINT[]": "OIDVECTOR",
}

_NESTED = ("STRUCT", "MAP", "UNION", "VARIANT")

_TO_DUCKDB = {
    BOOL: "BOOLEAN",
    BYTEA: "BLOB",
    CHAR: "VARCHAR",
    NAME: "VARCHAR",
    INT8: "BIGINT",
    INT2: "SMALLINT",
    INT4: "INTEGER",
    TEXT: "VARCHAR",
    OID: "BIGINT",
    TID: "VARCHAR",
    JSON: "JSON",
    FLOAT4: "FLOAT",
    FLOAT8: "DOUBLE",
    BPCHAR: "VARCHAR",
    VARCHAR: "VARCHAR",
    DATE: "DATE",
    TIME: "TIME",
    TIMESTAMP: "TIMESTAMP",
    TIMESTAMPTZ: "TIMESTAMP WITH TIME ZONE",
    INTERVAL: "INTERVAL",
    TIMETZ: "TIME WITH TIME ZONE",
    BIT: "BIT",
    VARBIT: "BIT",
    NUMERIC: "DECIMAL(38,10)",
    UUID: "UUID",
    JSONB: "JSON",
}

_BY_NAME = {pg_type.name: pg_type for pg_type in _SCALARS}
_DECLARED = re.compile(rf"({'|'.join(_BY_NAME)})(?:\(([\d,]+)\))?(\[\])?")
_DECIMAL = re.compile(r"DECIMAL\((\d+),(\d+)\)(?:\[\d*\])*$")
_LAST_DIMENSION = re.compile(r"^(.*)\[(\d*)\]$", re.DOTALL)


@lru_cache(maxsize=4096)
def pg_type(duckdb_type: str) -> PgType:
    """Return the PostgreSQL type for a DuckDB type, which is spelled as DESCRIBE prints it.

    A list of scalars is an array, and so is a fixed-size ARRAY of any depth. Lists of lists need not be rectangular, so
    they are JSON, like structs, maps and unions, except in PostgreSQL's dialect (`nested_array_type`).
    """
    element, dimensions = split_array_type(duckdb_type)
    scalar = _BY_OID[_scalar_oid(element)]
    if not dimensions:
        return scalar
    if scalar.oid == JSON and element != "JSON":
        return scalar
    if len(dimensions) > 1 and None in dimensions:
        return _BY_OID[JSON]
    return _BY_OID[scalar.array_oid]


@lru_cache(maxsize=4096)
def pg_type_and_modifier(type_name: str) -> tuple[PgType, int]:
    """Return a column's PostgreSQL type and its modifier, which encodes the length and the like, or is -1.

    The argument is a DuckDB type, or a declared type as `duckraft.engine.parser.declared_types` writes it.
    """
    found = _DECLARED.fullmatch(type_name)
    if found is None:
        return pg_type(type_name), _numeric_modifier(type_name)
    scalar = _BY_NAME[found[1]]
    numbers = tuple(map(int, found[2].split(","))) if found[2] else ()
    modifier = -1 if not numbers else numbers[0] + (4 if scalar.oid in (BPCHAR, VARCHAR) else 0)
    return (_BY_OID[scalar.array_oid] if found[3] else scalar), modifier


def _numeric_modifier(duckdb_type: str) -> int:
    """Return the modifier that encodes a DECIMAL's precision and scale, or -1 for any other type."""
    found = _DECIMAL.match(duckdb_type)
    return -1 if found is None else (int(found[1]) << 16 | int(found[2])) + 4


def is_unbounded(duckdb_type: str) -> bool:
    """Return whether a type represents a NUMERIC without a precision, or results from arithmetic on one."""
    found = _DECIMAL.fullmatch(duckdb_type)
    return found is not None and int(found[1]) == MAX_PRECISION and int(found[2]) >= DEFAULT_SCALE


def split_array_type(duckdb_type: str) -> tuple[str, tuple[int | None, ...]]:
    """Return a nested type's element type and dimension lengths, outermost first. A list's length is None."""
    dimensions: list[int | None] = []
    while (found := _LAST_DIMENSION.match(duckdb_type)) is not None:
        duckdb_type = found[1]
        dimensions.append(int(found[2]) if found[2] else None)
    return duckdb_type, tuple(dimensions)


def by_oid(oid: int) -> PgType | None:
    """Return the type with this OID, or None if its values cannot be sent or received."""
    return _BY_OID.get(oid)


def catalog_type_name(duckdb_type: str) -> str:
    """Return OID, INT2VECTOR or the like for the unsigned DuckDB type that stands for it in `pg_catalog`.

    Other type names are returned unchanged. Use this only for catalog queries: in user tables these types are plain
    numbers.
    """
    return _IN_CATALOG.get(duckdb_type, duckdb_type)


def with_catalog_types(columns: Sequence[Column]) -> tuple[Column, ...]:
    """Return a catalog query's result columns, with unsigned types retyped as `oid`, `int2vector` or `oidvector`."""
    return tuple(replace(column, type=catalog_type_name(column.type)) for column in columns)


def nested_array_type(duckdb_type: str) -> PgType | None:
    """Return the array type that a list of lists of scalars has in PostgreSQL's dialect, or None for other types."""
    element, dimensions = split_array_type(duckdb_type)
    return flat if len(dimensions) > 1 and (flat := pg_type(f"{element}[]")).element else None


def with_nested_arrays(columns: Sequence[Column]) -> list[Column]:
    """Return columns in which each list of lists is declared as its `nested_array_type`."""
    return [
        replace(column, declared=f"{_BY_OID[array.element].name}[]")
        if not column.declared and (array := nested_array_type(column.type))
        else column
        for column in columns
    ]


def duckdb_type(oid: int) -> str | None:
    """Return the DuckDB type for a parameter's OID, or None if the OID is unknown."""
    known = _BY_OID.get(oid)
    if known is None:
        return None
    if known in _VECTORS:
        return "VARCHAR"
    return f"{_TO_DUCKDB[known.element]}[]" if known.element else _TO_DUCKDB[oid]


def _scalar_oid(kind: str) -> int:
    """Return the PostgreSQL OID for a non-array DuckDB type: JSON for a nested type, and text for an unlisted one."""
    known = _FROM_DUCKDB.get(kind)
    if known is not None:
        return known
    word = kind.partition("(")[0]
    return JSON if word in _NESTED else _FROM_DUCKDB.get(word, TEXT)
