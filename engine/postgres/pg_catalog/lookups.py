"""Lookup tables hold the data that the macros for PostgreSQL's functions read.

Their columns are named `duckraft_…` to avoid clashes: DuckDB substitutes a macro's arguments into its body, where a
name binds to the nearest matching column.
"""

from __future__ import annotations

from ...types import fold_sql
from .contents import FIRST_USER_OID, SYSTEM_NAMESPACE, Contents
from .layout import SCHEMA as S
from .roles import ANY_ROLE

_QUOTED = (
    "CASE WHEN regexp_full_match({0}, '[a-z_][a-z0-9_$]*')"
    f" AND {{0}} NOT IN (SELECT duckraft_word FROM {S}.look_keywords)"
    " THEN {0} ELSE '\"' || replace({0}, '\"', '\"\"') || '\"' END"
)


def quoted(expression: str) -> str:
    """Return SQL that quotes a name if necessary."""
    return _QUOTED.format(expression)


def _listed(names: str) -> str:
    """Return SQL that joins a list of names with commas, quoting each where necessary."""
    numbered = f"SELECT unnest({names}) AS name, unnest(range(len({names}))) AS place"
    return f"(SELECT string_agg({quoted('u.name')}, ', ' ORDER BY u.place) FROM ({numbered}) AS u)"


_NULLS = "CASE WHEN nulls_equal THEN ' NULLS NOT DISTINCT' ELSE '' END"
_PART = f"CASE WHEN k.key = 0 THEN k.name ELSE {quoted('k.name')} END"
"""This SQL formats an index key, which is a column or an expression."""

_ALL_PRIVILEGES = "['SELECT', 'INSERT', 'UPDATE', 'DELETE', 'TRUNCATE', 'REFERENCES', 'TRIGGER']"

LOOKUPS: Contents = {
    "look_namespaces": f"""
        SELECT n.oid AS duckraft_oid, n.nspname AS duckraft_name, s.is_home IS TRUE AS duckraft_is_home,
            n.oid = {SYSTEM_NAMESPACE} OR duckraft_is_home AS duckraft_in_path
        FROM {S}.pg_namespace AS n LEFT JOIN {S}.source_schemas AS s USING (oid)
    """,
    "look_relations": f"""
        SELECT c.oid AS duckraft_oid, c.relname AS duckraft_plain, n.nspname AS duckraft_space,
            s.duckraft_in_path AS duckraft_visible,
            CASE WHEN s.duckraft_in_path THEN '' ELSE {quoted("n.nspname")} || '.' END || {quoted("c.relname")}
                AS duckraft_shown,
            {fold_sql("n.nspname || '.' || c.relname")} AS duckraft_qualified,
            {fold_sql("CASE WHEN s.duckraft_is_home THEN 'main' ELSE n.nspname END || '.' || c.relname")}
                AS duckraft_other,
            coalesce(b.bytes, 0) AS duckraft_bytes, c.relkind AS duckraft_kind
        FROM {S}.pg_class AS c JOIN {S}.pg_namespace AS n ON n.oid = c.relnamespace
        JOIN {S}.look_namespaces AS s ON s.duckraft_oid = n.oid LEFT JOIN {S}.source_bytes AS b ON b.table_oid = c.oid
    """,
    "look_serials": f"""
        SELECT c.table_oid AS duckraft_relation, c.column_name AS duckraft_column,
            {quoted("s.duckraft_space")} || '.' || {quoted("s.duckraft_plain")} AS duckraft_sequence
        FROM {S}.source_columns AS c JOIN {S}.look_relations AS s ON s.duckraft_kind = 'S'
            AND (c.sequence_name IS NOT NULL
                OR starts_with(s.duckraft_plain, c.table_name || '_' || c.column_name || '_seq'))
            AND replace(regexp_extract({fold_sql("c.column_default")}, '^nextval[(]''(.*)''[)]$', 1), '"', '')
                IN ({fold_sql("s.duckraft_plain")}, s.duckraft_qualified, s.duckraft_other)
    """,
    "look_types": f"""
        SELECT t.oid AS duckraft_oid, coalesce(s.shown, CASE WHEN n.duckraft_in_path THEN ''
                ELSE {quoted("n.duckraft_name")} || '.' END || CASE WHEN e.oid IS NULL THEN {quoted("t.typname")}
                ELSE {quoted("e.typname")} || '[]' END) AS duckraft_shown,
            t.typname AS duckraft_plain, n.duckraft_in_path AS duckraft_visible
        FROM {S}.pg_type AS t LEFT JOIN {S}.system_type_names AS s ON s.oid = t.oid
        LEFT JOIN {S}.pg_type AS e ON e.oid = t.typelem
        LEFT JOIN {S}.look_namespaces AS n ON n.duckraft_oid = t.typnamespace
    """,
    "look_type_spellings": f"""
        SELECT duckraft_oid AS duckraft_type, {fold_sql("duckraft_plain")} AS duckraft_spelling FROM {S}.look_types
        UNION SELECT duckraft_oid, replace({fold_sql("duckraft_shown")}, '"', '') FROM {S}.look_types
        UNION SELECT t.oid, a.spelling FROM {S}.pg_type AS t JOIN (VALUES ('int4', 'int'), ('float8', 'float'),
            ('numeric', 'decimal'), ('timestamp', 'timestamp'), ('time', 'time'), ('_int2', 'int2[]'),
            ('_int4', 'int[]'), ('_int4', 'int4[]'), ('_int8', 'int8[]'), ('_varchar', 'varchar[]'),
            ('_float8', 'float8[]'), ('_bool', 'bool[]'), ('_numeric', 'decimal[]'), ('_timestamp', 'timestamp[]'),
            ('_timestamptz', 'timestamptz[]')) AS a(name, spelling)
            ON a.name = t.typname AND t.typnamespace = 11
    """,
    "look_definitions": f"""
        SELECT oid::UINTEGER AS duckraft_oid, 0 AS duckraft_part, CASE constraint_type
            WHEN 'PRIMARY KEY' THEN 'PRIMARY KEY (' || {_listed("constraint_column_names")} || ')'
            WHEN 'UNIQUE' THEN 'UNIQUE' || {_NULLS} || ' (' || {_listed("constraint_column_names")} || ')'
            WHEN 'CHECK' THEN 'CHECK (' || expression || ')'
            ELSE 'FOREIGN KEY (' || {_listed("constraint_column_names")} || ') REFERENCES '
                || {quoted("referenced_table")} || '(' || {_listed("referenced_column_names")} || ')'
                || CASE on_update WHEN 'NO ACTION' THEN '' ELSE ' ON UPDATE ' || on_update END
                || CASE on_delete WHEN 'NO ACTION' THEN '' ELSE ' ON DELETE ' || on_delete END
            END || CASE WHEN "deferrable" THEN ' DEFERRABLE' ELSE '' END
                || CASE WHEN "deferred" THEN ' INITIALLY DEFERRED' ELSE '' END AS duckraft_definition
        FROM {S}.source_constraints
        UNION ALL
        SELECT i.index_oid, 0, 'CREATE ' || CASE WHEN i.is_unique THEN 'UNIQUE ' ELSE '' END || 'INDEX '
            || {quoted("i.index_name")} || ' ON ' || {quoted("n.nspname")} || '.' || {quoted("i.table_name")}
            || ' USING btree (' || p.parts || ')' || {_NULLS} || coalesce(' WHERE ' || i.predicate, '')
        FROM {S}.source_index_keys AS i JOIN {S}.pg_namespace AS n ON n.oid = i.schema_oid JOIN (
            SELECT k.index_oid, string_agg({_PART} || rtrim(' ' || coalesce(k.ordering, '')), ', ' ORDER BY k.number)
                AS parts
            FROM {S}.source_index_columns AS k GROUP BY ALL) AS p USING (index_oid)
        UNION ALL
        SELECT k.index_oid, k.number, {_PART} FROM {S}.source_index_columns AS k
        UNION ALL
        SELECT view_oid, 0, ' ' || regexp_replace(sql, '^CREATE .*? AS ', '', 's') FROM {S}.source_views
        UNION ALL
        SELECT table_oid, 0, ' ' || query || ';' FROM {S}.source_tables
        JOIN {S}.source_materialized ON view_schema = {fold_sql("schema_name")} AND view_name = {fold_sql("table_name")}
    """,
    "look_indexes": f"SELECT indexrelid AS duckraft_oid, indoption AS duckraft_options FROM {S}.pg_index",
    "look_comments": f"""
        SELECT objoid AS duckraft_oid, classoid AS duckraft_class, objsubid AS duckraft_part,
            description AS duckraft_comment
        FROM {S}.pg_description
    """,
    "look_privileges": f"""
        SELECT g.role AS duckraft_role, c.oid AS duckraft_relation, unnest(g.privileges) AS duckraft_privilege
        FROM {S}.source_grants AS g JOIN {S}.pg_class AS c ON {fold_sql("c.relname")} = g.name
        JOIN {S}.source_schemas AS n ON n.oid = c.relnamespace AND {fold_sql("n.schema_name")} = g.schema_name
        UNION
        SELECT r.rolname, c.oid, unnest({_ALL_PRIVILEGES})
        FROM {S}.pg_class AS c JOIN {S}.pg_authid AS r ON r.oid = c.relowner OR r.rolsuper
        WHERE c.relkind IN ('r', 'm', 'v', 'S') AND c.oid >= {FIRST_USER_OID}
    """,
    "look_rights": f"""
        SELECT g.role AS duckraft_role, g.oid AS duckraft_role_oid, c.oid AS duckraft_relation,
            unnest(g.privileges) AS duckraft_privilege
        FROM {S}.source_rights AS g JOIN {S}.pg_class AS c ON {fold_sql("c.relname")} = g.name
        JOIN {S}.source_schemas AS n ON n.oid = c.relnamespace AND {fold_sql("n.schema_name")} = g.schema_name
        UNION
        SELECT r.role, r.oid, c.oid, unnest({_ALL_PRIVILEGES}) FROM {S}.pg_class AS c, (
            SELECT rolname AS role, oid FROM {S}.pg_authid WHERE rolsuper
            UNION ALL SELECT role, 0 FROM {S}.source_anybody) AS r
        UNION
        SELECT '{ANY_ROLE}', 0, c.oid, 'SELECT' FROM {S}.pg_class AS c WHERE c.oid < {FIRST_USER_OID}
    """,
}
"""These tables are filled in this order."""
