"""EXPORT DATABASE runs here, while IMPORT DATABASE and COPY FROM DATABASE are dispatched to their modules.

An export is a directory in DuckDB's own format, which any DuckDB can import: `schema.sql`, `load.sql`, and one file per
table. Each table's sharding is a comment after its columns in `schema.sql`, which only duckraft reads. Tables with
types that the file format cannot represent are also saved in `exact.duckdb`, and marked by a comment in `load.sql`.

All rows come from one consistent snapshot. A failed export leaves the directory unchanged.
"""

from __future__ import annotations

import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

from ...adapter import duck, hidden_databases
from ...admin.system_tables.distributed import sharding_clause_of
from ...ddl.definitions import locked_for_ddl
from ...disk.directory import file_error
from ...errors import NotSupportedError, ProgrammingError
from ...executor.context import Context
from ...executor.uncommitted_ddl import all_committed
from ...file_formats.file_types import export_expression, is_lossy
from ...file_formats.small_files import read_script
from ...gateway.default_database import HOME
from ...gateway.introspection.outline import (
    OutlineTable,
    comments,
    export_outline,
    foreign_keys,
    missing_view_comment,
    outline,
    parse_load_statement,
    scratch,
    triggers,
)
from ...gateway.results.result import Result
from ...gateway.shards.names import user_table
from ...parser.classify import StatementKind
from ...parser.configuration import Configuration
from ...parser.declared_types import declared_types, with_declared_types
from ...parser.lexer import matching_parenthesis, significant
from ...parser.names import object_name
from ...parser.sort_keys import sort_clause
from ...parser.split import split_script
from ...parser.statement import Statement
from ...transactions.transaction import Transaction
from ...types import Parameters, fold, quote_identifier, quote_string
from .copy_database import copy_database
from .distributed_rows import database_snapshot, rows_of
from .import_database import (
    EXACT,
    EXACT_MARK,
    LOAD,
    SCHEMA,
    import_database,
    key_comment,
    trigger_comment,
    type_comment,
)

_COMMENT_DELIMITER = re.compile(r"\*(?=/)|/(?=\*)")
"""This matches the first character of a comment delimiter."""
_LONG = re.compile(
    r"(?!(?:DECIMAL|ENUM)[^\]]*$).*?(?:VARCHAR|BLOB|JSON|BIT|BIGNUM|GEOMETRY|VARIANT|[\[(])", re.DOTALL
)
"""This matches the types whose text form may exceed `_SHORT_BYTES`."""
_SHORT_BYTES = 64
_MAX_ROW_BYTES = 2_000_000
"""DuckDB rejects longer CSV rows unless `max_line_size` is given."""


def transfer(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run EXPORT DATABASE, IMPORT DATABASE or COPY FROM DATABASE. Raises errors.Error."""
    if parameters is not None:
        raise ProgrammingError("this statement takes no parameters", sqlstate="42P02")
    transaction = context.connections.transactions.explicit
    if transaction is not None and statement.verb == "EXPORT":
        return _export_in_transaction(context, transaction, statement)
    if transaction is not None and statement.verb != "IMPORT":
        raise NotSupportedError(
            f"{statement.verb} cannot run inside a transaction block",
            sqlstate="25001",
            hint="COMMIT or ROLLBACK first.",
        )
    match statement.verb:
        case "EXPORT":
            return _export(context, statement)
        case "IMPORT":
            return import_database(context, statement)
        case _:
            return copy_database(context, statement)


def pragma(context: Context, parsed: Configuration) -> Result | None:
    """Run PRAGMA import_database or copy_database as the equivalent statement. Return None for any other PRAGMA."""
    name = parsed.name if parsed.verb == "PRAGMA" else ""
    arguments = [lexeme for lexeme in parsed.value[1:-1] if lexeme.text != ","]
    if name == "import_database" and len(arguments) == 1:
        text = f"IMPORT DATABASE {arguments[0].text}"
    elif name == "copy_database" and len(arguments) == 2:
        text = f"COPY FROM DATABASE {arguments[0].text} TO {arguments[1].text}"
    else:
        return None
    result = transfer(context, Statement(text), None)
    result.tag = "PRAGMA"
    return result


def _export_in_transaction(context: Context, transaction: Transaction, statement: Statement) -> Result:
    """Export the database as a transaction sees it. Like DDL, the export reads through other connections."""
    if context.nodes.at_primary.transaction is not None or not transaction.isolation.has_statement_snapshots:
        raise NotSupportedError(
            "EXPORT can run inside a transaction block only at READ COMMITTED and on the primary",
            sqlstate="25001",
            hint="COMMIT or ROLLBACK first.",
        )
    if names := ", ".join(
        user_table(distributed.table) for distributed in context.gateway.catalog.grouped.values()
    ):
        # Each table is read by a separate statement.
        context.run(f"LOCK TABLE {names} IN SHARE MODE").close()
    if transaction.has_written or transaction.defines:
        with locked_for_ddl(context, statement):
            pass  # This makes the transaction's rows visible to other connections.
    return _export(context, statement)


def _export(context: Context, statement: Statement) -> Result:
    """Run EXPORT DATABASE [name TO] 'directory' [(options)]."""
    parts = statement.transfer
    if parts is None or fold(parts.source) not in ("", HOME):
        duck.execute(context.connections.gateway, statement.text)
        return Result((), "EXPORT")
    directory = Path(parts.target)
    with (
        all_committed(context),
        outline(context.gateway) as made,
        _staging_directory(directory) as folder,
    ):
        read_options, suffix = _load_options(context, folder, parts.options_sql)
        schema, tables = export_outline(made.connection, made.database, folder)
        sql = "".join(f"{comment.sql};\n" for comment in comments(context.gateway, made.connection))
        missing = "".join(f"{missing_view_comment(view)}\n" for view in made.missing)
        loads = _write_rows(context, made.connection, folder, tables, suffix, parts.copy_options)
        (folder / LOAD).write_text(
            "".join(
                f"COPY {table.sql} FROM {quote_string(f'{directory}/{table.stem}{suffix}')}"
                f" {_with_max_line_size(read_options, size)}{mark};\n"
                for table, size, mark in loads
            )
        )
        keys = "".join(key_comment(key.sql) for key in foreign_keys(context.gateway))
        trigger_comments = "".join(trigger_comment(trigger.sql) for trigger in triggers(context.gateway))
        (folder / SCHEMA).write_text(_with_clauses(context, schema) + sql + missing + keys + trigger_comments)
    return Result((), "EXPORT")


@contextmanager
def _staging_directory(directory: Path) -> Iterator[Path]:
    """Yield a staging directory whose files are moved into `directory` only if the block succeeds.

    `schema.sql` is moved last, because it marks an export as complete. Raises OperationalError.
    """
    made = False
    try:
        if not directory.is_dir():
            directory.mkdir()
            made = True
        folder = Path(tempfile.mkdtemp(prefix=".export-", dir=directory))
        try:
            yield folder
            (directory / SCHEMA).unlink(missing_ok=True)
            for file in sorted(folder.iterdir(), key=lambda file: file.name == SCHEMA):
                destination = directory / file.name
                if destination.is_dir():  # Some options export a table as a directory.
                    shutil.rmtree(destination)
                file.replace(destination)
        finally:
            shutil.rmtree(folder, ignore_errors=True)
    except BaseException as error:
        if made:
            with suppress(OSError):
                directory.rmdir()
        if isinstance(error, OSError):
            raise file_error(error, f'cannot export to "{directory}"') from None
        raise


def _load_options(context: Context, folder: Path, options: str) -> tuple[str, str]:
    """Return the COPY FROM options and the file suffix that DuckDB uses for an export with `options`."""
    place = folder / "sample"
    with scratch(context.gateway) as (connection, sample):
        duck.execute(connection, f"CREATE TABLE {sample}.t (x INTEGER)")
        duck.execute(connection, f"EXPORT DATABASE {sample} TO {quote_string(str(place))}{options}")
    (load,) = split_script(read_script(place / LOAD)).all_statements()
    shutil.rmtree(place)
    parts = parse_load_statement(load.text)
    return load.text[parts.file_start + len(parts.file) :].strip(), Path(parts.file[1:-1]).name[1:]


def _with_max_line_size(read_options: str, longest_bytes: int) -> str:
    """Add `max_line_size` to COPY FROM options if CSV rows need it. `longest_bytes` is 0 for other formats."""
    if longest_bytes <= _MAX_ROW_BYTES:
        return read_options
    return f"{read_options.removesuffix(')')}, max_line_size {longest_bytes})"


def _write_rows(
    context: Context,
    connection: duck.Connection,
    folder: Path,
    tables: list[OutlineTable],
    suffix: str,
    options: tuple[str, str],
) -> list[tuple[OutlineTable, int, str]]:
    """Export each table's rows to a file from one snapshot, and also to `exact.duckdb` if the format is lossy.

    Return each table with a bound on its longest CSV row, and the suffix for its statement in `load.sql`.
    """
    file_format, write_options = options
    inexact = {
        table.sql for table in tables if any(is_lossy(column.type, file_format) for column in table.columns)
    }

    def write(table: OutlineTable, exact: str) -> None:
        columns = ", ".join(export_expression(column, file_format) for column in table.columns)
        file = quote_string(f"{folder}/{table.stem}{suffix}")
        with rows_of(context, connection, table) as source:
            duck.execute(connection, f"COPY (SELECT {columns} FROM {source}) TO {file} {write_options}")
        sizes[table.sql] = _longest_row_bytes(context, connection, table) if file_format == "CSV" else 0
        if table.sql in inexact:
            schema, name = map(quote_identifier, table.name)
            names = ", ".join(quote_identifier(column.name) for column in table.columns)
            duck.execute(connection, f"CREATE SCHEMA IF NOT EXISTS {exact}.{schema}")
            with rows_of(context, connection, table) as source:
                duck.execute(
                    connection, f"CREATE TABLE {exact}.{schema}.{name} AS SELECT {names} FROM {source}"
                )

    sizes: dict[str, int] = {}
    context.connections.transactions.check_layout()
    with hidden_databases.new_file(connection, folder / EXACT) if inexact else nullcontext("") as exact:
        context.connections.snapshots.begin_snapshot(connection)
        try:
            with database_snapshot(context, connection, tables):
                for table in tables:
                    write(table, exact)
            duck.execute(connection, "COMMIT")
        except BaseException:
            duck.clean_up(connection, "ROLLBACK")
            raise
    return [(table, sizes[table.sql], f" {EXACT_MARK}" if table.sql in inexact else "") for table in tables]


def _longest_row_bytes(context: Context, connection: duck.Connection, table: OutlineTable) -> int:
    """Return an upper bound on a table's CSV row size, or 0 if it has only columns of short types.

    It assumes that every character is a quote and is doubled.
    """
    sizes = " + ".join(
        f"coalesce(2 * system.main.strlen(CAST({quote_identifier(column.name)} AS VARCHAR)), 0) + 3"
        for column in table.columns
        if _LONG.match(column.type)
    )
    if not sizes:
        return 0
    with rows_of(context, connection, table) as source:
        ((found,),) = duck.rows(connection, f"SELECT max({sizes}) FROM {source}")
    return (found or 0) + _SHORT_BYTES * len(table.columns)


def _with_clauses(context: Context, schema: str) -> str:
    """Annotate `schema.sql` with comments for each table's sharding, sort key and declared column types."""
    lines: list[str] = []
    for statement in split_script(schema).all_statements():
        text = statement.text
        if Statement(text).kind is StatementKind.CREATE_TABLE:
            name = object_name(text, "TABLE")
            grouped = context.gateway.find_distributed(name)
            table = context.gateway.find_table(name) if grouped is None else grouped.table
            if table is not None:
                text = with_declared_types(text, declared_types(table.columns), type_comment)
            lexemes = significant(text)
            opening = next((at for at, lexeme in enumerate(lexemes) if lexeme.text == "("), None)
            closing = matching_parenthesis(lexemes, opening) if opening is not None else None
            if table is not None and closing is not None:
                end = lexemes[closing].end
                # A key value may contain a comment delimiter, as 'image/*' does.
                sql = table.strategy.clause() if grouped is None else sharding_clause_of(grouped)
                clause = _COMMENT_DELIMITER.sub(r"\g<0>' || '", sql)
                # A column name that would end the comment cannot be written, so the sort key is omitted.
                order = sort_clause(table.sort_key)
                order = (
                    f" /* duckraft order: {order}*/" if order and not _COMMENT_DELIMITER.search(order) else ""
                )
                text = f"{text[:end]} /* duckraft: {clause} */{order}{text[end:]}"
        lines.append(f"{text};\n")
    return "".join(lines)
