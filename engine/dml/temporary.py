"""Tracks a session's temporary tables and views, which can shadow permanent tables.

They live in the session's gateway connection. A statement that may refer to one runs there unchanged, since DuckDB
finds temporary objects first and every other table as a view over its shards. That is correct for any query, but for a
write only if its target is the temporary table.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from .. import interruption
from ..adapter import duck
from ..adapter.composed_sql import ComposedSql
from ..admin.system_tables.population import fill_system_tables
from ..catalog.objects import Definition
from ..errors import NotSupportedError
from ..executor.context import Context
from ..executor.queries.queries import stream
from ..gateway.results.result import Result
from ..gateway.schema.fixed_names import KnownNames, parse_definitions
from ..gateway.shards.definitions import all_table_ddl, defaults_and_generated
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.lexer import Kind, significant
from ..parser.mentions import identifiers
from ..parser.references import ReferenceKind
from ..parser.statement import Statement
from ..parser.table_lists import split_by_table
from ..types import Parameters, fold, quote_identifier
from ..wal.rows import INPUT_ROWS

_QUERIES = frozenset({StatementKind.QUERY, StatementKind.EXPLAIN})
_NATIVE = ROW_WRITES | {
    StatementKind.TRUNCATE,
    StatementKind.COPY_FROM,
    StatementKind.ALTER,
    StatementKind.DROP,
    StatementKind.CREATE_INDEX,
    StatementKind.COMMENT,
}
_ROW_SOURCES = (ROW_WRITES | {StatementKind.COPY_FROM}) - {StatementKind.DELETE}
_ANALYSED = frozenset(
    {
        StatementKind.UPDATE,
        StatementKind.DELETE,
        StatementKind.MERGE,
        StatementKind.EXPLAIN_ROUTE,
        StatementKind.ROW_LOCKS,
    }
)
"""duckraft plans these statements by the names in their text. For all others, DuckDB resolves the names."""


def record_temporaries(context: Context) -> None:
    """Record the names of the session's temporary tables and views, after a statement that may have changed them."""
    # If the query fails, names resolve as if there were no temporary objects.
    context.temporaries.record(frozenset(), context.temporaries.recorded_in)
    context.temporaries.definitions = {}
    with interruption.uninterruptible():
        found = duck.rows(
            context.connections.gateway,
            "SELECT table_name, sql FROM system.main.duckdb_tables() WHERE temporary"
            " UNION ALL SELECT view_name, NULL FROM system.main.duckdb_views() WHERE temporary AND NOT internal",
        )
    names = frozenset(fold(name) for name, _ in found) - {INPUT_ROWS}
    context.temporaries.definitions = {fold(name): sql for name, sql in found if sql is not None}
    context.temporaries.record(names, context.connections.transactions.explicit)


def refresh_temporaries(context: Context) -> None:
    """Reread the temporary names if the transaction that recorded them has ended, since it may have rolled back."""
    if (
        context.temporaries.recorded_in is not None
        and context.temporaries.recorded_in is not context.connections.transactions.explicit
    ):
        record_temporaries(context)


def shadows_table(context: Context, sql: str) -> bool:
    """Return whether a name in the statement may refer to a temporary object that shadows a permanent table."""
    catalog = context.gateway.catalog
    tables = {name for schema, name in (*catalog.tables, *catalog.grouped) if schema == "main"}
    shadowed = context.temporaries.names & tables
    return bool(shadowed) and any(
        fold(lexeme.identifier) in shadowed
        for lexeme in significant(sql)
        if lexeme.kind in (Kind.WORD, Kind.QUOTED)
    )


def qualify_temporaries(context: Context, statement: Statement) -> Statement | None:
    """Return an UPDATE, DELETE or MERGE of a permanent table with `temp.main.` before its temporary tables.

    No shard then mistakes them for its own tables. Return None for any other statement.
    """
    sql = statement.text
    if statement.kind not in ROW_WRITES & _ANALYSED or targets_temporary(context, statement):
        return None
    for reference in sorted(statement.references.names, key=lambda reference: -reference.start):
        is_open = [fold(part) for part in reference.name[:-1]] in ([], ["main"]) and not reference.in_string
        if (
            reference.sort is ReferenceKind.RELATION
            and is_open
            and fold(reference.name[-1]) in context.temporaries.names
        ):
            sql = f"{sql[: reference.start]}temp.main.{quote_identifier(reference.name[-1])}{sql[reference.end :]}"
    return statement.with_text(sql)


def check_names_no_temporary(context: Context, statement: Statement) -> None:
    """Raise NotSupportedError for a permanent view or macro that uses a relation shadowed in this session."""
    if statement.object_kind == "TRIGGER":
        return  # A trigger's body is checked whenever it fires.
    schema, last = context.gateway.schema_and_name(statement.name)
    definition = Definition(statement.definition_kind, schema, last, statement.text)
    with context.gateway.internal_connection() as connection:
        (known,) = parse_definitions(connection, [definition])
    relations = KnownNames.of(context.gateway.catalog).relations
    named = known.relations() & context.temporaries.names
    shadowed = {name: place for place, name in relations if name in named and place in ("main", known.schema)}
    if shadowed:
        name = min(shadowed)
        raise NotSupportedError(
            f'"{name}" is a temporary table or view in this session, but other sessions would see the '
            "permanent one",
            hint=f"Use memory.{shadowed[name]}.{quote_identifier(name)} to refer to the permanent one, or use "
            "CREATE TEMP VIEW.",
        )


def check_shadows_no_table_macro(context: Context, statement: Statement) -> None:
    """Raise NotSupportedError if a temporary macro would shadow one used by a default, check or generated column."""
    if statement.object_kind not in ("MACRO", "FUNCTION"):
        return
    name = statement.name[-1]
    if not context.gateway.has_macro(fold(name)):
        return
    with context.gateway.internal_connection() as connection:
        texts = all_table_ddl(connection)
    for table, text in texts:
        if fold(name) in identifiers(text):
            raise NotSupportedError(
                f'table "{table}" calls macro "{name}", which is hidden by a temporary macro in this session',
                hint="Use a different name for the temporary macro.",
            )


def targets_temporary(context: Context, statement: Statement) -> bool:
    """Return whether a statement's target is one of the session's temporary tables or views."""
    target = statement.target
    return target is not None and (
        (len(target) == 1 and fold(target[0]) in context.temporaries.names) or fold(target[0]) == "temp"
    )


def changes_only_temporaries(context: Context, statement: Statement) -> bool:
    """Return whether DDL that has not run yet creates or drops a temporary table or view, and nothing else."""
    if statement.object_kind not in ("TABLE", "VIEW"):
        return False
    drops_one = statement.kind is StatementKind.DROP and len(statement.listed_names or ()) == 1
    return statement.is_temporary or (drops_one and targets_temporary(context, statement))


def used_defaults(context: Context, statement: Statement) -> Iterator[str]:
    """Yield the column defaults that a statement may evaluate for temporary tables. Raises errors.Error."""
    for write in (statement, *statement.nested_writes) if context.temporaries.definitions else ():
        name = fold((write.target or ("",))[-1])
        has_defaults = "DEFAULT" in context.temporaries.definitions.get(name, "")
        if has_defaults and write.kind in _ROW_SOURCES and targets_temporary(context, write):
            defaults, _ = defaults_and_generated(
                context.connections.gateway, f"temp.{quote_identifier(name)}"
            )
            given = _given_columns(write, defaults)
            yield from (sql for column, sql in defaults.items() if sql and fold(column) not in given)


def _given_columns(write: Statement, columns: Iterable[str]) -> set[str]:
    """Return the folded names among a table's `columns` for which a write is certain to use no default."""
    parts = write.insert or (write.copy_from if write.kind is StatementKind.COPY_FROM else None)
    if "DEFAULT" in write.keywords or (write.insert is not None and write.insert.by_name):
        return set()
    if parts is None:
        return set(map(fold, columns)) if write.kind is StatementKind.UPDATE else set()
    return set(map(fold, parts.columns or columns))


def record_native_write(context: Context, statement: Statement) -> None:
    """Record a write to a temporary or attached table in the open transaction. Raises errors.Error."""
    connections = context.connections
    has_any = context.temporaries.names or context.gateway.has_foreign_functions
    if not has_any or connections.transactions.explicit is None or (name := statement.target) is None:
        return
    if targets_temporary(context, statement):
        connections.transactions.undo_log.save_rows(connections.gateway, name[-1])
    elif context.gateway.is_elsewhere(name):
        connections.transactions.undo_log.has_attached_writes = True


def run_shadowed(context: Context, statement: Statement, parameters: Parameters) -> Result | None:
    """Run a statement in which a temporary table may shadow a permanent one, directly in DuckDB.

    Return None if the usual path is correct. Raises errors.Error.
    """
    sql = statement.text
    connection = context.connections.gateway
    fill_system_tables(context.gateway, sql)
    if statement.kind in _QUERIES or _takes_no_locks(statement):
        return stream(context, connection, sql, parameters)
    if len(split_by_table(sql)) > 1:
        raise shadowed_table_error()
    if (statement.kind in _NATIVE or statement.object_kind == "TRIGGER") and targets_temporary(
        context, statement
    ):
        verb = statement.kind.value.upper()
        if statement.kind in (*ROW_WRITES, StatementKind.TRUNCATE, StatementKind.COPY_FROM):
            record_native_write(context, statement)
        if statement.kind not in ROW_WRITES:
            duck.execute(connection, sql, parameters)
            return Result((), verb)
        from ..gateway.participants.statements import run_on_connection
        from ..gateway.results.row_references import exact_result
        from .returning import wants_exact

        returning = statement.returning is not None
        context.connections.wants_exact = wants_exact(context.returning_as_arrow, sql, None)
        tag = "INSERT 0" if verb == "INSERT" else verb
        whole = ComposedSql(((sql, 0),))
        return exact_result(
            run_on_connection(context.connections, connection, whole, parameters, tag, returning=returning)
        )
    if statement.kind in _ANALYSED:
        raise shadowed_table_error()
    return None


def shadowed_table_error() -> NotSupportedError:
    """Return the error for a statement that cannot be planned because a temporary table shadows one of its names."""
    return NotSupportedError(
        "a temporary table has the same name as a permanent table used in this statement",
        hint="Rename the temporary table with ALTER TABLE … RENAME TO.",
    )


def _takes_no_locks(statement: Statement) -> bool:
    """Return whether a statement that was classified as possibly locking is a plain query."""
    if statement.kind is StatementKind.ROW_LOCKS:
        return statement.row_locks is None
    return statement.kind is StatementKind.ADVISORY and statement.advisory is None
