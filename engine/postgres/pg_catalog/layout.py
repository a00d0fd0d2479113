"""The columns of PostgreSQL's catalog relations, and its built-in types, as data.

`relations.txt` has a line for each relation: its name (those of the information schema with the schema before it), its
OID (0 for what PostgreSQL has as a view), and its columns with their types. `builtin_types.txt` has a line for each
type.
Leaves to others: what is in the relations (`contents.py`, `information.py`).
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from pathlib import Path

from ...lazy import dataclass
from ...types import quote_identifier
from .types import CATALOG_CHAR

SCHEMA = "memory.duckraft_pg"
"""Where the relations and functions of `pg_catalog` are."""

INFORMATION = "memory.duckraft_information"
"""Where those of `information_schema` are."""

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
"""DuckDB's type for each of the types in `relations.txt`, and what a column has of which nothing is said."""


@dataclass(frozen=True, slots=True)
class Relation:
    """A relation of PostgreSQL's catalog. columns: (name, PostgreSQL's type)."""

    name: str
    oid: int
    is_view: bool
    in_information_schema: bool
    columns: tuple[tuple[str, str], ...]

    @property
    def place(self) -> str:
        """Our relation in its place, in full."""
        return f"{INFORMATION if self.in_information_schema else SCHEMA}.{quote_identifier(self.name)}"

    def create_sql(self) -> str:
        """The statement that makes it, empty, in the place of what was there."""
        columns = ", ".join(
            f"{quote_identifier(name)} {_type(kind)} DEFAULT {_default(kind, self.in_information_schema)}"
            for name, kind in self.columns
        )
        return f"CREATE OR REPLACE TABLE {self.place} ({columns})"


@dataclass(frozen=True, slots=True)
class BuiltinType:
    """A row of `builtin_types.txt`: as pg_type has it. shown: its name in SQL."""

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
    """Those of pg_catalog by name, those of the information schema by `information_schema.name`."""
    return {line.split(" ", 1)[0]: relation for line, relation in _relations()}


@cache
def builtin_types() -> tuple[BuiltinType, ...]:
    """All of them, by OID."""
    return tuple(_builtin(line) for line in _lines("builtin_types.txt"))


def _relations() -> Iterator[tuple[str, Relation]]:
    for number, line in enumerate(_lines("relations.txt")):
        name, oid, *columns = line.split(" ")
        pairs = tuple((column.split(":")[0], column.split(":")[1]) for column in columns)
        in_information = name.startswith(_PREFIX)
        known = int(oid) if oid != "0" else _FIRST_VIEW_OID + number
        yield line, Relation(name.removeprefix(_PREFIX), known, oid == "0", in_information, pairs)


def _builtin(line: str) -> BuiltinType:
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
    return (Path(__file__).parent / name).read_text(encoding="utf-8").splitlines()


def _type(kind: str) -> str:
    if kind == "_char":
        return "VARCHAR[]"
    return f"{_TYPES[kind[1:]][0]}[]" if kind.startswith("_") else _TYPES[kind][0]


def _default(kind: str, in_information_schema: bool) -> str:
    return "NULL" if kind.startswith("_") or in_information_schema else _TYPES[kind][1]
