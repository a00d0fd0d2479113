"""The contents of `pg_catalog` are defined as queries over duckraft's catalog.

`sources` copies DuckDB's lists of user objects, with each object once. The `DEFINITIONS` build on these and on each
other, in order. An entry with a PostgreSQL name fills that relation, and its query supplies only the meaningful
columns.
"""

from __future__ import annotations

from collections.abc import Iterable

from ...gateway.introspection.user_catalog import SCHEMA as LISTS
from ...gateway.introspection.user_catalog import table_lists
from ...types import fold_sql, quote_string
from .layout import SCHEMA as S

DATABASE = f"{S}.database_name()"
"""This SQL expression gives the name of the database."""

PUBLIC_SCHEMA = "public"
"""Clients see the schema `main` under this name, unless a real schema has it."""

Contents = dict[str, str | tuple[str, ...]]
"""This maps each relation or helper table to the query or queries that fill it."""

OWNER = 10
"""This is the OID of the role that owns objects by default."""

FIRST_USER_OID = 16_384
"""The OIDs of user objects start here."""

SYSTEM_NAMESPACE, INFORMATION_NAMESPACE = 11, 13_000
_TABLE_METHOD, INDEX_METHOD = 2, 403
_TYPE_FUNCTIONS = 15_000
"""The OIDs of type input and output functions start after this value."""
_ROW_TYPES, ENUM_ARRAYS, _CONSTRAINTS, _KEY_INDEXES = (
    1_000_000_000,
    1_200_000_000,
    1_500_000_000,
    1_800_000_000,
)
"""These are the first OIDs of row types, enum arrays, constraints and constraint indexes.

DuckDB's own OIDs are unique within an instance, so they are used unchanged. All OIDs are below 2^31, since many clients
cast them to `integer`.
"""

_OID_RANGE = 200_000_000
"""OIDs that are composed of several numbers wrap around at this many per kind."""

_IS_USER_OBJECT = "database_name = 'memory' AND NOT internal"


def sources(shards: Iterable[str]) -> Contents:
    """Return the queries that copy DuckDB's lists of tables, columns, indexes and so on into `source_*` tables.

    They read only `shards`, which are those in `source_homes`.
    """
    lists = table_lists(
        f"{S}.source_homes", f"database_name IN ({', '.join(map(quote_string, ['', *shards]))})"
    )
    return {
        "source_tables": f"SELECT * EXCLUDE (sql) FROM ({lists['duckdb_tables']}) WHERE {_IS_USER_OBJECT}",
        "source_columns": f"""
            SELECT c.*, coalesce(d.declared, c.data_type) AS told, q.sequence_schema, q.sequence_name,
                coalesce(q.identity, '') AS identity
            FROM (FROM ({lists["duckdb_columns"]}) WHERE {_IS_USER_OBJECT}) AS c LEFT JOIN {S}.source_declared AS d
                ON d.schema_name = {fold_sql("c.schema_name")} AND d.table_name = {fold_sql("c.table_name")}
                AND d.column_name = {fold_sql("c.column_name")}
            LEFT JOIN {S}.source_numbered AS q ON q.schema_name = {fold_sql("c.schema_name")}
                AND q.table_name = {fold_sql("c.table_name")} AND q.column_name = {fold_sql("c.column_name")}
        """,
        "source_views": f"FROM ({lists['duckdb_views']}) WHERE {_IS_USER_OBJECT}",
        "source_indexes": f"FROM ({lists['duckdb_indexes']}) WHERE database_name = 'memory'",
        "source_sequences": f"FROM {LISTS}.duckdb_sequences() WHERE database_name = 'memory'",
        "source_schemas": f"""
            SELECT *, schema_name = 'main' AS is_home,
                CASE WHEN is_home
                    AND NOT bool_or({fold_sql("schema_name")} = '{PUBLIC_SCHEMA}') OVER () THEN '{PUBLIC_SCHEMA}'
                    ELSE schema_name END AS shown
            FROM {LISTS}.duckdb_schemas() WHERE database_name = 'memory'
        """,
        "source_enums": f"FROM {LISTS}.duckdb_types() WHERE {_IS_USER_OBJECT} AND logical_type = 'ENUM'",
        "source_constraints": f"""
            SELECT c.* EXCLUDE (number, of_type) REPLACE (coalesce(n.constraint_name, CASE c.constraint_type
                    WHEN 'PRIMARY KEY' THEN c.table_name || '_pkey' ELSE c.constraint_name END) AS constraint_name),
                {_CONSTRAINTS} + (c.table_oid * 1024 + c.number) % {_OID_RANGE} AS oid,
                list_transform(c.constraint_column_indexes, lambda i: i + 1) AS keys,
                starts_with(c.constraint_text, 'UNIQUE NULLS NOT') AS nulls_equal,
                coalesce(d.deferrable, false) AS deferrable, coalesce(d.deferred, false) AS deferred,
                coalesce(d.on_delete, 'NO ACTION') AS on_delete, coalesce(d.on_update, 'NO ACTION') AS on_update
            FROM (SELECT *, row_number() OVER (PARTITION BY table_oid ORDER BY constraint_index) AS number,
                      row_number() OVER (PARTITION BY table_oid, constraint_type ORDER BY constraint_index) AS of_type
                  FROM ({lists["duckdb_constraints"]})
                  WHERE database_name = 'memory' AND constraint_type <> 'NOT NULL') AS c
            LEFT JOIN {S}.source_named AS n ON n.schema_name = {fold_sql("c.schema_name")}
                AND n.table_name = {fold_sql("c.table_name")}
                AND n.number = CASE n.among WHEN 'all' THEN c.number WHEN c.constraint_type THEN c.of_type END
            LEFT JOIN {S}.source_foreign_keys AS d ON d.schema_name = {fold_sql("c.schema_name")}
                AND d.table_name = {fold_sql("c.table_name")} AND d.constraint_name = c.constraint_name
        """,
    }


_ACTION = """CASE WHEN c.constraint_type <> 'FOREIGN KEY' THEN ' ' WHEN {0} = 'RESTRICT' THEN 'r'
    WHEN {0} = 'CASCADE' THEN 'c' WHEN {0} = 'SET NULL' THEN 'n' WHEN {0} = 'SET DEFAULT' THEN 'd'
    ELSE 'a' END"""
_KEYS = f"FROM {S}.source_constraints WHERE constraint_type IN ('PRIMARY KEY', 'UNIQUE')"
_INDEX_OF_KEY = f"oid + {_KEY_INDEXES - _CONSTRAINTS}"


def _pg_class_query(query: str) -> str:
    """Extend a query for `pg_class` with the columns that all its rows have, such as the owner and grants."""
    return f"""
        SELECT c.*, coalesce(o.owner, {OWNER}) AS relowner, g.acl AS relacl, 'p' AS relpersistence,
            coalesce(m.is_populated, true) AS relispopulated, 1259 AS tableoid,
            r.is_enabled IS TRUE AS relrowsecurity, r.is_forced IS TRUE AS relforcerowsecurity,
            r.options AS reloptions
        FROM ({query}) AS c LEFT JOIN {S}.source_schemas AS n ON n.oid = c.relnamespace
        LEFT JOIN {S}.source_materialized AS m
            ON view_schema = {fold_sql("n.schema_name")} AND view_name = {fold_sql("c.relname")}
        LEFT JOIN {S}.source_row_security AS r
            ON r.schema_name = {fold_sql("n.schema_name")} AND r.name = {fold_sql("c.relname")}
        LEFT JOIN {S}.source_owners AS o
            ON o.schema_name = {fold_sql("n.schema_name")} AND o.name = {fold_sql("c.relname")}
        LEFT JOIN (SELECT schema_name, name, list(letters ORDER BY role) AS acl FROM {S}.source_grants GROUP BY ALL)
            AS g ON g.schema_name = {fold_sql("n.schema_name")} AND g.name = {fold_sql("c.relname")}
    """


_CLASSES = (
    _pg_class_query(f"""
        SELECT table_oid AS oid, table_name AS relname, schema_oid AS relnamespace, table_oid + {_ROW_TYPES}
            AS reltype, {_TABLE_METHOD} AS relam, table_oid AS relfilenode, ceil(estimated_size / 100) AS relpages,
            estimated_size AS reltuples, has_primary_key OR index_count > 0 AS relhasindex,
            CASE WHEN query IS NULL THEN 'r' ELSE 'm' END AS relkind,
            column_count AS relnatts, check_constraint_count AS relchecks, 'd' AS relreplident,
            (schema_oid, {fold_sql("table_name")}) IN (
                SELECT (schema_oid, {fold_sql("name")}) FROM (
                    SELECT schema_oid, unnest([table_name, referenced_table]) AS name FROM {S}.source_constraints
                    WHERE constraint_type = 'FOREIGN KEY')) AS relhastriggers
        FROM {S}.source_tables
        LEFT JOIN {S}.source_materialized
            ON view_schema = {fold_sql("schema_name")} AND view_name = {fold_sql("table_name")}
    """),
    _pg_class_query(f"""
        SELECT view_oid AS oid, view_name AS relname, schema_oid AS relnamespace, view_oid + {_ROW_TYPES} AS reltype,
            CASE WHEN ({fold_sql("schema_name")}, {fold_sql("view_name")}) IN (
                SELECT (view_schema, view_name) FROM {S}.source_materialized) THEN 'm' ELSE 'v' END AS relkind,
            column_count AS relnatts, true AS relhasrules, -1 AS reltuples, 'n' AS relreplident
        FROM {S}.source_views
    """),
    _pg_class_query(f"""
        SELECT sequence_oid AS oid, sequence_name AS relname, schema_oid AS relnamespace, 'S' AS relkind,
            3 AS relnatts, 1 AS reltuples, 'n' AS relreplident
        FROM {S}.source_sequences
    """),
    _pg_class_query(f"""
        SELECT index_oid AS oid, index_name AS relname, schema_oid AS relnamespace, {INDEX_METHOD} AS relam,
            'i' AS relkind, len(keys) AS relnatts, 'n' AS relreplident
        FROM {S}.source_index_keys
    """),
    _pg_class_query(f"""
        SELECT oid, name AS relname, namespace AS relnamespace, kind AS relkind, columns AS relnatts,
            oid + {_ROW_TYPES} AS reltype, 'n' AS relreplident
        FROM {S}.system_relations
    """),
)

_TYPE = f"{OWNER} AS typowner, true AS typisdefined, -1 AS typtypmod, 1247 AS tableoid"

DEFINITIONS: Contents = {
    "pg_namespace": f"""
        SELECT oid, shown AS nspname, {OWNER} AS nspowner, 2615 AS tableoid FROM {S}.source_schemas
        UNION ALL BY NAME
        SELECT * FROM (VALUES ({SYSTEM_NAMESPACE}, 'pg_catalog', {OWNER}, 2615),
                              ({INFORMATION_NAMESPACE}, 'information_schema', {OWNER}, 2615))
            AS n(oid, nspname, nspowner, tableoid)
    """,
    "source_index_keys": f"""
        SELECT i.index_oid, i.index_name, i.table_oid, i.table_name, i.schema_name, i.schema_oid, i.is_unique,
            i.is_primary, NULL::UINTEGER AS constraint_oid, i.parts AS columns, i.comment,
            list_transform(i.parts, lambda part: coalesce((
                list_filter(t.columns, lambda c: {fold_sql("c.name")} = {fold_sql("part")}))[1].number, 0)) AS keys,
            coalesce((SELECT any_value(p.predicate) FROM {S}.source_partial AS p
                WHERE p.schema_name = {fold_sql("i.schema_name")}
                    AND p.index_name = {fold_sql("i.index_name")}), i.condition)
                AS predicate, i.orders,
            EXISTS (FROM {S}.source_partial AS p WHERE p.schema_name = {fold_sql("i.schema_name")}
                AND p.index_name = {fold_sql("i.index_name")} AND p.nulls_equal) AS nulls_equal
        FROM {S}.source_index_parts AS i JOIN (
            SELECT table_oid, list(struct_pack(name := column_name, number := column_index)) AS columns
            FROM {S}.source_columns GROUP BY ALL) AS t USING (table_oid)
        UNION ALL
        SELECT {_INDEX_OF_KEY}, constraint_name, table_oid, table_name, schema_name, schema_oid, true,
            constraint_type = 'PRIMARY KEY', oid, constraint_column_names, NULL, keys, NULL, [], nulls_equal {_KEYS}
    """,
    "source_index_columns": f"""
        SELECT index_oid, table_oid, unnest(keys) AS key, unnest(columns) AS name,
            unnest(range(1, len(keys) + 1)) AS number, unnest(orders) AS ordering
        FROM {S}.source_index_keys
    """,
    "pg_class": _CLASSES,
    "pg_attribute": (
        f"""
        SELECT c.table_oid AS attrelid, c.column_name AS attname, t.oid AS atttypid, t.length AS attlen,
            c.column_index AS attnum, t.dimensions AS attndims, t.modifier AS atttypmod, t.by_value AS attbyval,
            t.alignment AS attalign, t.storage AS attstorage, NOT c.is_nullable AS attnotnull,
            (c.column_default IS NOT NULL AND c.identity = '') OR c.is_generated AS atthasdef,
            c.identity AS attidentity,
            CASE WHEN c.is_generated THEN 's' ELSE '' END AS attgenerated, true AS attislocal,
            t.collation AS attcollation, -1 AS attstattarget, g.acl AS attacl
        FROM {S}.source_columns AS c JOIN {S}.source_types AS t ON t.told = c.told
        LEFT JOIN (
            SELECT r.oid, g.column_name, list(letters ORDER BY role) AS acl FROM {S}.source_column_grants AS g
            JOIN {S}.source_schemas AS n ON {fold_sql("n.schema_name")} = g.schema_name
            JOIN {S}.pg_class AS r ON r.relnamespace = n.oid AND {fold_sql("r.relname")} = g.name GROUP BY ALL
        ) AS g ON g.oid = c.table_oid AND g.column_name = {fold_sql("c.column_name")}
        """,
        f"""
        SELECT k.index_oid AS attrelid, k.name AS attname, coalesce(t.oid, 25) AS atttypid,
            coalesce(t.length, -1) AS attlen, k.number AS attnum, coalesce(t.modifier, -1) AS atttypmod,
            coalesce(t.by_value, false) AS attbyval, coalesce(t.alignment, 'i') AS attalign,
            coalesce(t.storage, 'x') AS attstorage, true AS attislocal, -1 AS attstattarget
        FROM {S}.source_index_columns AS k
        LEFT JOIN {S}.source_columns AS c ON c.table_oid = k.table_oid AND c.column_index = k.key
        LEFT JOIN {S}.source_types AS t ON t.told = c.told
        """,
        f"FROM {S}.system_attributes",
    ),
    "pg_attrdef": f"""
        SELECT row_number() OVER (ORDER BY table_oid, column_index) AS oid, table_oid AS adrelid,
            column_index AS adnum, coalesce(d.shown, column_default, generation_expression) AS adbin, 2604 AS tableoid
        FROM {S}.source_columns LEFT JOIN {S}.source_defaults AS d USING (table_oid, column_index)
        WHERE (column_default IS NOT NULL AND identity = '') OR is_generated
    """,
    "pg_type": (
        f"SELECT *, {_TYPE} FROM {S}.system_types",
        f"""
        SELECT reltype AS oid, relname AS typname, relnamespace AS typnamespace, -1 AS typlen, 'c' AS typtype,
            'C' AS typcategory, ',' AS typdelim, oid AS typrelid, 'record_in' AS typinput, 'd' AS typalign,
            'x' AS typstorage, {_TYPE}
        FROM {S}.pg_class WHERE reltype <> 0
        """,
        f"""
        SELECT type_oid AS oid, type_name AS typname, schema_oid AS typnamespace, 4 AS typlen, true AS typbyval,
            'e' AS typtype, 'E' AS typcategory, ',' AS typdelim, {ENUM_ARRAYS} + type_oid AS typarray,
            'enum_in' AS typinput, 'enum_out' AS typoutput, 'enum_recv' AS typreceive, 'enum_send' AS typsend,
            'i' AS typalign, 'p' AS typstorage, {_TYPE}
        FROM {S}.source_enums
        """,
        f"""
        SELECT {ENUM_ARRAYS} + type_oid AS oid, '_' || type_name AS typname, schema_oid AS typnamespace, -1 AS typlen,
            'b' AS typtype, 'A' AS typcategory, ',' AS typdelim, type_oid AS typelem, 'array_in' AS typinput,
            'array_out' AS typoutput, 'array_recv' AS typreceive, 'array_send' AS typsend, 'i' AS typalign,
            'x' AS typstorage, {_TYPE}
        FROM {S}.source_enums
        """,
    ),
    "pg_enum": f"""
        SELECT (type_oid * 1000 + number) % {_OID_RANGE} AS oid, type_oid AS enumtypid, number AS enumsortorder,
            label AS enumlabel, 3501 AS tableoid
        FROM (SELECT type_oid, unnest(labels) AS label, unnest(range(1, len(labels) + 1)) AS number
              FROM {S}.source_enums)
    """,
    "pg_index": f"""
        SELECT index_oid AS indexrelid, table_oid AS indrelid, len(keys) AS indnatts, len(keys) AS indnkeyatts,
            nulls_equal AS indnullsnotdistinct,
            is_unique AS indisunique, is_primary AS indisprimary, true AS indimmediate, true AS indisvalid,
            true AS indisready, true AS indislive, keys AS indkey, list_transform(keys, lambda k: 0) AS indcollation,
            list_transform(keys, lambda k: 10000) AS indclass, list_transform(keys, lambda k, i: CASE orders[i]
                WHEN 'DESC' THEN 3 WHEN 'NULLS FIRST' THEN 2 WHEN 'DESC NULLS LAST' THEN 1 ELSE 0 END) AS indoption,
            CASE WHEN list_contains(keys, 0)
                THEN array_to_string(list_transform(
                    list_filter(list_zip(columns, keys), lambda p: p[2] = 0), lambda p: p[1]), ', ') END AS indexprs,
            predicate AS indpred
        FROM {S}.source_index_keys
    """,
    "pg_constraint": f"""
        SELECT c.oid, c.constraint_name AS conname, c.schema_oid AS connamespace,
            CASE c.constraint_type WHEN 'PRIMARY KEY' THEN 'p' WHEN 'UNIQUE' THEN 'u' WHEN 'CHECK' THEN 'c'
                ELSE 'f' END AS contype,
            c.deferrable AS condeferrable, c.deferred AS condeferred, true AS convalidated, c.table_oid AS conrelid,
            CASE c.constraint_type WHEN 'CHECK' THEN 0 WHEN 'FOREIGN KEY' THEN coalesce((
                SELECT min(k.{_INDEX_OF_KEY}) FROM {S}.source_constraints AS k
                WHERE k.table_oid = r.table_oid AND k.constraint_type IN ('PRIMARY KEY', 'UNIQUE')
                    AND list_sort(k.constraint_column_names) = list_sort(c.referenced_column_names)), 0)
                ELSE c.{_INDEX_OF_KEY} END AS conindid,
            coalesce(r.table_oid, 0) AS confrelid, true AS conislocal, true AS connoinherit, c.keys AS conkey,
            {_ACTION.format("c.on_update")} AS confupdtype,
            {_ACTION.format("c.on_delete")} AS confdeltype,
            CASE WHEN c.constraint_type = 'FOREIGN KEY' THEN 's' ELSE ' ' END AS confmatchtype,
            (SELECT list(o.column_index ORDER BY list_position(c.referenced_column_names, o.column_name))
             FROM {S}.source_columns AS o
             WHERE o.table_oid = r.table_oid AND list_contains(c.referenced_column_names, o.column_name)) AS confkey,
            c.expression AS conbin, 2606 AS tableoid
        FROM {S}.source_constraints AS c LEFT JOIN {S}.source_tables AS r
            ON c.constraint_type = 'FOREIGN KEY' AND r.table_name = c.referenced_table
            AND r.schema_name = c.schema_name
    """,
    "pg_depend": f"""
        SELECT 1259 AS classid, index_oid AS objid, 2606 AS refclassid, constraint_oid AS refobjid, 0 AS refobjsubid,
            'i' AS deptype
        FROM {S}.source_index_keys WHERE constraint_oid IS NOT NULL
        UNION ALL BY NAME
        SELECT 2606 AS classid, c.oid AS objid, 1259 AS refclassid, r.relid AS refobjid,
            unnest(r.keys) AS refobjsubid, r.deptype
        FROM {S}.pg_constraint AS c, (
            SELECT oid, conrelid AS relid, conkey AS keys, 'a' AS deptype FROM {S}.pg_constraint
            UNION ALL SELECT oid, confrelid, confkey, 'n' FROM {S}.pg_constraint WHERE contype = 'f') AS r
        WHERE r.oid = c.oid
        UNION ALL BY NAME
        SELECT 1259 AS classid, q.sequence_oid AS objid, 1259 AS refclassid, c.table_oid AS refobjid,
            c.column_index AS refobjsubid, CASE c.identity WHEN '' THEN 'a' ELSE 'i' END AS deptype
        FROM {S}.source_columns AS c JOIN {S}.source_sequences AS q
            ON {fold_sql("q.schema_name")} = c.sequence_schema AND {fold_sql("q.sequence_name")} = c.sequence_name
    """,
    "pg_sequence": f"""
        SELECT sequence_oid AS seqrelid, 20 AS seqtypid, start_value AS seqstart, increment_by AS seqincrement,
            max_value AS seqmax, min_value AS seqmin, 1 AS seqcache, cycle AS seqcycle FROM {S}.source_sequences
    """,
    "pg_rewrite": f"""
        SELECT view_oid AS oid, '_RETURN' AS rulename, view_oid AS ev_class, '1' AS ev_type, 'O' AS ev_enabled,
            true AS is_instead, 2618 AS tableoid FROM {S}.source_views
    """,
    "pg_description": f"""
        SELECT table_oid AS objoid, 1259 AS classoid, 0 AS objsubid, comment AS description
        FROM {S}.source_tables WHERE comment IS NOT NULL
        UNION ALL SELECT view_oid, 1259, 0, comment FROM {S}.source_views WHERE comment IS NOT NULL
        UNION ALL SELECT index_oid, 1259, 0, comment FROM {S}.source_indexes WHERE comment IS NOT NULL
        UNION ALL SELECT sequence_oid, 1259, 0, comment FROM {S}.source_sequences WHERE comment IS NOT NULL
        UNION ALL SELECT oid, 2615, 0, comment FROM {S}.source_schemas WHERE comment IS NOT NULL
        UNION ALL SELECT type_oid, 1247, 0, comment FROM {S}.source_enums WHERE comment IS NOT NULL
        UNION ALL SELECT table_oid, 1259, column_index, comment FROM {S}.source_columns WHERE comment IS NOT NULL
    """,
}

TYPES_USED = f"""
    SELECT DISTINCT told FROM {S}.source_columns
"""
ENUMS = f"SELECT type_oid, labels FROM {S}.source_enums ORDER BY type_oid DESC"
DEFAULTS = f"""
    SELECT c.table_oid, c.column_index, c.column_default, coalesce(n.shown, e.type_name, a.type_name || '[]', 'text')
    FROM {S}.source_columns AS c JOIN {S}.source_types AS t ON t.told = c.told
    LEFT JOIN {S}.system_type_names AS n ON n.oid = t.oid LEFT JOIN {S}.source_enums AS e ON e.type_oid = t.oid
    LEFT JOIN {S}.source_enums AS a ON {ENUM_ARRAYS} + a.type_oid = t.oid
    WHERE c.column_default IS NOT NULL AND NOT c.is_generated
"""
"""This query lists the column defaults, each with the name of its type."""
INDEXES = f"""
    SELECT index_oid, index_name, table_oid, table_name, schema_name, schema_oid, is_unique, is_primary, comment,
        expressions, sql
    FROM {S}.source_indexes
"""

FUNCTIONS: Contents = {
    "source_functions": f"""
        SELECT *, (function_oid * 1024 + row_number() OVER (PARTITION BY function_oid ORDER BY parameter_types))
            % {_OID_RANGE} AS oid
        FROM {LISTS}.duckdb_functions() WHERE function_type IN ('scalar', 'aggregate', 'macro', 'table', 'table_macro',
            'window')
    """,
    "pg_proc": (
        f"""
        SELECT f.oid, f.function_name AS proname,
            CASE WHEN f.internal OR f.database_name IS DISTINCT FROM 'memory' THEN {SYSTEM_NAMESPACE}
                ELSE n.oid END AS pronamespace, {OWNER} AS proowner,
            CASE WHEN f.internal THEN 12 ELSE 14 END AS prolang, 1 AS procost,
            CASE WHEN f.function_type LIKE 'table%' THEN 1000 ELSE 0 END AS prorows,
            CASE f.function_type WHEN 'aggregate' THEN 'a' WHEN 'window' THEN 'w' ELSE 'f' END AS prokind,
            f.function_type LIKE 'table%' AS proretset,
            CASE f.stability WHEN 'CONSISTENT' THEN 'i' WHEN 'VOLATILE' THEN 'v' ELSE 's' END AS provolatile,
            's' AS proparallel, len(f.parameters) AS pronargs,
            coalesce(r.oid, CASE WHEN f.function_type LIKE 'table%' THEN 2249 ELSE 2283 END) AS prorettype,
            list_transform(f.parameters, lambda p: 2283) AS proargtypes, f.parameters AS proargnames,
            coalesce(f.macro_definition, f.function_name) AS prosrc, 1255 AS tableoid
        FROM {S}.source_functions AS f LEFT JOIN {S}.source_schemas AS n ON n.schema_name = f.schema_name
            AND f.database_name = 'memory'
        LEFT JOIN {S}.source_types AS r ON r.told = f.return_type
        """,
        f"""
        SELECT {_TYPE_FUNCTIONS} + row_number() OVER (ORDER BY proname) AS oid, proname, proname AS prosrc,
            {SYSTEM_NAMESPACE} AS pronamespace, {OWNER} AS proowner, 12 AS prolang, 1 AS procost, 'f' AS prokind,
            'i' AS provolatile, 's' AS proparallel, 1 AS pronargs, 2281 AS prorettype, [2281] AS proargtypes,
            1255 AS tableoid
        FROM (SELECT DISTINCT unnest([typinput, typoutput, typreceive, typsend]) AS proname FROM {S}.pg_type)
        WHERE proname <> '-'
        """,
    ),
    "pg_aggregate": f"""
        SELECT oid AS aggfnoid, 'n' AS aggkind FROM {S}.pg_proc WHERE prokind = 'a'
    """,
    "look_functions": f"""
        SELECT f.oid AS duckraft_oid, f.function_name AS duckraft_plain, true AS duckraft_visible,
            array_to_string(list_transform(range(1, len(f.parameters) + 1), lambda i:
                f.parameters[i] || coalesce(' ' || f.parameter_types[i], '')), ', ') AS duckraft_arguments,
            coalesce(lower(f.return_type), CASE WHEN f.function_type LIKE 'table%' THEN 'SETOF record'
                ELSE 'anyelement' END) AS duckraft_result,
            CASE WHEN f.macro_definition IS NOT NULL THEN 'CREATE OR REPLACE FUNCTION ' || n.shown || '.'
                || f.function_name || '(' || array_to_string(f.parameters, ', ') || ') AS '
                || CASE f.function_type WHEN 'table_macro' THEN 'TABLE ' ELSE '' END || f.macro_definition
                END AS duckraft_definition
        FROM {S}.source_functions AS f LEFT JOIN {S}.source_schemas AS n ON n.schema_name = f.schema_name
    """,
}
"""These tables are filled only when a statement reads functions, of which DuckDB has thousands."""
