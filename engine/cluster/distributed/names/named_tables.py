"""A statement's names are resolved to find the distributed tables that it refers to."""

from __future__ import annotations

from collections.abc import Iterator

from ....catalog.objects import DistributedTable
from ....ddl.distributed_tables import distributed_table_of_index
from ....executor.context import Context
from ....gateway.connections.referenced_names import reachable_tables
from ....gateway.introspection.table_inspection import inspection_sql
from ....gateway.schema.fixed_names import query_of_view
from ....gateway.settings.setting_macros import READER, rewrite_current_setting
from ....gateway.shards.binding import ROWS_PREFIX
from ....parser.bodies import expanded_call, qualified, view_query
from ....parser.classify import ROW_WRITES, StatementKind
from ....parser.lexer import significant
from ....parser.locks import LockTable, without_row_locks
from ....parser.mentions import references_in
from ....parser.references import ReferenceKind
from ....parser.sequences import may_advance_sequence
from ....parser.statement import Statement
from ....types import fold

_HAS_TARGET = ROW_WRITES | {
    StatementKind.COPY_FROM,
    StatementKind.ALTER,
    StatementKind.CREATE_INDEX,
    StatementKind.COMMENT,
}

EXPLAINS = frozenset({StatementKind.EXPLAIN, StatementKind.EXPLAIN_ROUTE})


def distributed_tables_of(context: Context, statement: Statement) -> list[DistributedTable]:
    """Return the distributed tables that a statement reads, writes or alters, with its target first."""
    if statement.kind in EXPLAINS:
        return distributed_tables_of(context, statement.explained)
    grouped = context.gateway.catalog.grouped
    if statement.kind is StatementKind.DROP and statement.object_kind == "SCHEMA":
        schema = fold(statement.name[-1])
        return [distributed for key, distributed in grouped.items() if key[0] == schema]
    if statement.targets_index:
        table = distributed_table_of_index(context.gateway, statement.name)
        return [] if table is None else [table]
    match statement.kind:
        case StatementKind.TRUNCATE | StatementKind.DROP:
            names = statement.listed_names or ()
            return [distributed for name in names if (distributed := find(context, name)) is not None]
        case StatementKind.LOCK:
            asked = statement.lock
            locked = asked.tables if isinstance(asked, LockTable) else ()
            return [distributed for name in locked if (distributed := find(context, name)) is not None]
        case StatementKind.CHECKPOINT if statement.maintenance and statement.maintenance.table:
            table = find(context, statement.maintenance.table)
            return [] if table is None else [table]
        case kind if kind in _HAS_TARGET:
            target = target_of(context, statement)
            found = [] if target is None else [target]
        case _:
            found = []
    query = _query_in(context, statement)
    if query:
        found += read_by_query(context, query)
    return list({distributed.table.key: distributed for distributed in found}.values())


def target_of(context: Context, statement: Statement) -> DistributedTable | None:
    """Return the target of a write or DDL statement, if it is a distributed table."""
    name = statement.target
    return None if name is None else find(context, name)


def read_by_query(context: Context, query: str) -> list[DistributedTable]:
    """Return the distributed tables that a query reads, also through views, macros and `query()`."""
    catalog, has_own = context.gateway.catalog, context.connections.transactions.definitions.temporary_texts
    if not has_own and not reachable_tables(
        query, catalog, (distributed.table for distributed in catalog.grouped.values())
    ):
        return []
    texts = reachable_sql(context, query)
    return list(
        {
            distributed.table.key: distributed for text in texts for distributed, _ in scans_in(context, text)
        }.values()
    )


def scans_in(context: Context, text: str) -> list[tuple[DistributedTable, bool]]:
    """Return (table, whether `rowid` is read) for each reference to a distributed table in SQL text.

    A computed table name matches every distributed table.
    """
    used = references_in(text)
    names = [reference.name for reference in used.names if reference.sort is ReferenceKind.RELATION]
    scans = [
        (distributed, name[-1].startswith(ROWS_PREFIX))
        for name in names
        if (distributed := find(context, name))
    ]
    return scans + [
        (distributed, False)
        for distributed in context.gateway.catalog.grouped.values()
        if used.computes_names
    ]


def reachable_sql(context: Context, query: str, *, expands: bool = False) -> Iterator[str]:
    """Yield a query and the SQL of the views, macros and `query()` calls that it uses, transitively.

    With `expands`, a macro call yields a query with its arguments substituted, if possible, instead of the CREATE
    MACRO.
    """
    texts = [query]
    for text in texts:  # The list grows during the loop.
        yield text
        used = references_in(text)
        more = [lexeme.string or "" for lexeme in used.queries]
        for reference in used.names:
            if reference.sort is ReferenceKind.RELATION and find(context, reference.name) is None:
                more += _view_queries(context, reference.name)
            elif reference.sort is ReferenceKind.FUNCTION:
                found = _macros(context, fold(reference.name[-1]))
                more += [expanded_call(sql, text, reference) or sql for sql in found] if expands else found
        texts += [text for text in dict.fromkeys(more) if text not in texts]


def _view_queries(context: Context, name: tuple[str, ...]) -> list[str]:
    """Return the queries of the views that a name may refer to."""
    catalog, last = context.gateway.catalog, fold(name[-1])
    own = context.connections.transactions.definitions.temporary_texts.get(last)
    views = (
        definition
        for definition in catalog.definitions
        if definition.kind == "VIEW" and fold(definition.name) == last
    )
    queries = [query_of_view(catalog, view) for view in views]
    return [*queries, view_query(own)] if own is not None and last in context.temporaries.names else queries


def _macros(context: Context, name: str) -> list[str]:
    """Return the SQL of the macros that a name may refer to. Temporary tables shadow nothing in a permanent macro."""
    own = context.connections.transactions.definitions.temporary_texts.get(name)
    found = [
        qualified(definition.sql, lambda table: "main" if fold(table) in context.temporaries.names else "")
        for definition in context.gateway.catalog.definitions
        if definition.kind.startswith("MACRO") and fold(definition.name) == name
    ]
    return found if own is None or Statement(own).object_kind == "VIEW" else [*found, own]


def find(context: Context, name: tuple[str, ...]) -> DistributedTable | None:
    """Return the distributed table `name`, or None if there is none or a temporary object shadows it."""
    if len(name) == 1 and fold(name[0]) in context.temporaries.names:
        return None
    if name[-1].startswith(ROWS_PREFIX):  # `rowid_view`
        name = (
            tuple(lexeme.identifier for lexeme in significant(name[-1].removeprefix(ROWS_PREFIX))[:3:2])
            or name
        )
    return context.gateway.find_distributed(name)


def calls_sequence(sql: str) -> bool:
    """Return whether `sql` calls a sequence function such as `nextval`. Groups have no sequences."""
    return may_advance_sequence(sql) and any(
        reference.sort is ReferenceKind.SEQUENCE for reference in references_in(sql).names
    )


def called_macro(context: Context, sql: str) -> str | None:
    """Return the name of a macro that `sql` calls and that only the coordinator can expand, or None.

    Groups lack a user's macro, or have a built-in function of that name. They also lack duckraft's own settings.
    """
    if READER in rewrite_current_setting(sql):
        return READER
    if not context.temporaries.has_macros and not context.gateway.has_macros:
        return None
    temporary = context.connections.transactions.definitions.temporary_texts
    calls = (
        fold(reference.name[-1])
        for reference in references_in(sql).names
        if reference.sort is ReferenceKind.FUNCTION
    )
    return next((name for name in calls if name in temporary or context.gateway.has_macro(name)), None)


def _query_in(context: Context, statement: Statement) -> str:
    """Return the part of a statement that may read rows from tables."""
    match statement.kind:
        case StatementKind.QUERY:
            # The schema is available locally.
            return inspection_sql(context.gateway, statement.text) or statement.text
        case StatementKind.ROW_LOCKS:
            return without_row_locks(statement.text)
        case StatementKind.COPY_TO:
            parts = statement.copy_to
            return "" if parts is None else parts.query
        case StatementKind.CREATE_TABLE:
            made = statement.numbered.create_table
            return (made.query or "") if made.with_data else ""
        case StatementKind.SETTING:
            return (
                (inspection_sql(context.gateway, statement.text) or statement.text)
                if "(" in statement.text
                else ""
            )
        case StatementKind.CREATE_DEFINITION if statement.object_kind == "TYPE":
            return statement.text
        case kind if kind in ROW_WRITES:
            return statement.text
        case _:
            return ""
