"""COPY FROM DATABASE copies all or nothing between this database and an attached one."""

from __future__ import annotations

import tempfile
from pathlib import Path

from ...adapter import duck
from ...executor.context import Context
from ...executor.uncommitted_ddl import all_committed
from ...gateway.default_database import HOME
from ...gateway.introspection.outline import OutlineTable, comments, export_outline, outline, scratch
from ...gateway.results.result import Result
from ...parser.statement import Statement
from ...types import fold, quote_identifier, quote_string
from .distributed_rows import database_snapshot, rows_of
from .import_database import all_or_nothing, run_all, run_schema

_COMMENTED = {
    "TABLE": ("tables", "[schema_name, table_name]"),
    "VIEW": ("views", "[schema_name, view_name]"),
    "COLUMN": ("columns", "[schema_name, table_name, column_name]"),
    "INDEX": ("indexes", "[schema_name, index_name]"),
    "SEQUENCE": ("sequences", "[schema_name, sequence_name]"),
    "TYPE": ("types", "[schema_name, type_name]"),
    "MACRO": ("functions", "[schema_name, function_name]"),
}
"""This maps each COMMENT ON kind to its `duckdb_…()` function and the expression for an object's name."""


def copy_database(context: Context, statement: Statement) -> Result:
    """Run COPY FROM DATABASE source TO target [(SCHEMA | DATA)]. Raises errors.Error."""
    sql, parsed = statement.text, statement.transfer
    if parsed is None:
        duck.execute(context.connections.gateway, sql)
        return Result((), "COPY")
    source, target, parts = parsed.source, parsed.target, set(parsed.parts)
    if fold(source) == fold(target) or HOME not in (fold(source), fold(target)):
        duck.execute(context.connections.gateway, sql)
    elif fold(source) == HOME:
        _copy_out(context, target, parts)
    else:
        _copy_in(context, source, parts)
    return Result((), "COPY")


def _copy_out(context: Context, target: str, parts: set[str]) -> None:
    """Copy this database's schema, rows or both to an attached one, from one snapshot and atomically."""
    with all_committed(context), outline(context.gateway) as made:
        connection = made.connection
        _, tables = _export_schema(connection, made.database)
        object_comments = comments(context.gateway, connection)
        context.connections.snapshots.begin_snapshot(connection)
        try:
            filled = tables if "DATA" in parts else []
            with database_snapshot(context, connection, filled):
                if "SCHEMA" in parts:
                    duck.execute(
                        connection,
                        f"COPY FROM DATABASE {made.database} TO {quote_identifier(target)} (SCHEMA)",
                    )
                    duck.execute(connection, f"USE {quote_identifier(target)}")
                    for comment in object_comments:
                        duck.execute(connection, comment.sql)
                for table in filled:
                    with rows_of(context, connection, table) as source:
                        duck.execute(connection, _insert(table, _name(table, target), source))
        except BaseException:
            duck.execute(connection, "ROLLBACK")
            raise
        duck.execute(connection, "COMMIT")


def _copy_in(context: Context, source: str, parts: set[str]) -> None:
    """Copy an attached database's schema, rows or both into this one. A failure undoes the copy."""
    with scratch(context.gateway) as (connection, database):
        duck.execute(connection, f"COPY FROM DATABASE {quote_identifier(source)} TO {database} (SCHEMA)")
        schema, tables = _export_schema(connection, database)
        object_comments = _comments(connection, source)
    with all_or_nothing(context) as made:
        if "SCHEMA" in parts:
            run_schema(context, schema, made)
            run_all(context, object_comments)
        if "DATA" in parts:
            inserts = [_insert(table, _name(table), _name(table, source)) for table in tables]
            # New tables are dropped on failure, so their rows need no transaction.
            run_all(context, inserts if "SCHEMA" in parts else ["BEGIN", *inserts, "COMMIT"])


def _export_schema(connection: duck.Connection, database: str) -> tuple[str, list[OutlineTable]]:
    """Export a schema-only database to a temporary directory, and return its DDL script and its tables."""
    with tempfile.TemporaryDirectory() as folder:
        return export_outline(connection, database, Path(folder))


def _comments(connection: duck.Connection, database: str) -> list[str]:
    """Return the COMMENT ON statements for all commented objects in an attached database."""
    listed = " UNION ALL ".join(
        f"SELECT '{kind}{' TABLE' if is_table else ''}', {name}, comment FROM system.main.duckdb_{function}()"
        f" WHERE database_name = $1 AND comment IS NOT NULL"
        + (f" AND function_type = '{'table_macro' if is_table else 'macro'}'" if kind == "MACRO" else "")
        for kind, (function, name) in _COMMENTED.items()
        for is_table in ((False, True) if kind == "MACRO" else (False,))
    )
    return [
        f"COMMENT ON {kind} {'.'.join(map(quote_identifier, name))} IS {quote_string(text)}"
        for kind, name, text in duck.rows(connection, listed, [database])
    ]


def _name(table: OutlineTable, *database: str) -> str:
    """Return a table's quoted, schema-qualified SQL name, prefixed with a database if one is given."""
    return ".".join(map(quote_identifier, (*database, *table.name)))


def _insert(table: OutlineTable, target: str, source: str) -> str:
    """Return an INSERT that copies all rows of `source` into `target`."""
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    return f"INSERT INTO {target} ({columns}) SELECT {columns} FROM {source}"
