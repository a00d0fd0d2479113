"""The utility statements are SHOW, COPY TO, ATTACH, prepared statements and maintenance."""

from __future__ import annotations

from collections.abc import Collection

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, execute
from ..admin.system_tables.population import fill_system_table, fill_system_tables
from ..errors import Notice, ProgrammingError
from ..executor.context import Context
from ..executor.queries.memory import single_stream_scans_for
from ..executor.queries.row_numbers import with_rowids
from ..executor.settings import paths, profiling
from ..gateway.default_database import HOME
from ..gateway.results.result import Result, columns_of
from ..parser.classify import LIVE_LISTS, StatementKind
from ..parser.copy_to import parse_copy_to
from ..parser.maintenance import Maintenance
from ..parser.show import parse_system_table_show
from ..parser.statement import Statement
from ..storage.compaction.service import Request
from ..types import Parameters
from .prepared_statements import deallocate, prepare, run_prepared


def gateway_statement(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement such as COPY … TO or ATTACH on the session's main DuckDB connection, not on each shard."""
    sql = statement.text
    fill_system_tables(context.gateway, sql)
    if statement.kind is StatementKind.ATTACHMENT:
        paths.check_is_not_current(context, statement)
        context.gateway.note_foreign_functions()
    if statement.kind is StatementKind.COPY_TO:
        from .files.parquet_output import copy_losslessly  # Imported lazily: most sessions write no files.

        sql = with_rowids(context, sql)
        parts = parse_copy_to(sql)
        with single_stream_scans_for(
            context.gateway, context.connections, "" if parts is None else parts.query, parameters
        ):
            return copy_losslessly(
                context, sql, parameters, lambda text, used: _run(context, statement.with_text(text), used)
            )
    return _run(context, statement, parameters)


def _run(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement unchanged on the gateway connection, and return its rows, COPY count or only its tag."""
    connection = duck.execute(context.connections.gateway, statement.text, parameters)
    columns = columns_of(connection)
    tag = statement.verb
    if [column.name for column in columns] == ["Success"]:
        return Result((), tag)
    if statement.kind is StatementKind.COPY_TO and [column.name for column in columns] == ["Count"]:
        count = duck.guarded(connection.fetchall)[0][0]
        return Result((), f"COPY {count}", rowcount=count)
    return Result(columns, tag, source=connection)


def show_catalog(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a SHOW as a query on its system table, such as `SHOW SHARDS WHERE …` on `duckraft.shards`."""
    shown = parse_system_table_show(statement)
    name, start = shown.name, shown.rest_start
    gateway = context.gateway
    if shown.table and gateway.find_listed(shown.table) is None:
        raise ProgrammingError(
            f'''sharded table "{".".join(shown.table)}" does not exist''',
            sqlstate="42P01",
            hint="Use SHOW TABLES to list the tables.",
            position=shown.table_start + 1,
        )
    query = ComposedSql(((f"FROM {shown.relation}", None), (statement.text[start:], start)))
    if name not in LIVE_LISTS:
        fill_system_tables(context.gateway, f"duckraft.{name} {statement.text[start:]}")
        connection = execute(context.connections.gateway, query, parameters)
        return Result(columns_of(connection), "SHOW", source=connection)
    # Use a separate connection, since the session's may have a snapshot from the start of its transaction.
    fill_system_table(context.gateway, name)
    with context.connections.reader(None) as connection:
        execute(connection, query, parameters)
        columns = columns_of(connection)
        rows = duck.guarded(connection.fetchall)
    return Result(columns, "SHOW", rows=rows, rowcount=len(rows))


def prepared(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run PREPARE, EXECUTE or DEALLOCATE."""
    if statement.verb == "EXECUTE":
        return run_prepared(context, statement.prepared, parameters)
    return (prepare if statement.verb == "PREPARE" else deallocate)(context, statement.prepared)


def database_maintenance(statement: Statement) -> str:
    """Return the verb of a maintenance statement that applies to all of this database, or else an empty string."""
    parsed = statement.maintenance
    return parsed.verb if parsed is not None and parsed.database in ("", HOME) else ""


def checkpoint(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run CHECKPOINT, which writes commits to the shards' files, or VACUUM, ANALYZE or OPTIMIZE."""
    gateway, parsed = context.gateway, statement.maintenance
    if database_maintenance(statement) == "CHECKPOINT":
        gateway.transactions.checkpoint()
        return Result((), "CHECKPOINT")
    if parsed is not None and parsed.table:
        return _maintain_table(context, statement, parsed, parameters)
    result = gateway_statement(context, statement, parameters)
    if database_maintenance(statement) == "VACUUM":
        _compact(context, gateway.catalog.tables.keys())
    return result


def _maintain_table(
    context: Context, statement: Statement, parsed: Maintenance, parameters: Parameters
) -> Result:
    """Run VACUUM, ANALYZE or OPTIMIZE on one table's shards. VACUUM and OPTIMIZE compact it."""
    if (table := context.gateway.find_table(parsed.table)) is None:
        if parsed.verb != "OPTIMIZE":
            return gateway_statement(context, statement, parameters)
        raise ProgrammingError(
            f"""table "{".".join(parsed.table)}" does not exist""",
            sqlstate="42P01",
            hint="Views, temporary and attached tables cannot be optimized.",
            position=parsed.position,
        )
    if parsed.verb != "OPTIMIZE":
        with context.gateway.write_lock:
            for number in table.shard_numbers:
                duck.execute(context.connections.shard(number), statement.text, parameters)
    if parsed.verb in ("VACUUM", "OPTIMIZE"):
        _compact(context, {table.key}, parsed.verb)
    return Result((), parsed.verb)


def _compact(context: Context, tables: Collection[tuple[str, str]], verb: str = "VACUUM") -> None:
    """Compact tables for VACUUM or OPTIMIZE, and warn the client of any rows that had to be skipped."""
    if context.connections.transactions.has_looked:
        reasons = ["The session's own transaction has already read or written."]
    else:
        with context.connections.reporting_progress() as report:
            reasons = context.gateway.compactor.vacuum(Request(tables, verb == "OPTIMIZE", report))
    for reason in reasons:
        context.notices.append(
            Notice(f"{verb} has skipped some rows", "01000", detail=reason, severity="WARNING")
        )


def run_special_call(context: Context, statement: Statement) -> Result | None:
    """Run a CALL that switches profiling or checkpoints all shards. Return None for other statements."""
    if (call := statement.call) is None:
        return None
    if call.function in ("enable_profiling", "disable_profiling"):
        return profiling.call(context, statement.text, call)
    if call.function and database_maintenance(statement):
        context.gateway.transactions.checkpoint()
        return Result((), "CALL")
    return None
