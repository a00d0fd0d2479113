"""A session's namespace has the objects that it can name: in the catalog, attached databases and `temp`.

DuckDB is queried only for what the catalog does not track, and its answer is cached until the next DDL.
"""

from __future__ import annotations

from ...adapter import duck
from ...catalog.model import Catalog
from ...executor.context import Context
from ...gateway.default_database import HOME
from ...gateway.introspection.user_catalog import SCHEMA as LISTS
from ...parser.references import ReferenceKind
from ...types import fold

Names = frozenset[tuple[str, str, str]]
"""This is a set of lowercase (database, schema, name) triples. A schema has its own name as `name`."""

_LISTS = {
    ReferenceKind.RELATION: f"table_name FROM {LISTS}.duckdb_tables() UNION ALL"
    f" SELECT database_name, schema_name, view_name FROM {LISTS}.duckdb_views() WHERE NOT internal",
    ReferenceKind.FUNCTION: f"function_name FROM {LISTS}.duckdb_functions() WHERE NOT internal",
    ReferenceKind.TYPE: f"type_name FROM {LISTS}.duckdb_types() WHERE NOT internal",
    ReferenceKind.SEQUENCE: f"sequence_name FROM {LISTS}.duckdb_sequences()",
    ReferenceKind.INDEX: f"index_name FROM {LISTS}.duckdb_indexes()",
    ReferenceKind.SCHEMA: f"schema_name FROM {LISTS}.duckdb_schemas()",
}
"""These queries read the user-facing catalog functions, which show the shards' indexes as those of the tables."""
_REFERENCE_KINDS = {
    "VIEW": ReferenceKind.RELATION,
    "MACRO": ReferenceKind.FUNCTION,
    "MACRO TABLE": ReferenceKind.FUNCTION,
    "TYPE": ReferenceKind.TYPE,
    "SCHEMA": ReferenceKind.SCHEMA,
}


class Namespace:
    """`Namespace` checks whether objects exist. Only its session's thread uses it."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._catalog: Catalog | None = None
        self._catalog_names: dict[ReferenceKind, Names] = {}
        self._epoch: object = None
        self._duckdb_names: dict[ReferenceKind, Names] = {}

    def has(self, sort: ReferenceKind, database: str, schema: str, name: str) -> bool:
        """Return whether an object exists. Raises errors.Error."""
        key = (fold(database), fold(schema), fold(name))
        if key[0] == HOME and sort is not ReferenceKind.INDEX:
            return key in self._in_catalog(sort)
        if key[0] == "temp" and sort is ReferenceKind.RELATION:
            return key[1] == "main" and any(
                fold(temporary) == key[2] for temporary in self._context.temporaries.names
            )
        may_have = self._context.temporaries.has_state if key[0] == "temp" else True
        return may_have and key in self._in_duckdb(sort)

    def has_schema(self, database: str, schema: str) -> bool:
        """Return whether a schema exists. Raises errors.Error."""
        return self.has(ReferenceKind.SCHEMA, database, schema, schema)

    def is_database(self, name: str) -> bool:
        """Return whether a database of this name exists. Raises errors.Error."""
        may_be_attached = self._context.gateway.has_foreign_functions
        return fold(name) == HOME or (may_be_attached and self.has_schema(name, "main"))

    def _in_catalog(self, sort: ReferenceKind) -> Names:
        """Return the names of the catalog's objects of one kind, cached until the catalog changes."""
        catalog = self._context.gateway.catalog
        if catalog is not self._catalog:
            self._catalog, self._catalog_names = catalog, _names_by_kind(catalog)
        return self._catalog_names[sort]

    def _in_duckdb(self, sort: ReferenceKind) -> Names:
        """Return the names of one kind that DuckDB lists in all databases, cached until the next DDL."""
        epoch = (self._context.names_epoch, self._context.gateway.catalog.version)
        if epoch != self._epoch:
            self._epoch, self._duckdb_names = epoch, {}
        if sort not in self._duckdb_names:
            rows = duck.rows(
                self._context.connections.gateway, f"SELECT database_name, schema_name, {_LISTS[sort]}"
            )
            self._duckdb_names[sort] = frozenset(
                (fold(database), fold(schema), fold(name)) for database, schema, name in rows
            )
        return self._duckdb_names[sort]


def _names_by_kind(catalog: Catalog) -> dict[ReferenceKind, Names]:
    """Return the lowercase (database, schema, name) of the catalog's objects, grouped by kind."""
    names: dict[ReferenceKind, set[tuple[str, str]]] = {sort: set() for sort in ReferenceKind}
    names[ReferenceKind.RELATION].update(catalog.tables, catalog.grouped)
    names[ReferenceKind.SEQUENCE].update(sequence.key for sequence in catalog.sequences)
    names[ReferenceKind.SCHEMA].update((("main", "main"), ("duckraft", "duckraft")))
    for kind, schema, name in (definition.key for definition in catalog.definitions):
        if kind in _REFERENCE_KINDS:
            names[_REFERENCE_KINDS[kind]].add((name if kind == "SCHEMA" else schema, name))
    return {sort: frozenset((HOME, *key) for key in keys) for sort, keys in names.items()}
