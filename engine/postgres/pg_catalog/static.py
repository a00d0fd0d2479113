"""Parts of PostgreSQL's catalog are built in Python, because they are static or easier to build that way."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ...parser.brackets import comma_spans
from ...parser.index_options import IndexOptions
from ...parser.lexer import Kind, significant
from ...parser.reader import Reader
from ...types import Row, quote_string
from ...version import __version__
from ..settings.parameters import KNOWN
from .contents import ENUM_ARRAYS, INFORMATION_NAMESPACE, OWNER, PUBLIC_SCHEMA, SYSTEM_NAMESPACE, Contents
from .defaults import format_default
from .layout import SCHEMA as S
from .layout import BuiltinType, builtin_types, relations
from .types import pg_type_and_modifier, split_array_type

Columns = dict[str, tuple[str, list[Any]]]
"""This maps each column name of a table to its type and values."""

_DEFAULT_COLLATION = 100


def columns(names_and_types: str, rows: Iterable[Row]) -> Columns:
    """Transpose rows into columns. `names_and_types` lists `name:TYPE` pairs, separated by blanks."""
    described = [part.split(":") for part in names_and_types.split()]
    listed = list(rows)
    return {name: (kind, [row[index] for row in listed]) for index, (name, kind) in enumerate(described)}


def tables() -> dict[str, Columns]:
    """Return the source tables that never change: system relations, their columns, built-in types and settings."""
    return {
        "system_relations": columns(
            "oid:UINTEGER name:VARCHAR namespace:UINTEGER kind:VARCHAR columns:SMALLINT", _relation_rows()
        ),
        "system_attributes": columns(
            "attrelid:UINTEGER attname:VARCHAR atttypid:UINTEGER attlen:SMALLINT attnum:SMALLINT attalign:VARCHAR"
            " attstorage:VARCHAR attislocal:BOOLEAN attstattarget:INTEGER atttypmod:INTEGER",
            _attribute_rows(),
        ),
        "system_types": columns(
            "oid:UINTEGER typname:VARCHAR typnamespace:UINTEGER typlen:SMALLINT typbyval:BOOLEAN typtype:VARCHAR"
            " typcategory:VARCHAR typispreferred:BOOLEAN typdelim:VARCHAR typelem:UINTEGER typarray:UINTEGER"
            " typalign:VARCHAR typstorage:VARCHAR typinput:VARCHAR typoutput:VARCHAR typreceive:VARCHAR"
            " typsend:VARCHAR typcollation:UINTEGER",
            map(_type_row, builtin_types()),
        ),
        "system_type_names": columns(
            "oid:UINTEGER shown:VARCHAR", [(known.oid, known.shown) for known in builtin_types()]
        ),
        "look_settings": columns("duckraft_setting:VARCHAR duckraft_value:VARCHAR", SETTING_VALUES),
    }


def _relation_rows() -> Iterable[Row]:
    """Yield the OID, name, namespace, kind and column count of each system relation, for `pg_class`."""
    for relation in relations().values():
        namespace = INFORMATION_NAMESPACE if relation.in_information_schema else SYSTEM_NAMESPACE
        yield (
            relation.oid,
            relation.name,
            namespace,
            "v" if relation.is_view else "r",
            len(relation.columns),
        )


def _attribute_rows() -> Iterable[Row]:
    """Yield a `pg_attribute` row for each column of each system relation."""
    types = {known.name: known for known in builtin_types()}
    for relation in relations().values():
        for number, (name, kind) in enumerate(relation.columns, start=1):
            known = types[kind]
            yield (
                relation.oid,
                name,
                known.oid,
                known.length,
                number,
                known.alignment,
                known.storage,
                True,
                -1,
                -1,
            )


def _type_row(known: BuiltinType) -> Row:
    """Return the `pg_type` row of a built-in type, deriving its I/O function names from its input function."""
    stem = known.reader.removesuffix("_in").removesuffix("in")
    joint = "_" if known.reader.endswith("_in") else ""
    functions = (f"{stem}{joint}{suffix}" for suffix in ("in", "out", "recv", "send"))
    collation = _DEFAULT_COLLATION if known.category == "S" else 0
    return (
        known.oid,
        known.name,
        SYSTEM_NAMESPACE,
        known.length,
        known.by_value,
        known.kind,
        known.category,
        known.is_preferred,
        known.delimiter,
        known.element,
        known.array,
        known.alignment,
        known.storage,
        *(functions if known.reader else ("-",) * 4),
        collation,
    )


def types_of(used: Iterable[Row], enums: Iterable[Row]) -> Columns:
    """Return the type properties that `pg_attribute` shows.

    Each row of `used` holds one DuckDB or declared type. `enums` holds each enum's OID and labels; if several have the
    same labels, the last one wins.
    """
    by_oid = {known.oid: known for known in builtin_types()}
    by_labels = {f"ENUM({', '.join(map(quote_string, labels))})": oid for oid, labels in enums}

    def row(type_name: str) -> Row:
        element, dimensions = split_array_type(type_name)
        enum = by_labels.get(element)
        if enum is not None and not dimensions:
            return type_name, enum, 4, True, "i", "p", 0, -1, 0
        if enum is not None and len(dimensions) == 1:
            return type_name, ENUM_ARRAYS + enum, -1, False, "i", "x", 0, -1, 1
        kind, modifier = pg_type_and_modifier(type_name)
        known = by_oid[kind.oid]
        collation = _DEFAULT_COLLATION if known.category == "S" else 0
        return (
            type_name,
            known.oid,
            known.length,
            known.by_value,
            known.alignment,
            known.storage,
            collation,
            modifier,
            1 if known.element else 0,
        )

    return columns(
        "told:VARCHAR oid:UINTEGER length:SMALLINT by_value:BOOLEAN alignment:VARCHAR storage:VARCHAR"
        " collation:UINTEGER modifier:INTEGER dimensions:INTEGER",
        [row(str(type_name)) for (type_name,) in used if type_name is not None],
    )


def index_parts(indexes: Iterable[Row]) -> Columns:
    """Return the indexes with their keys split up, which DuckDB lists as one string."""
    return columns(
        "index_oid:UINTEGER index_name:VARCHAR table_oid:UINTEGER table_name:VARCHAR schema_name:VARCHAR"
        " schema_oid:UINTEGER is_unique:BOOLEAN is_primary:BOOLEAN comment:VARCHAR parts:VARCHAR[]"
        " orders:VARCHAR[] condition:VARCHAR",
        [
            (*row[:-2], split_index_keys(str(row[-2])), *_orders_and_predicate(str(row[-1] or "")))
            for row in indexes
        ],
    )


def _orders_and_predicate(definition: str) -> tuple[list[str], str | None]:
    """Return the key sort orders that a CREATE INDEX records, and its predicate in parentheses or None."""
    options = IndexOptions.of(definition)
    reader = Reader(options.condition)
    is_enclosed = reader.symbol(0) == "(" and reader.closing(0) == reader.end - 1
    condition = options.condition if is_enclosed else f"({options.condition})"
    return list(options.orders), condition if options.condition else None


def defaults(found: Iterable[Row]) -> Columns:
    """Return column defaults as PostgreSQL shows them, given the rows of `contents.DEFAULTS`."""
    rows = [(table, column, format_default(default, kind)) for table, column, default, kind in found]
    return columns("table_oid:BIGINT column_index:INTEGER shown:VARCHAR", rows)


def split_index_keys(listed: str) -> list[str]:
    """Split a key list such as `[a, "b c", lower(d)]`, and unquote the names."""
    text = listed.strip().removeprefix("[").removesuffix("]")
    lexemes = significant(text)
    spans = comma_spans(lexemes, 0, len(lexemes))
    return [
        _unquote_key(text[lexemes[first].start : lexemes[end - 1].end]) for first, end in spans if first < end
    ]


def _unquote_key(part: str) -> str:
    """Unquote one index key from DuckDB's list, giving a column name or an expression.

    DuckDB lists all but plain names as strings.
    """
    lexemes = significant(part)
    if len(lexemes) != 1:
        return part
    if lexemes[0].kind is Kind.STRING:
        return _unquote_key(part[1:-1].replace("''", "'"))
    return lexemes[0].identifier


_LISTED_SETTINGS = (
    *("server_version", "server_version_num", "server_encoding", "client_encoding"),
    *("standard_conforming_strings", "integer_datetimes", "datestyle", "intervalstyle"),
    *("max_identifier_length", "max_index_keys", "bytea_output", "lc_collate"),
    *("lc_ctype", "is_superuser", "default_tablespace", "default_table_access_method"),
    *("lc_messages", "lc_monetary", "lc_numeric", "lc_time"),
    *("work_mem", "data_checksums", "block_size", "wal_level", "ssl", "max_prepared_transactions"),
)
SETTING_VALUES = (
    *((name, KNOWN[name].default) for name in _LISTED_SETTINGS),
    ("search_path", PUBLIC_SCHEMA),
    ("config_file", ""),
    ("hba_file", ""),
    ("data_directory", ""),
)

SETTINGS = dict(SETTING_VALUES)
"""`current_setting` reports these values for PostgreSQL's settings."""

_SETTING_ROWS = ", ".join(f"('{name}', '{value}')" for name, value in SETTING_VALUES)

EXTENSIONS = {
    "plpgsql": "statements, IF and EXCEPTION in DO blocks",
    "pgcrypto": "gen_random_uuid()",
    "uuid-ossp": "uuid_generate_v4()",
    "json": "the JSON functions of DuckDB",
    "icu": "time zones and collations",
    "parquet": "Parquet files",
}
"""This maps each built-in extension to the features that are available from it."""
_EXTENSION_ROWS = ", ".join(f"('{name}', '{has}')" for name, has in EXTENSIONS.items())

CONTENTS: Contents = {
    "look_keywords": "SELECT keyword_name AS duckraft_word FROM duckdb_keywords() WHERE keyword_category = 'reserved'",
    "look_versions": f"""
        SELECT 'duckraft {__version__}, DuckDB ' || library_version AS duckraft_version, now() AS duckraft_started
        FROM pragma_version()
    """,
    "look_functions": """
        SELECT CAST(0 AS UINTEGER) AS duckraft_oid, '' AS duckraft_plain, true AS duckraft_visible,
            '' AS duckraft_arguments, '' AS duckraft_result, '' AS duckraft_definition WHERE false
    """,
    "pg_am": """
        SELECT * FROM (VALUES (2, 'duckdb', 't', 2601), (403, 'btree', 'i', 2601)) AS m(oid, amname, amtype, tableoid)
    """,
    "pg_opclass": f"""
        SELECT 10000 AS oid, 403 AS opcmethod, 'any_ops' AS opcname, {SYSTEM_NAMESPACE} AS opcnamespace,
            {OWNER} AS opcowner, 2283 AS opcintype, true AS opcdefault, 2616 AS tableoid
    """,
    "pg_collation": f"""
        SELECT * FROM (VALUES (100, 'default', 'd'), (950, 'C', 'c'), (951, 'POSIX', 'c'))
            AS c(oid, collname, collprovider), (VALUES ({SYSTEM_NAMESPACE}, {OWNER}, true, -1, 3456))
            AS s(collnamespace, collowner, collisdeterministic, collencoding, tableoid)
    """,
    "pg_language": f"""
        SELECT * FROM (VALUES (12, 'internal', false), (14, 'sql', true)) AS l(oid, lanname, lanpltrusted),
            (VALUES ({OWNER}, 2612)) AS s(lanowner, tableoid)
    """,
    "pg_tablespace": f"""
        SELECT * FROM (VALUES (1663, 'pg_default', {OWNER}, 1213)) AS t(oid, spcname, spcowner, tableoid)
    """,
    "pg_available_extensions": f"""
        SELECT name, '1.0' AS default_version, '1.0' AS installed_version, comment
        FROM (VALUES {_EXTENSION_ROWS}) AS e(name, comment)
    """,
    # Omit DuckDB's own extensions, or a schema dumped from here would not load into PostgreSQL.
    "pg_extension": f"""
        SELECT 14000 + row_number() OVER (ORDER BY name) AS oid, name AS extname, {OWNER} AS extowner,
            {SYSTEM_NAMESPACE} AS extnamespace, installed_version AS extversion, 3079 AS tableoid
        FROM {S}.pg_available_extensions WHERE name NOT IN ('json', 'icu', 'parquet')
    """,
    "pg_range": """
        SELECT * FROM (VALUES (3904, 23), (3906, 1700), (3908, 1114), (3910, 1184), (3912, 1082), (3926, 20))
            AS r(rngtypid, rngsubtype)
    """,
    "pg_settings": f"""
        SELECT name, setting, '' AS category, '' AS short_desc, 'user' AS context, 'string' AS vartype,
            'default' AS source, setting AS boot_val, setting AS reset_val
        FROM (VALUES {_SETTING_ROWS}) AS s(name, setting)
    """,
    "pg_timezone_names": """
        SELECT name, abbrev, CAST(utc_offset AS INTERVAL) AS utc_offset, is_dst FROM pg_timezone_names()
    """,
}
"""These relations are filled once."""
