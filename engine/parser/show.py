"""`SHOW x [WHERE …]` becomes a query on system table x. SHOW SHARDS also takes `FROM table`."""

from __future__ import annotations

from ..lazy import dataclass
from ..types import fold, fold_sql, quote_string
from .classify import LIST_ALIASES
from .lexer import significant
from .names import name_at
from .statement import Statement

UNRESERVED_LISTS = (
    "ARCHIVE",
    "BACKUPS",
    "CERTIFICATES",
    "COMMITS",
    "JOBS",
    "SOURCES",
    "STANDBY",
    "SUBSCRIPTIONS",
)
"""If a table has one of these names, SHOW describes the table instead, for backward compatibility."""

_TABLES_AND_VIEWS = """(
    FROM memory.duckraft.tables UNION ALL BY NAME
    SELECT CASE WHEN temporary THEN 'temp' ELSE schema_name END AS table_schema, view_name AS table_name
    FROM duckdb_views() WHERE database_name IN ('memory', 'temp') AND NOT internal
    UNION ALL BY NAME SELECT 'temp' AS table_schema, table_name FROM duckdb_tables() WHERE temporary
    ORDER BY table_schema, table_name
) AS tables"""
"""As in DuckDB, SHOW TABLES includes views and the session's temporary objects. They have no sharding to show."""


@dataclass(frozen=True, slots=True)
class SystemTableShow:
    """A `SystemTableShow` is a parsed SHOW of the system table `name`.

    The query reads from `relation`, and continues with the statement's text at `rest_start`. `table`, at offset
    `table_start`, is the table of SHOW SHARDS FROM, if any.
    """

    name: str
    relation: str
    rest_start: int
    table: tuple[str, ...] | None = None
    table_start: int = 0


def parse_system_table_show(statement: Statement) -> SystemTableShow:
    """Parse `SHOW <system table> …` into the relation to query and the offset of any further clauses, such as WHERE."""
    name, start = LIST_ALIASES.get(statement.object_kind, statement.object_kind), statement.body_start
    relation = _TABLES_AND_VIEWS if name == "tables" else f"memory.duckraft.{name}"
    lexemes = significant(statement.text[start:])
    found = name_at(lexemes, 1) if name == "shards" and lexemes and lexemes[0].upper == "FROM" else None
    if found is None:
        return SystemTableShow(name, relation, start)
    table, end = found
    schema = table[-2] if len(table) > 1 else "main"
    key = f"{quote_string(fold(schema))}, {quote_string(fold(table[-1]))}"
    condition = f"({fold_sql('table_schema')}, {fold_sql('table_name')}) = ({key})"
    return SystemTableShow(
        name,
        f"(FROM {relation} WHERE {condition}) AS shards",
        start + lexemes[end - 1].end,
        table,
        start + lexemes[1].start,
    )
