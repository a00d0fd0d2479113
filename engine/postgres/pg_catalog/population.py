"""The relations of PostgreSQL's catalog are created, and then filled from duckraft's catalog.

They are ordinary tables in the gateway's memory. Schema information is refilled after DDL. Sizes, functions and
sessions are filled when a statement mentions them.

A statement sees the schema as of its start. The module is thread-safe.
"""

from __future__ import annotations

import re
import threading
from dataclasses import field
from weakref import WeakKeyDictionary

from ...adapter import duck
from ...admin.system_tables.row_counts import refresh_row_counts
from ...errors import ProgrammingError
from ...gateway.gateway import Gateway
from ...gateway.introspection.user_catalog import HOMES
from ...gateway.sequences.auto_increment import column_sequences
from ...gateway.shards.declarations import local_constraints
from ...lazy import dataclass
from ...parser.full_names import qualify_builtin_calls
from ...types import fold, quote_string
from . import activity, contents, databases, functions, information, roles, static
from .layout import INFORMATION, SCHEMA, relations
from .lookups import LOOKUPS

_VIEWS = re.compile(
    r"information_schema|duckraft_information|pg_tables|pg_(?:mat)?views|pg_indexes|pg_sequences|pg_statio?_(?:user|all)_",
    re.IGNORECASE,
)
_FUNCTIONS = re.compile(r"pg_proc|pg_aggregate|routine|parameters|pg_get_function|regproc", re.IGNORECASE)
_BYTES = re.compile(r"_size\b", re.IGNORECASE)
_COUNTS = re.compile(r"reltuples|relpages|n_live_tup|last_value|pg_sequences", re.IGNORECASE)
_ROW_ESTIMATES = re.compile(r"reltuples|relpages|n_live_tup|(?:relation|table|database)_size", re.IGNORECASE)
_ACTIVITY = re.compile(r"pg_stat_(?:activity|ssl|database)|pg_locks|pg_prepared_xacts", re.IGNORECASE)


@dataclass(slots=True)
class _FilledVersions:
    """This records the catalog version from which each group of relations was filled, or -1 for never."""

    definitions: int = -1
    views: int = -1
    functions: int = -1
    databases: tuple[str, ...] = ()
    lock: threading.Lock = field(default_factory=threading.Lock)
    """This is not the lock of the system tables, which an alert holds while it counts all tables' rows."""


_filled_versions: WeakKeyDictionary[duck.Connection, _FilledVersions] = WeakKeyDictionary()
"""The key is the DuckDB instance, because a restart loses the tables."""


def refresh(gateway: Gateway, sql: str, session: str = "") -> None:
    """Create or refill the emulated `pg_catalog` and `information_schema` tables that a statement may read.

    `sql` is the client's text or its translation, and `session` the name of its session. Raises errors.Error.
    """
    if _ROW_ESTIMATES.search(sql):
        refresh_row_counts(gateway)
    try:
        _refresh(gateway, sql, session)
    except ProgrammingError:  # DuckDB's lists miss a table that is concurrently renamed or dropped.
        with gateway.write_lock:
            _refresh(gateway, sql, session)


def _refresh(gateway: Gateway, sql: str, session: str) -> None:
    """Refill, in one transaction, the catalog tables that are stale for `sql`. The first call creates them all."""
    versions = _filled_versions.setdefault(gateway.instance, _FilledVersions())
    with versions.lock:
        version = gateway.catalog.version
        measures = _BYTES.search(sql) is not None
        needs_sizes = measures or _COUNTS.search(sql) is not None
        lacks_views = (versions.views != version or needs_sizes) and _VIEWS.search(sql) is not None
        lacks_functions = versions.functions != version and _FUNCTIONS.search(sql) is not None
        is_active = _ACTIVITY.search(sql) is not None
        names = databases.names(gateway)
        is_current = versions.definitions == version and versions.databases == names
        if is_current and not (needs_sizes or lacks_views or lacks_functions or is_active):
            return
        with gateway.internal_connection() as connection:
            duck.begin(connection)
            if versions.definitions < 0:
                _install(connection, gateway.name)
            if versions.databases != names:
                _put(connection, "source_databases", databases.table(names))
                _fill(connection, databases.CONTENTS)
            if versions.definitions != version:
                _fill_definitions(connection, gateway, measures=measures)
            elif needs_sizes:
                _fill_sizes(connection, gateway, measures=measures)
            if lacks_views:
                _fill(connection, information.DEFINITIONS)
            if lacks_functions:
                _fill(connection, contents.FUNCTIONS)
                _fill(connection, information.FUNCTIONS)
            if is_active:
                for name, rows in activity.tables(gateway, session, sql).items():
                    _put(connection, name, rows)
                _fill(connection, activity.CONTENTS)
            if versions.definitions < 0:
                for macro in functions.statements():
                    duck.execute(connection, macro)
            duck.execute(connection, "COMMIT")
        versions.definitions, versions.databases = version, names
        if lacks_views:
            versions.views = version
        if lacks_functions:
            versions.functions = version


def _install(connection: duck.Connection, database: str) -> None:
    """Create the schemas and tables that emulate `pg_catalog` and `information_schema`, and fill the static ones."""
    for schema in (SCHEMA, INFORMATION):
        duck.execute(connection, f"CREATE SCHEMA IF NOT EXISTS {schema}")
    duck.execute(connection, f"CREATE OR REPLACE MACRO {contents.DATABASE} AS {quote_string(database)}")
    for name, relation in relations().items():
        duck.execute(connection, relation.create_sql(_table_of(name)))
    for name, role_filter in roles.FILTERS.items():
        query = qualify_builtin_calls(role_filter.query(_table_of(name)))
        duck.execute(connection, f"CREATE OR REPLACE VIEW {relations()[name].place} AS {query}")
    duck.execute(connection, roles.LOOKUP_VIEW)
    for name, rows in static.tables().items():
        _put(connection, name, rows)
    _fill(connection, static.CONTENTS)


def _table_of(name: str) -> str:
    """Return the table with a relation's rows. A relation that names roles is a view of that table."""
    relation = relations()[name]
    return f"{SCHEMA}.source_{relation.name}" if name in roles.FILTERS else relation.place


def _fill_definitions(connection: duck.Connection, gateway: Gateway, *, measures: bool) -> None:
    """Refill the emulated `pg_catalog` tables that describe tables, types, indexes, constraints and roles.

    They count as the catalog version at which the refresh began.
    """
    _put(connection, "source_declared", _declared_types(gateway))
    _put(connection, "source_materialized", _materialized(gateway))
    _put(connection, "source_named", _constraint_names(gateway))
    _put(connection, "source_foreign_keys", _foreign_keys(gateway))
    _put(connection, "source_partial", _partial_indexes(gateway))
    _put(connection, "source_numbered", _serial_columns(gateway))
    _fill(connection, _sources(connection))
    used, enums = (duck.rows(connection, query) for query in (contents.TYPES_USED, contents.ENUMS))
    _put(connection, "source_types", static.types_of(used, enums))
    _put(connection, "source_defaults", static.defaults(duck.rows(connection, contents.DEFAULTS)))
    _put(connection, "source_index_parts", static.index_parts(duck.rows(connection, contents.INDEXES)))
    _put(connection, "source_bytes", _table_sizes(connection, gateway, measures=measures))
    for name, rows in roles.tables(gateway.catalog.access).items():
        _put(connection, name, rows)
    for filled in (roles.CONTENTS, contents.DEFINITIONS, roles.TABLE_SECURITY_CONTENTS, LOOKUPS):
        _fill(connection, filled)


def _fill_sizes(connection: duck.Connection, gateway: Gateway, *, measures: bool) -> None:
    """Refresh the row counts, table sizes and sequence values in the emulated `pg_catalog`. They change without DDL."""
    sources = _sources(connection)
    _fill(connection, {name: sources[name] for name in ("source_tables", "source_sequences")})
    _put(connection, "source_bytes", _table_sizes(connection, gateway, measures=measures))
    _fill(connection, {"pg_class": contents.DEFINITIONS["pg_class"]})
    _fill(connection, {"look_relations": LOOKUPS["look_relations"]})


def _sources(connection: duck.Connection) -> contents.Contents:
    """Return the queries that copy DuckDB's lists of tables, columns, indexes and so on for `pg_catalog`.

    The shard that describes each table is looked up first, once for all lists, and stored in `source_homes`.
    """
    _fill(connection, {"source_homes": f"FROM {HOMES}"})
    shards = duck.rows(connection, f"SELECT DISTINCT home FROM {SCHEMA}.source_homes")
    return contents.sources(name for (name,) in shards)


def _declared_types(gateway: Gateway) -> static.Columns:
    """Return the declared column types that are more specific than DuckDB's."""
    return static.columns(
        "schema_name:VARCHAR table_name:VARCHAR column_name:VARCHAR declared:VARCHAR",
        [
            (*table.key, fold(column.name), column.declared)
            for table in gateway.catalog.listed_tables()
            for column in table.columns
            if column.declared
        ],
    )


def _materialized(gateway: Gateway) -> static.Columns:
    """Return a helper table with each materialized view's schema, name, query and whether it is populated."""
    return static.columns(
        "view_schema:VARCHAR view_name:VARCHAR query:VARCHAR is_populated:BOOLEAN",
        [
            (*key, options.query, options.is_populated)
            for key, options in gateway.catalog.options.items()
            if options.query or options.is_incremental
        ],
    )


def _serial_columns(gateway: Gateway) -> static.Columns:
    """Return the columns that use a sequence owned by their table, with their `attidentity`."""
    owners = {sequence.owner for sequence in gateway.catalog.sequences}
    return static.columns(
        "schema_name:VARCHAR table_name:VARCHAR column_name:VARCHAR sequence_schema:VARCHAR sequence_name:VARCHAR"
        " identity:VARCHAR",
        [
            (
                *table.key,
                fold(column),
                *sequence.key,
                {"ALWAYS": "a", "BY DEFAULT": "d"}.get(sequence.identity, ""),
            )
            for table in gateway.catalog.listed_tables()
            if table.key in owners
            for column, sequence in column_sequences(gateway, table).items()
            if sequence.owner == table.key
        ],
    )


def _constraint_names(gateway: Gateway) -> static.Columns:
    """Return the user-given constraint names, each with its position within its type or among all."""
    rows = []
    for table in gateway.catalog.listed_tables():
        names = {"CHECK" if table.has_bare_shards else "all": list(table.constraint_names)}
        for key, declared in local_constraints(table):
            names.setdefault(key.kind.value, []).append(key.name if declared.is_named else "")
        for among, listed in names.items():
            rows += [(*table.key, among, number, name) for number, name in enumerate(listed, 1) if name]
    return static.columns(
        "schema_name:VARCHAR table_name:VARCHAR among:VARCHAR number:BIGINT constraint_name:VARCHAR", rows
    )


def _foreign_keys(gateway: Gateway) -> static.Columns:
    """Return the deferrability and actions of the keys that duckraft enforces, which DuckDB does not know."""
    return static.columns(
        "schema_name:VARCHAR table_name:VARCHAR constraint_name:VARCHAR deferrable:BOOLEAN deferred:BOOLEAN"
        " on_delete:VARCHAR on_update:VARCHAR",
        [
            (*table.key, key.name, key.deferrable, key.deferred, key.on_delete, key.on_update)
            for table in gateway.catalog.listed_tables()
            for key in table.foreign_keys
        ]
        + [
            (*table.key, key.name, key.deferrable, key.deferred, None, None)
            for table in gateway.catalog.listed_tables()
            for key in table.declared_global_keys
        ],
    )


def _partial_indexes(gateway: Gateway) -> static.Columns:
    """Return the predicates of unique indexes, and whether they have NULLS NOT DISTINCT."""
    return static.columns(
        "schema_name:VARCHAR index_name:VARCHAR predicate:VARCHAR nulls_equal:BOOLEAN",
        [
            (table.key[0], fold(key.name), key.condition or None, key.nulls_equal)
            for table in gateway.catalog.listed_tables()
            for key in table.unique_keys
            if key.condition or key.nulls_equal
        ],
    )


def _table_sizes(connection: duck.Connection, gateway: Gateway, *, measures: bool) -> static.Columns:
    """Return each table's estimated size in bytes. `measures` allows a query per table for a better estimate."""
    size_of = gateway.statistics.bytes_of if measures else gateway.statistics.rough_bytes
    query = f"SELECT table_oid, schema_name, table_name, estimated_size FROM {SCHEMA}.source_tables"
    sizes = {
        oid: size_of(table, rows)
        for oid, schema, name, rows in duck.rows(connection, query)
        if (table := gateway.catalog.table(schema, name)) is not None
    }
    return {"table_oid": ("UINTEGER", list(sizes)), "bytes": ("BIGINT", list(sizes.values()))}


def _fill(connection: duck.Connection, queries: contents.Contents) -> None:
    """Recreate emulated catalog tables or their helper tables, filling each from the SQL given for its name."""
    known = relations()
    for name, query in queries.items():
        relation = known.get(name)
        if relation is None:
            duck.execute(
                connection, f"CREATE OR REPLACE TABLE {SCHEMA}.{name} AS {qualify_builtin_calls(str(query))}"
            )
            continue
        duck.execute(connection, relation.create_sql(table := _table_of(name)))
        for part in (query,) if isinstance(query, str) else query:
            duck.execute(connection, f"INSERT INTO {table} BY NAME {qualify_builtin_calls(part)}")


def _put(connection: duck.Connection, name: str, columns: static.Columns) -> None:
    """Create or replace a helper table from its columns' types and values."""
    listed = ", ".join(f"unnest(CAST(? AS {kind}[])) AS {column}" for column, (kind, _) in columns.items())
    values = [list(values) for _, values in columns.values()]
    duck.execute(connection, f"CREATE OR REPLACE TABLE {SCHEMA}.{name} AS SELECT {listed}", values)
