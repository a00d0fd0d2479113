"""The columns of PostgreSQL's catalog relations, and its built-in types, are loaded from data files.

`relations.txt` has a line for each relation: its name (qualified for the information schema), its OID (0 for a view in
PostgreSQL), and its columns with their types. `builtin_types.txt` has a line for each type. `contents.py` and
`information.py` supply the rows.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from pathlib import Path

from ...lazy import dataclass
from ...types import quote_identifier
from .types import CATALOG_CHAR

SCHEMA = "memory.duckraft_pg"
"""This schema holds the relations and functions of `pg_catalog`."""

INFORMATION = "memory.duckraft_information"
"""This schema holds the relations and functions of `information_schema`."""

_PREFIX = "information_schema."
_FIRST_VIEW_OID = 12_000

_TYPES = {
    "oid": ("UINTEGER", "0"),
    "name": ("VARCHAR", "NULL"),
    "text": ("VARCHAR", "NULL"),
    "char": (CATALOG_CHAR, "''"),
    "bool": ("BOOLEAN", "false"),
    "int2": ("SMALLINT", "0"),
    "int4": ("INTEGER", "0"),
    "int8": ("BIGINT", "0"),
    "float4": ("FLOAT", "0"),
    "float8": ("DOUBLE", "0"),
    "numeric": ("DECIMAL(38, 9)", "NULL"),
    "timestamptz": ("TIMESTAMPTZ", "NULL"),
    "interval": ("INTERVAL", "NULL"),
    "bytea": ("BLOB", "NULL"),
    "int2vector": ("USMALLINT[]", "[]"),
    "oidvector": ("UBIGINT[]", "[]"),
}
"""This maps each type in `relations.txt` to its DuckDB type and default value."""


@dataclass(frozen=True, slots=True)
class Relation:
    """This is a relation of PostgreSQL's catalog. `columns` pairs names with PostgreSQL types."""

    name: str
    oid: int
    is_view: bool
    in_information_schema: bool
    columns: tuple[tuple[str, str], ...]

    @property
    def place(self) -> str:
        """Return the fully qualified name of the table or view that emulates the relation."""
        return f"{INFORMATION if self.in_information_schema else SCHEMA}.{quote_identifier(self.name)}"

    def create_sql(self, table: str) -> str:
        """Return the statement that creates or replaces an empty table with the relation's columns."""
        columns = ", ".join(
            f"{quote_identifier(name)} {_type(kind)} DEFAULT {_default(kind, self.in_information_schema)}"
            for name, kind in self.columns
        )
        return f"CREATE OR REPLACE TABLE {table} ({columns})"


@dataclass(frozen=True, slots=True)
class BuiltinType:
    """This is a row of `builtin_types.txt`, with the fields of `pg_type`. `shown` is the type's SQL name."""

    oid: int
    name: str
    length: int
    by_value: bool
    kind: str
    category: str
    is_preferred: bool
    delimiter: str
    element: int
    array: int
    alignment: str
    storage: str
    reader: str
    shown: str


@cache
def relations() -> dict[str, Relation]:
    """Return the layout of each emulated catalog relation by name. Only `information_schema` names are qualified."""
    return {line.split(" ", 1)[0]: relation for line, relation in _relations()}


@cache
def builtin_types() -> tuple[BuiltinType, ...]:
    """Return all built-in types in OID order."""
    return tuple(_builtin(line) for line in _lines("builtin_types.txt"))


def _relations() -> Iterator[tuple[str, Relation]]:
    """Yield each line of `relations.txt` with the catalog relation that it describes, assigning OIDs to views."""
    for number, line in enumerate(_lines("relations.txt")):
        name, oid, *columns = line.split(" ")
        pairs = tuple((column.split(":")[0], column.split(":")[1]) for column in columns)
        in_information = name.startswith(_PREFIX)
        known = int(oid) if oid != "0" else _FIRST_VIEW_OID + number
        yield line, Relation(name.removeprefix(_PREFIX), known, oid == "0", in_information, pairs)


def _builtin(line: str) -> BuiltinType:
    """Parse one line of `builtin_types.txt` into the `pg_type` fields of a built-in type."""
    (
        oid,
        name,
        length,
        by_value,
        kind,
        category,
        preferred,
        delimiter,
        element,
        array,
        align,
        storage,
        reader,
        shown,
    ) = line.split(" ")
    return BuiltinType(
        int(oid),
        name,
        int(length),
        by_value == "1",
        kind,
        category,
        preferred == "1",
        delimiter,
        int(element),
        int(array),
        align,
        storage,
        reader,
        shown.replace("_", " "),
    )


def _lines(name: str) -> list[str]:
    """Read the lines of a data file that is stored next to this module."""
    return (Path(__file__).parent / name).read_text(encoding="utf-8").splitlines()


def _type(kind: str) -> str:
    """Return the DuckDB type for a catalog column's PostgreSQL type, in which a leading `_` means an array."""
    if kind == "_char":
        return "VARCHAR[]"
    return f"{_TYPES[kind[1:]][0]}[]" if kind.startswith("_") else _TYPES[kind][0]


def _default(kind: str, in_information_schema: bool) -> str:
    """Return a catalog column's SQL default, such as 0 or false. Arrays and `information_schema` default to NULL."""
    return "NULL" if kind.startswith("_") or in_information_schema else _TYPES[kind][1]
