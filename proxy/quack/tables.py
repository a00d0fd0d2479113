"""A table is described to a client with a CREATE TABLE that any plain DuckDB can bind.

One definition that a client cannot bind fails its whole ATTACH. So a definition has only columns, unaliased types, NOT
NULL, the primary key, built-in collations and literal defaults. The server enforces the constraints.

A client fills in the columns that an INSERT omits, with NULL where it knows no default. Such a NULL never replaces a
real default. `catalog.py` tracks which tables a client was sent.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from duckraft.engine.api import Session
from duckraft.engine.errors import NotSupportedError, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import collations_in
from duckraft.engine.types import fold, fold_sql, quote_identifier

from . import wire
from .wire import LogicalType

Key = tuple[str, str]
"""A key is a table's schema and name in lower case, as in the catalog."""

SCHEMAS = "FROM duckdb_schemas() WHERE database_name = current_database() AND parent_schema_oid IS NULL"
IN_SCHEMAS = f"WHERE NOT internal AND schema_oid IN (SELECT oid {SCHEMAS})"
"""These SQL fragments select the schemas that clients see, and the objects in them."""
_COLUMNS = "schema_name, table_name, column_name, data_type, is_nullable, column_default, is_generated"
_BUILT_IN = frozenset({"nocase", "noaccent", "nfc"})
"""These collations need no extension."""
_VALUE = r"-?[0-9]+(?:\.[0-9]*)?(?:[eE][-+]?[0-9]+)?|'(?:[^']|'')*'|true|false"
_LITERAL = re.compile(rf"(?P<plain>{_VALUE})|CAST\((?P<text>'(?:[^']|'')*') AS \"?(?P<type>[A-Za-z ]+)\"?\)")
_AS_TEXT = "VARCHAR"


@dataclass(frozen=True, slots=True)
class AdvertisedColumn:
    """An `AdvertisedColumn` is a column as it is advertised to a client.

    `is_cast` means that the client lacks the real type. `default` is the SQL of a default that the client can be given.
    `is_filled_here` means that the column is generated or has a default unknown to the client.
    """

    name: str
    type: LogicalType
    is_cast: bool
    is_nullable: bool
    default: str
    is_filled_here: bool
    is_generated: bool
    collation: str = ""

    @property
    def value(self) -> str:
        """Return the SQL expression that selects the column in the type that the client expects."""
        name = quote_identifier(self.name)
        return f"CAST({name} AS {self.type.sql}) AS {name}" if self.is_cast else name


@dataclass(frozen=True, slots=True)
class AdvertisedTable:
    """An `AdvertisedTable` is a table as it is advertised to a client."""

    schema: str
    name: str
    columns: tuple[AdvertisedColumn, ...]
    primary_key: tuple[str, ...]

    @property
    def key(self) -> Key:
        """Return the table's schema and name in lower case, which identify it in the catalog."""
        return fold(self.schema), fold(self.name)

    @property
    def full_name(self) -> str:
        """Return the quoted, schema-qualified name."""
        return f"{quote_identifier(self.schema)}.{quote_identifier(self.name)}"

    @property
    def shape(self) -> list[tuple[str, LogicalType]]:
        """Return the column names and types, on which a reading client relies."""
        return [(column.name, column.type) for column in self.columns]

    @property
    def sql(self) -> str:
        """Return the CREATE TABLE text that describes this table to a client.

        All names are quoted, because keywords vary between clients.
        """
        parts = [self._definition(column) for column in self.columns]
        if len(self.primary_key) > 1:
            parts.append(f"PRIMARY KEY({', '.join(map(quote_identifier, self.primary_key))})")
        return f"CREATE TABLE {self.full_name}({', '.join(parts)});"

    def _definition(self, column: AdvertisedColumn) -> str:
        """Return a column's definition for CREATE TABLE: type, collation, default, and PRIMARY KEY or NOT NULL."""
        text = f"{quote_identifier(column.name)} {column.type.sql}"
        if column.collation:
            text += f" COLLATE {column.collation}"
        if column.default:
            text += f" DEFAULT({column.default})"
        if self.primary_key == (column.name,):
            return f"{text} PRIMARY KEY"
        return text if column.is_nullable or column.name in self.primary_key else f"{text} NOT NULL"

    def given(self, rows: int, nulls: Sequence[int]) -> list[AdvertisedColumn]:
        """Return the columns to insert from uploaded rows, omitting all-NULL ones that the server must fill in.

        `nulls` is each column's count of NULLs. Raises errors.Error if a NULL could mean either NULL or DEFAULT.
        """
        return [
            column
            for column, count in zip(self.columns, nulls, strict=True)
            if not (column.is_filled_here and self._is_omitted(column, rows, count))
        ]

    def _is_omitted(self, column: AdvertisedColumn, rows: int, nulls: int) -> bool:
        """Return whether the client omitted a server-filled column, which it shows by sending only NULLs.

        Raises errors.Error for values in a generated column, or if a NULL could mean either NULL or DEFAULT.
        """
        where = f'column "{column.name}" of {self.full_name}'
        if column.is_generated and nulls < rows:
            raise ProgrammingError(
                f"cannot insert into {where} because it is generated",
                sqlstate="428C9",
                hint="List only the other columns.",
            )
        if column.is_nullable and not column.is_generated and nulls:
            raise NotSupportedError(
                f"{where} has a computed default, and the DuckDB client sends NULL for both DEFAULT and NULL",
                hint="Provide values for the column, make it NOT NULL, or send the statement directly: FROM "
                "x.query('INSERT …').",
            )
        return nulls == rows and (column.is_generated or not column.is_nullable)


def read_tables(session: Session, version: int, only: Key | None = None) -> dict[Key, AdvertisedTable]:
    """Return the current definitions of all tables, or just of table `only`. Raises errors.Error."""
    where = (
        IN_SCHEMAS
        if only is None
        else f"{IN_SCHEMAS} AND {fold_sql('schema_name')} = $1 AND {fold_sql('table_name')} = $2"
    )
    sql = f"SELECT schema_name, table_name, sql FROM duckdb_tables() {where} AND contains(sql, 'COLLATE')"
    collations = {
        (schema, table, column): collation
        for schema, table, text in session.execute(sql, only, written=sql).fetchall()
        for column, collation in collations_in(text)
        if _BUILT_IN.issuperset(collation.lower().split("."))
    }
    sql = f"SELECT {_COLUMNS} FROM duckdb_columns() {where} ORDER BY column_index"
    columns: dict[tuple[str, str], list[AdvertisedColumn]] = defaultdict(list)
    for schema, table, *about in session.execute(sql, only, written=sql).fetchall():
        column = _column(version, *about)
        columns[schema, table].append(
            replace(column, collation=collations.get((schema, table, column.name), ""))
        )
    keys = {table.key: table.primary_key for table in session.database.catalog.listed_tables()}
    return {
        key: AdvertisedTable(schema, name, tuple(found), keys[key])
        for (schema, name), found in columns.items()
        if (key := (fold(schema), fold(name))) in keys
    }


def _column(
    version: int, name: str, stored: str, is_nullable: bool, default: str | None, is_generated: bool
) -> AdvertisedColumn:
    """Describe a stored column for a client, with a type that its version knows and only a literal default."""
    try:
        own = wire.logical_type(stored)
        kind = wire.type_for_version(own, version, is_stored=True)
    except NotSupportedError:
        own, kind = None, wire.logical_type(_AS_TEXT)
    has_default = default not in (None, "NULL")
    literal = _literal(default, stored) if default and not is_generated and kind == own else ""
    is_filled_here = is_generated or (has_default and not literal)
    return AdvertisedColumn(name, kind, kind != own, is_nullable, literal, is_filled_here, is_generated)


def _literal(default: str, stored: str) -> str:
    """Return a default as an equivalent literal for type `stored`, or an empty string if it is no literal."""
    found = _LITERAL.fullmatch(default)
    if found is None:
        return ""
    return found["plain"] or (found["text"] if found["type"].upper() == stored else "")
