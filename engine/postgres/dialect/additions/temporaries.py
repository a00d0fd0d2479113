"""A session's temporary tables are added to `information_schema.tables` and `.columns`, for dbt.

The emulated relations are shared by all sessions, so the rewritten statement reads these rows from DuckDB itself. The
caller must translate a statement again after the session creates its first temporary table.
"""

from __future__ import annotations

from functools import cache

from ....parser.edits import Edit, edited, text_at
from ....parser.lexer import significant
from ....parser.names import name_at
from ....types import INTEGER_TYPES
from ...pg_catalog.contents import DATABASE
from ...pg_catalog.layout import INFORMATION, builtin_types
from ...pg_catalog.types import pg_type
from .forms import alias_after

_TYPES = (
    *sorted(INTEGER_TYPES),
    *("BOOLEAN", "FLOAT", "DOUBLE", "DECIMAL(9,2)", "BLOB", "UUID", "JSON", "DATE", "INTERVAL"),
    *("TIME", "TIME WITH TIME ZONE", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE"),
)
"""All other types are reported as text."""
_OF_TABLE = f"{DATABASE} AS table_catalog, 'pg_temp' AS table_schema, table_name"
_TEMPORARY = "database_name = 'temp' AND NOT internal"


def with_temporaries(text: str) -> str:
    """Rewrite reads of `information_schema.tables` and `.columns` to include the session's temporary tables."""
    lexemes = significant(text)
    edits: list[Edit] = []
    for index in range(len(lexemes)):
        name, after = name_at(lexemes, index) or (("",), 0)
        if ".".join(name[:-1]) == INFORMATION and name[-1] in _queries() and text_at(lexemes, after) != ".":
            start, end = lexemes[index].start, lexemes[after - 1].end
            alias = "" if alias_after(lexemes, after - 1) is not None else f' AS "{name[-1]}"'
            edits.append(
                Edit(start, end, f"(FROM {text[start:end]} UNION ALL BY NAME {_queries()[name[-1]]}){alias}")
            )
    return edited(text, edits) if edits else text


@cache
def _queries() -> dict[str, str]:
    """Return the queries that list temporary tables for `information_schema.tables` and `.columns`, by name."""
    known = {pg_type.oid: pg_type for pg_type in builtin_types()}
    reported = {kind.partition("(")[0]: known[pg_type(kind).oid] for kind in _TYPES}
    types = ", ".join(
        f"('{kind}', '{pg_type.shown}', '{pg_type.name}')" for kind, pg_type in reported.items()
    )
    return {
        "tables": f"SELECT {_OF_TABLE}, 'LOCAL TEMPORARY' AS table_type FROM duckdb_tables() WHERE {_TEMPORARY}",
        "columns": f"""
            SELECT {_OF_TABLE}, column_name, column_index AS ordinal_position, column_default,
                CASE WHEN is_nullable THEN 'YES' ELSE 'NO' END AS is_nullable, numeric_precision, numeric_scale,
                CASE WHEN data_type LIKE '%]' THEN 'ARRAY' ELSE coalesce(shown, 'text') END AS data_type,
                'pg_catalog' AS udt_schema, coalesce(short, 'text') AS udt_name
            FROM duckdb_columns() LEFT JOIN (VALUES {types}) AS told(kind, shown, short)
                ON kind = split_part(data_type, '(', 1)
            WHERE {_TEMPORARY}
        """,
    }
