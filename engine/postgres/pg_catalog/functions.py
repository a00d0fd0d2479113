"""PostgreSQL's system functions are implemented as macros over the emulated catalog.

Each macro returns what PostgreSQL would for this database, including NULL. Functions that DuckDB already has with the
same name and behavior are omitted. `dialect/additions` redirects calls to the macros.
"""

from __future__ import annotations

from ...gateway.introspection.user_catalog import EMULATED_SETTINGS_VARIABLE, SEARCHED
from ...parser.full_names import qualify_builtin_calls
from ...types import fold_sql
from .contents import DATABASE
from .index_properties import PROPERTY_MACROS
from .layout import INFORMATION
from .layout import SCHEMA as S
from .lookups import quoted

Macro = tuple[tuple[str, str], ...]
"""A macro is a tuple of overloads, each of the form (parameters, expression)."""

_NULL_TEXT = "CAST(NULL AS VARCHAR)"
_NO_OIDS = "unnest(CAST([] AS UINTEGER[]))"


def _lookup_sql(column: str, table: str, condition: str) -> str:
    """Return a scalar subquery that reads one column of the catalog lookup table row that meets `condition`."""
    return f"(SELECT any_value(duckraft_{column}) FROM {S}.look_{table} WHERE {condition})"


def _definition(part: str = "0") -> str:
    """Return a subquery for the definition of the object `the_oid`, or of its index column number `part`."""
    return _lookup_sql("definition", "definitions", f"duckraft_oid = the_oid AND duckraft_part = {part}")


def _comment(condition: str) -> str:
    """Return a subquery for the comment on the object `the_oid` that meets `condition`."""
    return _lookup_sql("comment", "comments", f"duckraft_oid = the_oid AND {condition}")


def _function_property(column: str) -> str:
    """Return a subquery for one property of the function `the_oid`, such as its arguments or result type."""
    return _lookup_sql(column, "functions", "duckraft_oid = the_oid")


_PLAIN = (
    f"replace(regexp_replace({fold_sql('CAST(the_name AS VARCHAR)')}, '\\s*[.]\\s*', '.', 'g'), '\"', '')"
)
_NAME_WITHOUT_DATABASE = (
    f"regexp_replace({_PLAIN}, '^' || regexp_escape({fold_sql(DATABASE)}) || '[.]([^.]+[.])', '\\1')"
)
_SEARCHED = (
    f"string_split(CAST(getvariable('{EMULATED_SETTINGS_VARIABLE}') AS MAP(VARCHAR, VARCHAR))"
    f"['{SEARCHED}'], ',')"
)
_IN_PATH = f"list_position({_SEARCHED}, string_split(duckraft_other, '.')[1])"
_IS_VISIBLE = (
    f"CASE WHEN {_SEARCHED} IS NULL OR duckraft_space = 'pg_catalog' THEN duckraft_visible"
    f" ELSE {_IN_PATH} IS NOT NULL END"
)
"""This SQL tests whether a relation's schema is on the session's search path."""
_IS_RELATION = (
    f"(CAST(duckraft_oid AS VARCHAR) = CAST(the_name AS VARCHAR) OR {_NAME_WITHOUT_DATABASE} ="
    f" duckraft_qualified OR {_NAME_WITHOUT_DATABASE} = duckraft_other"
    f" OR ({_IS_VISIBLE} AND {_PLAIN} = {fold_sql('duckraft_plain')}))"
)
_RELATION = (
    f"(SELECT arg_min(duckraft_oid, (coalesce({_IN_PATH}, 0), duckraft_oid)) FROM {S}.look_relations"
    f" WHERE {_IS_RELATION})"
)
_BYTES = f"coalesce((SELECT min(duckraft_bytes) FROM {S}.look_relations WHERE {_IS_RELATION}), 0)"
_TYPE = (
    f"(SELECT min(duckraft_type) FROM {S}.look_type_spellings WHERE CAST(duckraft_type AS VARCHAR) ="
    f" CAST(the_name AS VARCHAR)"
    f" OR duckraft_spelling = regexp_replace({_PLAIN}, 'pg_catalog[.]| *[(][0-9, ]*[)]', '', 'g'))"
)
_NAMESPACE = (
    f"(SELECT min(duckraft_oid) FROM {S}.look_namespaces WHERE CAST(duckraft_oid AS VARCHAR) ="
    f" CAST(the_name AS VARCHAR) OR {fold_sql('duckraft_name')} = {_PLAIN})"
)
_ROLE = (
    f"(SELECT min(duckraft_oid) FROM {S}.look_roles WHERE CAST(duckraft_oid AS VARCHAR) = CAST(the_name AS VARCHAR)"
    f" OR lower(duckraft_name) = lower({_PLAIN}))"
)
_MODIFIER = """
    CASE WHEN starts_with(duckraft_shown, 'numeric')
            THEN '(' || ((the_modifier - 4) >> 16) || ',' || ((the_modifier - 4) & 65535) || ')'
        WHEN starts_with(duckraft_shown, 'character') THEN '(' || (the_modifier - 4) || ')'
        WHEN regexp_matches(duckraft_shown, '^(time|bit)') THEN '(' || the_modifier || ')'
        ELSE '' END
"""
_SHOWN_TYPE = f"""
    CASE WHEN the_oid IS NULL THEN NULL WHEN the_oid = 0 THEN '-' ELSE coalesce((SELECT any_value(CASE
        WHEN the_oid = 1042 AND coalesce(the_modifier, 0) = -1 THEN 'bpchar'
        WHEN the_modifier >= 0
            THEN regexp_replace(duckraft_shown, '^([a-z]+(?: varying)?)', '\\1' || {_MODIFIER})
        ELSE duckraft_shown END)
    FROM {S}.look_types WHERE duckraft_oid = the_oid), '???') END
"""


_HAS_PRIVILEGE = (
    f"CASE WHEN the_name IS NOT NULL THEN EXISTS (SELECT 1 FROM {S}.look_rights WHERE duckraft_relation = {_RELATION}"
    " AND (duckraft_role IN (lower(CAST(the_user AS VARCHAR)), '*')"
    " OR CAST(duckraft_role_oid AS VARCHAR) = CAST(the_user AS VARCHAR))"
    " AND list_contains(regexp_split_to_array(upper(the_privilege), '\\s*,\\s*'), duckraft_privilege)) END"
)


def _has_column_privilege(condition: str) -> str:
    """Return SQL that tests whether a user has a privilege on a table, or on a column that meets `condition`."""
    return (
        f"{_HAS_PRIVILEGE} OR EXISTS (SELECT 1 FROM {S}.look_column_rights WHERE duckraft_relation = {_RELATION}"
        f" AND {condition} AND list_contains(duckraft_roles, lower(CAST(the_user AS VARCHAR)))"
        " AND list_has_any(regexp_split_to_array(upper(the_privilege), '\\s*,\\s*'), duckraft_privileges))"
    )


_PRIVILEGES = (
    "map {'r': 'SELECT', 'a': 'INSERT', 'w': 'UPDATE', 'd': 'DELETE', 'D': 'TRUNCATE', 'x': 'REFERENCES',"
    " 't': 'TRIGGER', 'X': 'EXECUTE', 'U': 'USAGE', 'C': 'CREATE', 'c': 'CONNECT', 'T': 'TEMPORARY'}"
)


def _aclexplode_query(columns: str) -> str:
    """Return a query that expands an ACL such as `['ann=r*w/bob']` to one row per role and privilege."""
    grantee, privileges, by = (
        f"regexp_extract(duckraft_item, '^(.*)=([^=/]*)/(.*)$', {part})" for part in (1, 2, 3)
    )
    return f"""
        SELECT {columns} FROM (
            SELECT {grantee} AS duckraft_whom, {by} AS duckraft_by,
                unnest(regexp_extract_all({privileges}, '[A-Za-z][*]?')) AS duckraft_right
            FROM (SELECT unnest(a) AS duckraft_item)) AS i
        LEFT JOIN {S}.look_roles AS r ON r.duckraft_name = i.duckraft_whom
        LEFT JOIN {S}.look_roles AS g ON g.duckraft_name = i.duckraft_by
    """


_EXPLODED = {
    "grantor": "coalesce(g.duckraft_oid, 0)",
    "grantee": "coalesce(r.duckraft_oid, 0)",
    "privilege_type": f"{_PRIVILEGES}[i.duckraft_right[1]]",
    "is_grantable": "len(i.duckraft_right) > 1",
}
"""These are the columns of `aclexplode`."""


def _or_error(found: str, kind: str) -> str:
    """Return SQL for a `regclass`-style lookup: the OID `found`, or a "does not exist" error if there is none.

    A numeric name is taken as the OID itself, and NULL gives NULL.
    """
    # DuckDB copies an argument for each mention, which multiplies when a client nests these macros.
    lookup = (
        "CASE WHEN regexp_full_match(CAST(the_name AS VARCHAR), '[0-9]+') THEN TRY_CAST(the_name AS UINTEGER)"
        f" ELSE {found} END"
    ).replace("the_name", "duckraft_given")
    # Inside the subquery, the error would also be raised in a branch of CASE that is not taken.
    failure = f"error('{kind} \"' || CAST(the_name AS VARCHAR) || '\" does not exist')"
    return (
        f"coalesce((SELECT {lookup} FROM (SELECT the_name AS duckraft_given)), CAST({failure} AS UINTEGER))"
    )


def _formatted(count: int) -> tuple[str, str]:
    """Return the parameter list and SQL body of a macro that emulates PostgreSQL's `format()` for `count` values."""
    text = "regexp_split_to_array(the_text, '%[sIL]')[1]"
    for number in range(1, count + 1):
        value = f"coalesce(CAST(value_{number} AS VARCHAR), '')"
        text += (
            f" || CASE regexp_extract_all(the_text, '%([sIL])', 1)[{number}] WHEN 'I' THEN {quoted(value)}"
            f" WHEN 'L' THEN chr(39) || replace({value}, chr(39), chr(39) || chr(39)) || chr(39)"
            f" WHEN 's' THEN {value} ELSE '' END"
            f" || coalesce(regexp_split_to_array(the_text, '%[sIL]')[{number + 1}], '')"
        )
    return ", ".join(["the_text", *(f"value_{number}" for number in range(1, count + 1))]), text


_SETTING = (
    "CASE WHEN contains(the_name, '.') THEN error('the name of a custom setting must be a constant here')"
    f" ELSE {_lookup_sql('value', 'settings', 'duckraft_setting = lower(the_name)')} END"
)

_BITS = "CAST(CAST(a AS BIT) AS VARCHAR)"

MACROS: dict[str, Macro] = {
    "version": (("", f"'PostgreSQL 15.0 (' || (SELECT duckraft_version FROM {S}.look_versions) || ')'"),),
    "format_type": (("the_oid, the_modifier", _SHOWN_TYPE),),
    "pg_get_userbyid": (
        (
            "the_oid",
            f"coalesce({_lookup_sql('name', 'roles', 'duckraft_oid = the_oid')}, 'unknown (OID=' || the_oid || ')')",
        ),
    ),
    "pg_get_expr": (("a, b", "a"), ("a, b, c", "a")),
    "pg_get_indexdef": (
        ("the_oid", _definition()),
        ("the_oid, the_part, pretty", _definition("the_part")),
    ),
    **PROPERTY_MACROS,
    "pg_get_constraintdef": (("the_oid", _definition()), ("the_oid, pretty", _definition())),
    "pg_get_viewdef": (
        (
            "the_name",
            _lookup_sql("definition", "definitions", f"duckraft_oid = {_RELATION} AND duckraft_part = 0"),
        ),
        (
            "the_name, pretty",
            _lookup_sql("definition", "definitions", f"duckraft_oid = {_RELATION} AND duckraft_part = 0"),
        ),
    ),
    "pg_get_ruledef": (("the_oid", _definition()), ("the_oid, pretty", _definition())),
    "pg_get_functiondef": (("the_oid", _function_property("definition")),),
    "pg_get_function_arguments": (("the_oid", _function_property("arguments")),),
    "pg_get_function_identity_arguments": (("the_oid", _function_property("arguments")),),
    "pg_get_function_result": (("the_oid", _function_property("result")),),
    "pg_get_function_sqlbody": (("the_oid", _NULL_TEXT),),
    "obj_description": (
        ("the_oid", _comment("duckraft_part = 0")),
        (
            "the_oid, the_class",
            _comment(
                "duckraft_part = 0 AND duckraft_class = CASE CAST(the_class AS VARCHAR) WHEN 'pg_class' THEN 1259"
                " WHEN 'pg_type' THEN 1247 WHEN 'pg_proc' THEN 1255 WHEN 'pg_namespace' THEN 2615"
                " WHEN 'pg_constraint' THEN 2606 ELSE 0 END"
            ),
        ),
    ),
    "col_description": (
        ("the_oid, the_column", _comment("duckraft_part = the_column AND duckraft_part > 0")),
    ),
    "pg_get_serial_sequence": (
        (
            "the_name, the_column",
            _lookup_sql(
                "sequence", "serials", f"duckraft_relation = {_RELATION} AND duckraft_column = the_column"
            ),
        ),
    ),
    "to_regclass": (("the_name", _RELATION),),
    "to_regtype": (("the_name", _TYPE),),
    "to_regnamespace": (("the_name", _NAMESPACE),),
    "to_regrole": (("the_name", _ROLE),),
    "regclass_oid": (("the_name", _or_error(_RELATION, "relation")),),
    "regtype_oid": (("the_name", _or_error(_TYPE, "type")),),
    "regnamespace_oid": (("the_name", _or_error(_NAMESPACE, "schema")),),
    "regrole_oid": (("the_name", _or_error(_ROLE, "role")),),
    "regclass_name": (
        (
            "the_name",
            f"CASE WHEN CAST(the_name AS VARCHAR) = '0' THEN '-' ELSE coalesce((SELECT min(duckraft_shown)"
            f" FROM {S}.look_relations WHERE {_IS_RELATION}), CAST(the_name AS VARCHAR)) END",
        ),
    ),
    "regtype_name": (
        (
            "the_name",
            f"CASE WHEN CAST(the_name AS VARCHAR) = '0' THEN '-' ELSE coalesce((SELECT any_value(duckraft_shown)"
            f" FROM {S}.look_types WHERE duckraft_oid = {_TYPE}), CAST(the_name AS VARCHAR)) END",
        ),
    ),
    "regnamespace_name": (
        (
            "the_name",
            f"coalesce((SELECT any_value(duckraft_name) FROM {S}.look_namespaces WHERE duckraft_oid = {_NAMESPACE}),"
            " CAST(the_name AS VARCHAR))",
        ),
    ),
    "regrole_name": (
        (
            "the_name",
            f"coalesce((SELECT any_value(duckraft_name) FROM {S}.look_roles WHERE duckraft_oid = {_ROLE}),"
            " CAST(the_name AS VARCHAR))",
        ),
    ),
    "regproc_name": (
        (
            "the_name",
            f"coalesce((SELECT any_value(duckraft_plain) FROM {S}.look_functions WHERE CAST(duckraft_oid AS VARCHAR)"
            " = CAST(the_name AS VARCHAR)), CAST(the_name AS VARCHAR))",
        ),
    ),
    "regproc_oid": (
        (
            "the_name",
            _or_error(
                f"(SELECT min(duckraft_oid) FROM {S}.look_functions WHERE {fold_sql('duckraft_plain')} = {_PLAIN})",
                "function",
            ),
        ),
    ),
    "quote_ident": (("the_name", quoted("the_name")),),
    "parse_ident": (
        (
            "the_name",
            'list_transform(regexp_extract_all(the_name, \'"(?:[^"]|"")*"|[^."[:space:]]+\'), lambda the_part:'
            " CASE WHEN starts_with(the_part, '\"') THEN replace(the_part[2:len(the_part) - 1], '\"\"', '\"')"
            f" ELSE {fold_sql('the_part')} END)",
        ),
    ),
    "bpchar": (("a", "CAST(a AS VARCHAR)"),),
    "current_schemas": (
        (
            "the_home, the_implicit",
            "CASE WHEN the_implicit THEN list_concat(['pg_catalog'], the_home) ELSE the_home END",
        ),
    ),
    "current_schema": (("the_home", "the_home[1]"),),
    "current_database": (("", f"{S}.database_name()"),),
    "pg_table_size": (("the_name", _BYTES),),
    "pg_relation_size": (("the_name", _BYTES), ("the_name, fork", _BYTES)),
    "pg_total_relation_size": (("the_name", _BYTES),),
    "pg_indexes_size": (("a", "CAST(0 AS BIGINT)"),),
    "pg_database_size": (
        ("a", f"(SELECT CAST(coalesce(sum(duckraft_bytes), 0) AS BIGINT) FROM {S}.look_relations)"),
    ),
    "pg_tablespace_size": (
        ("a", f"(SELECT CAST(coalesce(sum(duckraft_bytes), 0) AS BIGINT) FROM {S}.look_relations)"),
    ),
    "pg_size_pretty": (
        (
            "the_size",
            "CASE WHEN abs(the_size) < 10240 THEN CAST(the_size AS BIGINT) || ' bytes'"
            " WHEN abs(the_size) < 10485247 THEN CAST(round(the_size / 1024.0) AS BIGINT) || ' kB'"
            " WHEN abs(the_size) < 10736893952 THEN CAST(round(the_size / 1048576.0) AS BIGINT) || ' MB'"
            " WHEN abs(the_size) < 10994579406848 THEN CAST(round(the_size / 1073741824.0) AS BIGINT) || ' GB'"
            " ELSE CAST(round(the_size / 1099511627776.0) AS BIGINT) || ' TB' END",
        ),
    ),
    "pg_encoding_to_char": (("a", "CASE a WHEN 6 THEN 'UTF8' WHEN 0 THEN 'SQL_ASCII' ELSE '' END"),),
    "pg_char_to_encoding": (("a", "CASE lower(a) WHEN 'utf8' THEN 6 ELSE -1 END"),),
    "getdatabaseencoding": (("", "'UTF8'"),),
    "pg_client_encoding": (("", "'UTF8'"),),
    "pg_is_other_temp_schema": (("a", "false"),),
    "pg_my_temp_schema": (("", "CAST(0 AS UINTEGER)"),),
    "pg_backend_pid": (("the_process", "the_process"),),
    "pg_is_in_recovery": (("", "false"),),
    "pg_is_wal_replay_paused": (("", "false"),),
    "pg_relation_is_updatable": (
        (
            "the_name, triggers",
            f"CASE WHEN {_lookup_sql('kind', 'relations', _IS_RELATION)} = 'r' THEN 28 ELSE 0 END",
        ),
    ),
    "pg_column_is_updatable": (("a, b, c", f"{_lookup_sql('kind', 'relations', 'duckraft_oid = a')} = 'r'"),),
    "pg_postmaster_start_time": (("", f"(SELECT duckraft_started FROM {S}.look_versions)"),),
    "pg_conf_load_time": (("", f"(SELECT duckraft_started FROM {S}.look_versions)"),),
    "pg_relation_is_publishable": (("a", "false"),),
    "pg_get_multixact_members": (("a", _NULL_TEXT),),
    "pg_tablespace_location": (("a", "''"),),
    "pg_stat_get_numscans": (("a", "CAST(0 AS BIGINT)"),),
    "pg_partition_ancestors": (("a", _NO_OIDS),),
    "pg_tablespace_databases": (("a", _NO_OIDS),),
    "pg_blocking_pids": (("a", "CAST([] AS INTEGER[])"),),
    "pg_options_to_table": (
        ("a", "unnest(CAST([] AS STRUCT(option_name VARCHAR, option_value VARCHAR)[]))"),
    ),
    "aclexplode": (
        (
            "a",
            "unnest(("
            + _aclexplode_query(
                f"list(struct_pack({', '.join(f'{name} := {value}' for name, value in _EXPLODED.items())}))"
            )
            + "))",
        ),
    ),
    "oidvectortypes": (
        (
            "a",
            "coalesce((SELECT string_agg(t.duckraft_shown, ', ' ORDER BY v.duckraft_place) FROM (SELECT unnest(a)"
            " AS duckraft_type, unnest(range(len(a))) AS duckraft_place) AS v"
            f" JOIN {S}.look_types AS t ON t.duckraft_oid = v.duckraft_type), '')",
        ),
    ),
    "formatted": tuple(_formatted(count) for count in range(5)),
    "cast_to_bits": (
        (
            "a, b",
            "CAST(CASE WHEN typeof(a) IN ('BIT', 'VARCHAR') THEN rpad(CAST(a AS VARCHAR), b, '0')"
            f" ELSE right(repeat(left({_BITS}, 1), b) || {_BITS}, b) END AS BIT)",
        ),
    ),
    "catalog_row_to_json": (
        (
            "a",
            "to_json(json_transform(to_json(a),"
            " to_json(regexp_replace(typeof(a), ' U(INTEGER|BIGINT)([[,)])', ' VARCHAR\\2', 'g'))))",
        ),
    ),
    "vector_subscripts": (("a, b", "unnest(range(0, len(a)))"),),
    "txid_current": (("", "CAST(epoch_us(now()) AS BIGINT)"),),
    "pg_current_xact_id": (("", "CAST(epoch_us(now()) AS BIGINT)"),),
    "setting": (("the_name", _SETTING), ("the_name, missing", _SETTING)),
}
"""This maps the names of scalar functions to their macros."""

_ALWAYS_VISIBLE_KINDS = [
    "operator",
    "opclass",
    "opfamily",
    "collation",
    "conversion",
    "ts_config",
    "ts_dict",
    "ts_parser",
    "ts_template",
    "statistics_obj",
]
_PATH_VISIBLE_KINDS = {"type": "types", "function": "functions"}
_PRIVILEGE_OBJECT_KINDS = [
    "column",
    "schema",
    "database",
    "function",
    "sequence",
    "language",
    "tablespace",
    "type",
    "any_column",
    "server",
    "parameter",
]
RELATION_CHECKS = frozenset({"has_table_privilege", "has_any_column_privilege"})
"""These checks take a user as their first argument, which defaults to the current user."""

SEARCH_PATH_MACROS = frozenset({"current_schema", "current_schemas"})
"""These macros take the search path as an implicit first argument."""

_NULL_STUBS = [
    "pg_get_triggerdef",
    "pg_get_partkeydef",
    "pg_get_statisticsobjdef",
    "shobj_description",
    "pg_get_partition_constraintdef",
    "pg_describe_object",
    "pg_get_statisticsobjdef_columns",
    "pg_get_function_arg_default",
    "pg_get_statisticsobjdef_expressions",
    "pg_relation_filepath",
    "pg_get_replica_identity_index",
]
_NO_ARGUMENT_NULL_STUBS = [
    "inet_server_addr",
    "inet_server_port",
    "inet_client_addr",
    "inet_client_port",
    "pg_last_wal_receive_lsn",
    "pg_last_wal_replay_lsn",
    "pg_current_wal_lsn",
    "pg_last_xact_replay_timestamp",
]

MACROS |= {f"pg_{kind}_is_visible": (("a", "true"),) for kind in _ALWAYS_VISIBLE_KINDS}
MACROS["pg_table_is_visible"] = (
    (
        "the_oid",
        f"coalesce((SELECT bool_or({_IS_VISIBLE}) FROM {S}.look_relations WHERE duckraft_oid = the_oid), false)",
    ),
)
MACROS |= {
    f"pg_{kind}_is_visible": (
        ("the_oid", f"coalesce({_lookup_sql('visible', table, 'duckraft_oid = the_oid')}, false)"),
    )
    for kind, table in _PATH_VISIBLE_KINDS.items()
}
MACROS |= {
    f"has_{kind}_privilege": (("a, b", "true"), ("a, b, c", "true"), ("a, b, c, d", "true"))
    for kind in (*_PRIVILEGE_OBJECT_KINDS, "table", "foreign_data_wrapper")
}
MACROS |= {
    "has_table_privilege": (("the_user, the_name, the_privilege", _HAS_PRIVILEGE),),
    "has_any_column_privilege": (("the_user, the_name, the_privilege", _has_column_privilege("true")),),
    "has_column_privilege": (
        (
            "the_user, the_name, the_column, the_privilege",
            _has_column_privilege(
                f"list_contains(duckraft_column, {fold_sql('CAST(the_column AS VARCHAR)')})"
            ),
        ),
    ),
}
MACROS |= {"pg_has_role": (("a, b", "true"), ("a, b, c", "true"))}
MACROS |= dict.fromkeys(_NULL_STUBS, (("a", _NULL_TEXT), ("a, b", _NULL_TEXT), ("a, b, c", _NULL_TEXT)))
MACROS |= dict.fromkeys(_NO_ARGUMENT_NULL_STUBS, (("", _NULL_TEXT),))

TABLE_MACROS: dict[str, Macro] = {
    "pg_partition_ancestors": (
        ("a", "SELECT CAST(0 AS UINTEGER) AS relid, CAST(0 AS BIGINT) AS ordinality WHERE false"),
    ),
    "pg_partition_tree": (
        (
            "a",
            "SELECT CAST(0 AS UINTEGER) AS relid, CAST(0 AS UINTEGER) AS parentrelid, true AS isleaf, 0 AS level"
            " WHERE false",
        ),
    ),
    "pg_options_to_table": (("a", "SELECT '' AS option_name, '' AS option_value WHERE false"),),
    "aclexplode": (
        ("a", _aclexplode_query(", ".join(f"{value} AS {name}" for name, value in _EXPLODED.items()))),
    ),
    "pg_get_keywords": (
        (
            "",
            "SELECT keyword_name AS word, CASE keyword_category WHEN 'reserved' THEN 'R' WHEN 'unreserved' THEN 'U'"
            " WHEN 'column_name' THEN 'C' ELSE 'T' END AS catcode, true AS barelabel, keyword_category AS catdesc,"
            " '' AS baredesc FROM duckdb_keywords()",
        ),
    ),
    "pg_show_all_settings": (("", f"FROM {S}.pg_settings"),),
}
"""These are the table functions."""

INFORMATION_MACROS: dict[str, Macro] = {
    "_pg_expandarray": (
        ("a", "unnest(list_transform(a, lambda x, i: struct_pack(x := x, n := CAST(i AS INTEGER))))"),
    ),
    "_pg_truetypid": (("a, b", "a.atttypid"),),
    "_pg_truetypmod": (("a, b", "a.atttypmod"),),
    "_pg_char_max_length": (("a, b", "CASE WHEN a IN (1042, 1043) AND b <> -1 THEN b - 4 END"),),
    "_pg_numeric_precision": (
        (
            "a, b",
            "CASE a WHEN 21 THEN 16 WHEN 23 THEN 32 WHEN 20 THEN 64 WHEN 700 THEN 24 WHEN 701 THEN 53"
            " WHEN 1700 THEN CASE WHEN b = -1 THEN NULL ELSE ((b - 4) >> 16) & 65535 END END",
        ),
    ),
    "_pg_numeric_scale": (
        (
            "a, b",
            "CASE WHEN a IN (20, 21, 23) THEN 0 WHEN a = 1700 AND b <> -1 THEN (b - 4) & 65535 END",
        ),
    ),
    "_pg_datetime_precision": (
        ("a, b", "CASE WHEN a = 1082 THEN 0 WHEN a IN (1083, 1114, 1184, 1266, 1186) THEN 6 END"),
    ),
}
"""Some clients use these helper functions of `information_schema`."""


def statements() -> list[str]:
    """Return the CREATE MACRO statements for all emulated PostgreSQL system functions."""
    return [
        f"CREATE OR REPLACE MACRO {schema}.{name}"
        + ", ".join(
            f"({parameters}) AS {table}{qualify_builtin_calls(body)}" for parameters, body in overloads
        )
        for schema, macros, table in (
            (S, MACROS, ""),
            (INFORMATION, INFORMATION_MACROS, ""),
            (S, TABLE_MACROS, "TABLE "),
        )
        for name, overloads in macros.items()
    ]
