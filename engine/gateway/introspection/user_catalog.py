"""DuckDB's catalog is presented as the user defined it: each table once, with its keys, and no shards.

DuckDB's catalog functions (`duckdb_tables()`, …) would list the tables of every attached shard, and a gateway view for
each table. Macros of the same names shadow them, in a schema on the search path of each session's gateway connection.
DuckDB's own views (`information_schema`, `pg_catalog`, `sqlite_master`) and lists (`SHOW TABLES`) resolve those
functions by the same path, so they all agree.

The rows and columns, including defaults, are those that a plain DuckDB would show. A table of the same name on a shard
outside its placements is ignored. `system.main.duckdb_tables()` remains DuckDB's own function, which this package calls
wherever it needs to see shards. `table_inspection.py` handles statements about a single table.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache, partial

from ...adapter import duck
from ...adapter.join_barriers import BARRIER
from ...catalog import objects
from ...parser.full_names import qualify_builtin_calls
from ...parser.sequences import unmask_nextval_sql
from ...types import fold_sql, quote_string
from ..default_database import HOME
from ..schema.fixed_names import SCHEMA as VIEWS
from ..settings.setting_macros import READER, rows_sql
from ..shards import stub_tables
from ..shards.binding import PLACEMENTS_SQL, ROWS_PREFIX, row_view_name_sql
from . import trigger_list
from .key_descriptions import AFTER_ALL, field_sql

SCHEMA = "memory.duckraft_lists"
"""This schema contains the macros."""

SEARCH_PATH = f"memory.main,{SCHEMA}"
"""A session's gateway connection has this search path."""

EMULATED_SETTINGS_VARIABLE = "duckraft_kept"
"""This variable of a session's connections maps the names of emulated DuckDB settings to their values."""
SEARCHED = "searched schemas"
"""If the session has a search path, this entry of `EMULATED_SETTINGS_VARIABLE` lists its folded schema names, separated
by commas."""

_ROW_COUNTS = f"{SCHEMA}.duckraft_row_counts()"
"""This macro returns the row counts of distributed tables."""
_NOT_INTERNAL = (
    "NOT starts_with(database_name, 'duckraft_')"
    " AND NOT (database_name = 'memory' AND (schema_name = 'duckraft' OR starts_with(schema_name, 'duckraft_')))"
)
"""DuckDB skips a whole shard only for a conjunct that mentions nothing but `database_name`."""
_NOT_OF_STATES = f"NOT (database_name = 'memory' AND schema_name = '{objects.SCHEMA}')"
"""A table that is dropped during a query looks like a view to it, and a background job drops those of this schema."""
HOMES = f"{SCHEMA}.duckraft_homes()"
"""This macro has a row for each of the user's tables: the shard that describes it, and its view at the gateway."""
_IS_INTERNAL_OBJECT = (
    "(database_name = 'temp' AND regexp_matches({0}, '^(__)?duckraft_')"
    f" OR database_name = 'memory' AND starts_with({{0}}, '{ROWS_PREFIX}'))"
)
"""This condition matches internal objects: a statement's temporary tables and views, and the row views of tables.

The placeholder is the column that has the object's name.
"""

_GATEWAY_COLUMNS = (
    "'memory' AS database_name, h.database_oid AS database_oid, h.schema_name AS schema_name,"
    " h.schema_oid AS schema_oid, h.view_oid AS table_oid"
)


def _user_tables_query(
    homes: str, shards: str, function: str, replaced: str, completed: str = "FROM stored"
) -> str:
    """Return a query over a catalog function that takes the rows for each user table from one of its shards.

    `completed` is a query that reads these rows as `stored`, and adds what only duckraft's catalog has.
    """
    return f"""
        WITH homes AS (FROM {homes}), stored AS (
            SELECT l.* REPLACE ({_GATEWAY_COLUMNS}{replaced})
            FROM (FROM system.main.{function}() WHERE {shards}) AS l JOIN homes AS h
              ON l.database_name = h.home AND l.table_oid = h.home_oid
        )
        FROM ({completed})
        UNION ALL
        SELECT * FROM system.main.{function}()
        WHERE {_NOT_INTERNAL} AND NOT ({_IS_INTERNAL_OBJECT.format("table_name")})
          AND table_oid NOT IN (SELECT view_oid FROM homes)
    """


def _without_internal(function: str) -> str:
    """Return a query of a DuckDB catalog function that omits duckraft's internal databases and schemas."""
    return f"SELECT * FROM system.main.{function}() WHERE {_NOT_INTERNAL}"


def _settings(values: Mapping[str, str]) -> str:
    """Return the query behind `duckdb_settings()`, which adds emulated values and duckraft's own settings."""
    return f"""
        SELECT * REPLACE (coalesce(CAST(getvariable('{EMULATED_SETTINGS_VARIABLE}') AS MAP(VARCHAR, VARCHAR))[name],
                                   CASE name WHEN 'search_path' THEN '' ELSE value END) AS value,
                          CASE name WHEN 'search_path' THEN NULL ELSE typed_value END AS typed_value)
        FROM system.main.duckdb_settings()
        UNION ALL BY NAME {rows_sql(values)}
    """


_READS = f"SELECT * FROM {VIEWS}."
_OF_VIEW = rf"""'^((?:"[^"]*"|[^"''])*)SELECT [*] FROM {VIEWS}[.]"[^"]*"[(]''(.*)''[)];$'"""
"""This matches DuckDB's text of a view that reads an internal macro, but not a user's quotation of such a query."""
_VIEW_TEXT = f"""
    CASE WHEN contains(sql, '{_READS}') AND regexp_matches(sql, {_OF_VIEW}, 's') THEN
        regexp_extract(sql, {_OF_VIEW}, 1, 's') || json_deserialize_sql(
            json_serialize_sql(replace(regexp_extract(sql, {_OF_VIEW}, 2, 's'), '''''', ''''))) || ';'
    ELSE replace(sql, '{BARRIER}', '') END
"""
"""This expression restores the user's original query in the text of a view. See `schema/fixed_names.py`."""

_INDEX_OIDS = 1 << 28
"""This is both the start and the size of the OID range for catalog indexes: above DuckDB's, below pg_catalog's."""


def _key_field(field: str) -> str:
    """Return SQL that reads a field of the JSON that describes the keys of table `h`, or NULL if it has no keys."""
    return field_sql("h.kept_keys", field)


_WITH_KEYS = f""",
    concat(left({unmask_nextval_sql(f"coalesce({_key_field('text')}, l.sql)")}, -2),
        {_key_field("appended")}, right(l.sql, 2))
        AS sql,
    coalesce({_key_field("has_primary_key")}, l.has_primary_key) AS has_primary_key,
    l.index_count + coalesce({_key_field("index_count")}, 0) AS index_count
"""
_CONDITION = f"{_key_field('conditions')}[{fold_sql('l.index_name')}]"
_UNIQUE_INDEX = f""",
    l.is_unique OR {_CONDITION} IS NOT NULL AS is_unique,
    coalesce('CREATE UNIQUE' || l.sql[7:-2] || {_CONDITION} || ';', l.sql) AS sql
"""
_ALL_INDEXES = f"""
    FROM stored
    UNION ALL
    SELECT 'memory', database_oid, schema_name, schema_oid, i.name,
        {_INDEX_OIDS} + (view_oid * 256 + i.number) % {_INDEX_OIDS}, table_name, view_oid, i.comment,
        CAST('{{}}' AS MAP(VARCHAR, VARCHAR)), i.is_unique, false, CAST(i.parts AS VARCHAR), i.text
    FROM (SELECT *, unnest({_key_field("indexes")}) AS i FROM homes AS h)
    ORDER BY schema_name ASC, index_name ASC
"""
# DuckDB lists the NOT NULL constraints that a primary key implies after all others.
_IMPLIED_LAST = f""",
    coalesce(CASE l.constraint_type WHEN 'NOT NULL'
        THEN {AFTER_ALL} + list_position({_key_field("implied_not_null")}, l.constraint_column_names[1]) END,
        l.constraint_index) AS constraint_index
"""
_IN_TABLE = (
    "row_number() OVER (PARTITION BY schema_name, table_name ORDER BY constraint_index ASC, number ASC)"
)
_ALL_CONSTRAINTS = f"""
    SELECT * EXCLUDE (number) REPLACE ({_IN_TABLE} - 1 AS constraint_index) FROM (
        SELECT * REPLACE ({_IN_TABLE} AS constraint_index) FROM (SELECT *, 0 AS number FROM stored)
        UNION ALL
        SELECT 'memory', database_oid, schema_name, schema_oid, table_name, view_oid, k.place,
            k.kind, k.text, NULL, k.indexes, k.columns, k.name, k.parent, k.parent_columns, k.number
        FROM (SELECT *, unnest({_key_field("constraints")}) AS k FROM homes AS h)
    )
    ORDER BY schema_name ASC, table_name ASC, constraint_index ASC
"""


def table_lists(homes: str, shards: str = "true") -> dict[str, str]:
    """Return by name the queries that replace `duckdb_tables()` and its kin, to list user tables instead of shards.

    `homes` is `HOMES`, or a copy that several lists share. `shards` is a condition on `database_name` that all shards
    in `homes` satisfy.
    """
    listed = partial(_user_tables_query, homes, shards)
    return {
        "duckdb_tables": listed("duckdb_tables", f", h.estimated_size AS estimated_size{_WITH_KEYS}"),
        "duckdb_columns": listed(
            "duckdb_columns", f", {unmask_nextval_sql('l.column_default')} AS column_default"
        ),
        "duckdb_constraints": listed("duckdb_constraints", _IMPLIED_LAST, _ALL_CONSTRAINTS),
        "duckdb_indexes": listed("duckdb_indexes", _UNIQUE_INDEX, _ALL_INDEXES),
        "duckdb_views": f"""
            SELECT * REPLACE ({_VIEW_TEXT} AS sql) FROM system.main.duckdb_views()
            WHERE {_NOT_INTERNAL} AND NOT ({_IS_INTERNAL_OBJECT.format("view_name")})
              AND view_oid NOT IN (SELECT view_oid FROM {homes}) AND {_NOT_OF_STATES}
        """,
    }


FUNCTIONS = {
    "duckraft_homes": f"""
        SELECT t.database_name AS home, t.table_oid AS home_oid,
        v.schema_name, v.database_oid, v.schema_oid, v.view_oid, t.table_name, v.comment AS kept_keys,
        greatest(CAST(sum(t.estimated_size) OVER same_table AS BIGINT), (SELECT c.size FROM {_ROW_COUNTS} AS c
            WHERE c.folded_schema = {fold_sql("t.schema_name")} AND c.folded_name = {fold_sql("t.table_name")}))
            AS estimated_size
        FROM system.main.duckdb_tables() AS t
        JOIN system.main.duckdb_views() AS v
        ON {fold_sql("v.view_name")} = {fold_sql("t.table_name")}
            AND {fold_sql("v.schema_name")} = {fold_sql("t.schema_name")}
        LEFT JOIN ({PLACEMENTS_SQL}) AS p
        ON p.home = t.database_name
            AND {fold_sql("p.view_name")} = {fold_sql(row_view_name_sql("t.schema_name", "t.table_name"))}
        WHERE (p.home IS NOT NULL OR t.database_name = '{stub_tables.DATABASE}')
        AND v.database_name = 'memory' AND NOT v.internal
        WINDOW same_table AS (PARTITION BY v.view_oid)
        QUALIFY row_number() OVER (PARTITION BY v.view_oid ORDER BY t.table_oid ASC) = 1
    """,
    **table_lists(HOMES),
    "duckdb_databases": """
        SELECT * FROM system.main.duckdb_databases() WHERE NOT starts_with(database_name, 'duckraft_')
    """,
    "duckdb_schemas": _without_internal("duckdb_schemas"),
    "duckdb_sequences": _without_internal("duckdb_sequences"),
    "duckdb_types": _without_internal("duckdb_types"),
    "duckdb_triggers": f"""
        {_without_internal("duckdb_triggers")}
        UNION ALL BY NAME
        SELECT t.*, s.database_name, s.database_oid, s.oid AS schema_oid, s.tags, false AS temporary
        FROM {trigger_list.VIEW} AS t
        JOIN system.main.duckdb_schemas() AS s
          ON s.database_name = '{HOME}' AND {fold_sql("s.schema_name")} = {fold_sql("t.schema_name")}
    """,
    "duckdb_functions": f"""
        SELECT * REPLACE (replace(macro_definition, '{BARRIER}', '') AS macro_definition)
        FROM system.main.duckdb_functions()
        WHERE (database_name IS NULL OR schema_name IS NULL OR ({_NOT_INTERNAL}))
    """,
    "duckdb_variables": "SELECT * FROM system.main.duckdb_variables() WHERE NOT starts_with(name, 'duckraft_')",
    "duckdb_prepared_statements": """
        SELECT s.name, s.statement, CAST(NULL AS VARCHAR[]) AS parameter_types, s.result_types
        FROM (SELECT unnest(CAST(getvariable('duckraft_prepared') AS
              STRUCT(name VARCHAR, statement VARCHAR, result_types VARCHAR[])[])) AS s)
    """,
    "duckdb_settings": _settings({}),
    "pragma_database_size": """
        SELECT 'memory' AS database_name, format_bytes(sum(total_blocks * block_size)::BIGINT) AS database_size,
               max(block_size) AS block_size, sum(total_blocks)::BIGINT AS total_blocks,
               sum(used_blocks)::BIGINT AS used_blocks, sum(free_blocks)::BIGINT AS free_blocks,
               '0 bytes' AS wal_size, any_value(memory_usage) AS memory_usage, any_value(memory_limit) AS memory_limit
        FROM system.main.pragma_database_size()
        WHERE database_name = 'memory' OR starts_with(database_name, 'duckraft_')
        UNION ALL
        FROM system.main.pragma_database_size()
        WHERE database_name <> 'memory' AND NOT starts_with(database_name, 'duckraft_')
    """,
}


def create_macros(connection: duck.Connection) -> None:
    """Create the macros that shadow `duckdb_tables()` and DuckDB's other catalog functions, and their schemas."""
    # Send one script, so that a background thread waits for the GIL once instead of once per statement.
    duck.execute(connection, _macros_sql())


@cache
def _macros_sql() -> str:
    """Return the script that creates the macros. It is the same for every instance, and takes 3 ms to build."""
    macros = [_table_macro(name, query) for name, query in FUNCTIONS.items()]
    schemas = [f"CREATE SCHEMA IF NOT EXISTS {schema}" for schema in (SCHEMA, f"{HOME}.{VIEWS}")]
    return ";".join(
        [*schemas, trigger_list.view_sql(()), *macros, _current_setting_macro({}), row_counts_sql({})]
    )


def publish_settings(connection: duck.Connection, values: Mapping[str, str]) -> None:
    """Recreate the settings macros with these values of duckraft's global settings, and defaults for the rest."""
    duck.execute(connection, _table_macro("duckdb_settings", _settings(values)))
    duck.execute(connection, _current_setting_macro(values))


def row_counts_sql(counts: Mapping[tuple[str, str], int]) -> str:
    """Return the statement that makes `duckdb_tables()` show at least these row counts."""
    rows = "".join(f", ({', '.join(map(quote_string, key))}, {count})" for key, count in counts.items())
    query = f"FROM (VALUES ('', '', 0){rows}) AS counts(folded_schema, folded_name, size)"
    return f"CREATE OR REPLACE MACRO {_ROW_COUNTS} AS TABLE {query}"


def _table_macro(name: str, query: str) -> str:
    """Return the CREATE MACRO that shadows a DuckDB catalog function with a query, which is bound only when read.

    Binding all macros at creation would add 20 ms to each open. DuckDB defers binding if the query text depends on an
    argument, so the macro has a dummy argument, which cannot select any other text.
    """
    text = quote_string(qualify_builtin_calls(query))
    if name == "duckdb_settings":
        return _settings_macro(text)
    refusal = f"system.main.error('{name}() takes no arguments')"
    return (
        f"CREATE OR REPLACE MACRO {SCHEMA}.{name}(no_argument := NULL) AS TABLE"
        f" FROM system.main.query(CASE WHEN no_argument IS NULL THEN {text} ELSE {refusal} END)"
    )


def _settings_macro(text: str) -> str:
    """Return the CREATE MACRO for `duckdb_settings()`, whose arguments make DuckDB list its hidden settings."""
    options = ("debug", "deprecated", "include_all")
    given = " || ', ' || ".join(
        f"'{name} := ' || CAST(CAST({name} AS BOOLEAN) AS VARCHAR)" for name in options
    )
    return (
        f"CREATE OR REPLACE MACRO {SCHEMA}.duckdb_settings({', '.join(f'{name} := false' for name in options)})"
        f" AS TABLE FROM system.main.query(CASE WHEN {' OR '.join(options)}"
        f" THEN 'FROM system.main.duckdb_settings(' || {given} || ')' ELSE {text} END)"
    )


def _current_setting_macro(values: Mapping[str, str]) -> str:
    """Return the CREATE MACRO that stands in for `current_setting()` of duckraft's own settings."""
    reader = f"(SELECT s.value FROM ({rows_sql(values)}) AS s WHERE s.name = lower(setting))"
    return f"CREATE OR REPLACE MACRO {SCHEMA}.{READER}(setting) AS {qualify_builtin_calls(reader)}"
