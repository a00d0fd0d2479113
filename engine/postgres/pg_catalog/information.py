"""The emulated catalog includes `information_schema` and the convenience views in `pg_catalog`.

They are derived from the relations that `contents.py` fills.
"""

from __future__ import annotations

from .contents import DATABASE as _DB
from .contents import Contents
from .layout import INFORMATION
from .layout import SCHEMA as S

_JOIN_NS = f"JOIN {S}.pg_namespace AS n ON n.oid ="
_OWNER = f"(SELECT any_value(r.rolname) FROM {S}.pg_authid AS r WHERE r.oid = {{}})"
_IS_USER_SCHEMA = "n.nspname NOT IN ('pg_catalog', 'information_schema')"
_DATA_TYPE = """CASE WHEN t.typcategory = 'A' THEN 'ARRAY' WHEN t.typtype <> 'b' THEN 'USER-DEFINED' ELSE s.shown END"""
_NUMBERS = "t.typname = 'numeric' AND a.atttypmod <> -1"
_LENGTH = """CASE WHEN a.atttypmod <> -1 THEN CASE WHEN t.typname IN ('varchar', 'bpchar') THEN a.atttypmod - 4
    WHEN t.typname IN ('bit', 'varbit') THEN a.atttypmod END END"""
_RULE = (
    "CASE {0} WHEN 'r' THEN 'RESTRICT' WHEN 'c' THEN 'CASCADE' WHEN 'n' THEN 'SET NULL'"
    " WHEN 'd' THEN 'SET DEFAULT' ELSE 'NO ACTION' END"
)
_KEYS = "c.contype IN ('p', 'u', 'f')"
_CONSTRAINT = f"{_DB} AS constraint_catalog, n.nspname AS constraint_schema, c.conname AS constraint_name"
_TABLE_COLUMNS = f"{_DB} AS table_catalog, n.nspname AS table_schema, r.relname AS table_name"
_CONSTRAINTS = f"""
    FROM {S}.pg_constraint AS c {_JOIN_NS} c.connamespace JOIN {S}.pg_class AS r ON r.oid = c.conrelid
"""

DEFINITIONS: Contents = {
    "pg_tables": f"""
        SELECT n.nspname AS schemaname, c.relname AS tablename, {_OWNER.format("c.relowner")} AS tableowner,
            c.relhasindex AS hasindexes, c.relrowsecurity AS rowsecurity
        FROM {S}.pg_class AS c {_JOIN_NS} c.relnamespace WHERE c.relkind = 'r'
    """,
    "pg_views": f"""
        SELECT n.nspname AS schemaname, c.relname AS viewname, {_OWNER.format("c.relowner")} AS viewowner,
            d.duckraft_definition AS definition
        FROM {S}.pg_class AS c {_JOIN_NS} c.relnamespace
        LEFT JOIN {S}.look_definitions AS d ON d.duckraft_oid = c.oid AND d.duckraft_part = 0
        WHERE c.relkind = 'v'
    """,
    "pg_matviews": f"""
        SELECT n.nspname AS schemaname, c.relname AS matviewname, {_OWNER.format("c.relowner")} AS matviewowner,
            c.relhasindex AS hasindexes, c.relispopulated AS ispopulated, d.duckraft_definition AS definition
        FROM {S}.pg_class AS c {_JOIN_NS} c.relnamespace
        LEFT JOIN {S}.look_definitions AS d ON d.duckraft_oid = c.oid AND d.duckraft_part = 0
        WHERE c.relkind = 'm'
    """,
    "pg_indexes": f"""
        SELECT n.nspname AS schemaname, t.relname AS tablename, c.relname AS indexname,
            d.duckraft_definition AS indexdef
        FROM {S}.pg_index AS i JOIN {S}.pg_class AS c ON c.oid = i.indexrelid
        JOIN {S}.pg_class AS t ON t.oid = i.indrelid {_JOIN_NS} c.relnamespace
        LEFT JOIN {S}.look_definitions AS d ON d.duckraft_oid = c.oid AND d.duckraft_part = 0
    """,
    "pg_sequences": f"""
        SELECT n.nspname AS schemaname, q.sequence_name AS sequencename, {_OWNER.format("c.relowner")}
            AS sequenceowner, 'bigint' AS data_type, q.start_value, q.min_value, q.max_value, q.increment_by, q.cycle,
            1 AS cache_size, q.last_value
        FROM {S}.source_sequences AS q JOIN {S}.pg_class AS c ON c.oid = q.sequence_oid {_JOIN_NS} c.relnamespace
    """,
    "pg_stat_user_tables": f"""
        SELECT c.oid AS relid, n.nspname AS schemaname, c.relname, c.reltuples AS n_live_tup
        FROM {S}.pg_class AS c {_JOIN_NS} c.relnamespace WHERE c.relkind = 'r' AND {_IS_USER_SCHEMA}
    """,
    "pg_stat_all_tables": f"FROM {S}.pg_stat_user_tables",
    "pg_statio_user_tables": f"SELECT relid, schemaname, relname FROM {S}.pg_stat_user_tables",
    "pg_statio_all_tables": f"FROM {S}.pg_statio_user_tables",
    "pg_stat_user_indexes": f"""
        SELECT i.indrelid AS relid, i.indexrelid, n.nspname AS schemaname, t.relname, c.relname AS indexrelname
        FROM {S}.pg_index AS i JOIN {S}.pg_class AS c ON c.oid = i.indexrelid
        JOIN {S}.pg_class AS t ON t.oid = i.indrelid {_JOIN_NS} c.relnamespace
    """,
    "pg_stat_all_indexes": f"FROM {S}.pg_stat_user_indexes",
    "pg_statio_user_indexes": f"SELECT * EXCLUDE (idx_scan, idx_tup_read, idx_tup_fetch) FROM {S}.pg_stat_user_indexes",
    "pg_statio_all_indexes": f"FROM {S}.pg_statio_user_indexes",
    "pg_statio_user_sequences": f"""
        SELECT c.oid AS relid, n.nspname AS schemaname, c.relname FROM {S}.pg_class AS c {_JOIN_NS} c.relnamespace
        WHERE c.relkind = 'S'
    """,
    "pg_statio_all_sequences": f"FROM {S}.pg_statio_user_sequences",
    "information_schema.information_schema_catalog_name": f"SELECT {_DB} AS catalog_name",
    "information_schema.schemata": f"""
        SELECT {_DB} AS catalog_name, n.nspname AS schema_name, {_OWNER.format("n.nspowner")} AS schema_owner
        FROM {S}.pg_namespace AS n
    """,
    "information_schema.tables": f"""
        SELECT {_DB} AS table_catalog, n.nspname AS table_schema, c.relname AS table_name,
            CASE c.relkind WHEN 'r' THEN 'BASE TABLE' ELSE 'VIEW' END AS table_type,
            CASE c.relkind WHEN 'r' THEN 'YES' ELSE 'NO' END AS is_insertable_into, 'NO' AS is_typed
        FROM {S}.pg_class AS c {_JOIN_NS} c.relnamespace WHERE c.relkind IN ('r', 'v')
    """,
    "information_schema.columns": f"""
        SELECT {_DB} AS table_catalog, n.nspname AS table_schema, c.relname AS table_name, a.attname AS column_name,
            a.attnum AS ordinal_position, CASE WHEN a.attgenerated = '' THEN d.adbin END AS column_default,
            CASE WHEN a.attnotnull THEN 'NO' ELSE 'YES' END AS is_nullable, {_DATA_TYPE} AS data_type,
            {_LENGTH} AS character_maximum_length,
            CASE WHEN {_NUMBERS} THEN (a.atttypmod - 4) >> 16 ELSE
                CASE t.typname WHEN 'int2' THEN 16 WHEN 'int4' THEN 32 WHEN 'int8' THEN 64 WHEN 'float4' THEN 24
                WHEN 'float8' THEN 53 END END AS numeric_precision,
            CASE WHEN t.typname = 'numeric' THEN 10 WHEN t.typcategory = 'N' THEN 2 END AS numeric_precision_radix,
            CASE WHEN {_NUMBERS} THEN (a.atttypmod - 4) & 65535
                WHEN t.typname IN ('int2', 'int4', 'int8') THEN 0 END AS numeric_scale,
            CASE WHEN t.typname = 'date' THEN 0 WHEN t.typcategory IN ('D', 'T') THEN
                CASE WHEN a.atttypmod <> -1 THEN a.atttypmod ELSE 6 END END AS datetime_precision,
            CASE WHEN t.typname IN ('text', 'varchar', 'bpchar') THEN coalesce(4 * {_LENGTH}, 1073741824)
                END AS character_octet_length,
            {_DB} AS udt_catalog, u.nspname AS udt_schema, t.typname AS udt_name, a.attnum::VARCHAR AS dtd_identifier,
            'NO' AS is_self_referencing, CASE a.attidentity WHEN '' THEN 'NO' ELSE 'YES' END AS is_identity,
            CASE a.attidentity WHEN 'a' THEN 'ALWAYS' WHEN 'd' THEN 'BY DEFAULT' END AS identity_generation,
            'NO' AS identity_cycle,
            CASE WHEN a.attgenerated = '' THEN 'NEVER' ELSE 'ALWAYS' END AS is_generated,
            CASE WHEN a.attgenerated <> '' THEN d.adbin END AS generation_expression,
            CASE WHEN c.relkind = 'r' AND a.attgenerated = '' THEN 'YES' ELSE 'NO' END AS is_updatable
        FROM {S}.pg_attribute AS a JOIN {S}.pg_class AS c ON c.oid = a.attrelid {_JOIN_NS} c.relnamespace
        JOIN {S}.pg_type AS t ON t.oid = a.atttypid JOIN {S}.pg_namespace AS u ON u.oid = t.typnamespace
        LEFT JOIN {S}.system_type_names AS s ON s.oid = t.oid
        LEFT JOIN {S}.pg_attrdef AS d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
        WHERE c.relkind IN ('r', 'v') AND a.attnum > 0
    """,
    "information_schema.views": f"""
        SELECT {_DB} AS table_catalog, schemaname AS table_schema, viewname AS table_name,
            definition AS view_definition, 'NONE' AS check_option, 'NO' AS is_updatable, 'NO' AS is_insertable_into,
            'NO' AS is_trigger_updatable, 'NO' AS is_trigger_deletable, 'NO' AS is_trigger_insertable_into
        FROM {S}.pg_views
    """,
    "information_schema.table_constraints": f"""
        SELECT {_CONSTRAINT}, {_TABLE_COLUMNS}, CASE c.contype WHEN 'p' THEN 'PRIMARY KEY' WHEN 'u' THEN 'UNIQUE'
            WHEN 'c' THEN 'CHECK' ELSE 'FOREIGN KEY' END AS constraint_type,
            CASE WHEN c.condeferrable THEN 'YES' ELSE 'NO' END AS is_deferrable,
            CASE WHEN c.condeferred THEN 'YES' ELSE 'NO' END AS initially_deferred, 'YES' AS enforced,
            CASE WHEN c.oid IN (SELECT oid FROM {S}.source_constraints WHERE nulls_equal) THEN 'NO'
                WHEN c.contype = 'u' THEN 'YES' END AS nulls_distinct
        {_CONSTRAINTS}
    """,
    "information_schema.key_column_usage": f"""
        SELECT {_CONSTRAINT}, {_TABLE_COLUMNS}, a.attname AS column_name, k.ordinal AS ordinal_position,
            CASE WHEN c.contype = 'f' THEN k.ordinal END AS position_in_unique_constraint
        {_CONSTRAINTS} JOIN (SELECT oid, unnest(conkey) AS number, unnest(range(1, len(conkey) + 1)) AS ordinal
              FROM {S}.pg_constraint) AS k ON k.oid = c.oid
        JOIN {S}.pg_attribute AS a ON a.attrelid = c.conrelid AND a.attnum = k.number
        WHERE {_KEYS}
    """,
    "information_schema.constraint_column_usage": f"""
        SELECT {_TABLE_COLUMNS}, a.attname AS column_name, {_CONSTRAINT}
        FROM (SELECT oid, contype, conname, connamespace, unnest(CASE contype WHEN 'f' THEN confkey ELSE conkey END)
                  AS number, CASE contype WHEN 'f' THEN confrelid ELSE conrelid END AS relation
              FROM {S}.pg_constraint) AS c {_JOIN_NS} c.connamespace
        JOIN {S}.pg_class AS r ON r.oid = c.relation
        JOIN {S}.pg_attribute AS a ON a.attrelid = c.relation AND a.attnum = c.number
    """,
    "information_schema.referential_constraints": f"""
        SELECT {_CONSTRAINT}, {_DB} AS unique_constraint_catalog, n.nspname AS unique_constraint_schema,
            k.conname AS unique_constraint_name, 'NONE' AS match_option, {_RULE.format("c.confupdtype")} AS update_rule,
            {_RULE.format("c.confdeltype")} AS delete_rule
        {_CONSTRAINTS} LEFT JOIN {S}.pg_constraint AS k ON k.conrelid = c.confrelid AND k.contype IN ('p', 'u')
            AND list_sort(k.conkey) = list_sort(c.confkey)
        WHERE c.contype = 'f'
    """,
    "information_schema.check_constraints": f"""
        SELECT {_CONSTRAINT}, c.conbin AS check_clause {_CONSTRAINTS} WHERE c.contype = 'c'
    """,
    "information_schema.sequences": f"""
        SELECT {_DB} AS sequence_catalog, schemaname AS sequence_schema, sequencename AS sequence_name, data_type,
            64 AS numeric_precision, 2 AS numeric_precision_radix, 0 AS numeric_scale,
            start_value::VARCHAR AS start_value, min_value::VARCHAR AS minimum_value,
            max_value::VARCHAR AS maximum_value, increment_by::VARCHAR AS increment,
            CASE WHEN cycle THEN 'YES' ELSE 'NO' END AS cycle_option
        FROM {S}.pg_sequences
    """,
    "information_schema.table_privileges": f"""
        SELECT 'duckraft' AS grantor, p.duckraft_role AS grantee, {_DB} AS table_catalog, n.nspname AS table_schema,
            c.relname AS table_name, p.duckraft_privilege AS privilege_type, 'NO' AS is_grantable,
            CASE p.duckraft_privilege WHEN 'SELECT' THEN 'YES' ELSE 'NO' END AS with_hierarchy
        FROM {S}.look_privileges AS p JOIN {S}.pg_class AS c ON c.oid = p.duckraft_relation {_JOIN_NS} c.relnamespace
    """,
    "information_schema.role_table_grants": f"FROM {INFORMATION}.table_privileges",
    "information_schema.enabled_roles": f"SELECT rolname AS role_name FROM {S}.pg_roles",
    "information_schema.character_sets": f"""
        SELECT 'UTF8' AS character_set_name, 'UCS' AS character_repertoire, 'UTF8' AS form_of_use,
            {_DB} AS default_collate_catalog, 'pg_catalog' AS default_collate_schema, 'C' AS default_collate_name
    """,
}
"""These relations are filled in this order."""

FUNCTIONS: Contents = {
    "information_schema.routines": f"""
        SELECT {_DB} AS specific_catalog, n.nspname AS specific_schema, p.proname || '_' || p.oid AS specific_name,
            {_DB} AS routine_catalog, n.nspname AS routine_schema, p.proname AS routine_name,
            'FUNCTION' AS routine_type, f.duckraft_result AS data_type, 'SQL' AS routine_body,
            p.prosrc AS routine_definition, 'SQL' AS external_language,
            CASE p.provolatile WHEN 'i' THEN 'YES' ELSE 'NO' END AS is_deterministic
        FROM {S}.pg_proc AS p {_JOIN_NS} p.pronamespace JOIN {S}.look_functions AS f ON f.duckraft_oid = p.oid
    """,
    "information_schema.parameters": f"""
        SELECT {_DB} AS specific_catalog, n.nspname AS specific_schema, p.proname || '_' || p.oid AS specific_name,
            p.number AS ordinal_position, 'IN' AS parameter_mode, 'NO' AS is_result, 'NO' AS as_locator,
            p.name AS parameter_name
        FROM (SELECT oid, proname, pronamespace, unnest(proargnames) AS name,
                  unnest(range(1, len(proargnames) + 1)) AS number FROM {S}.pg_proc) AS p {_JOIN_NS} p.pronamespace
    """,
}
"""These relations are filled together with `pg_proc`."""
