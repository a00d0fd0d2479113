"""The distributed tables that a statement names."""

from __future__ import annotations

from collections.abc import Iterator

from ....catalog.model import GroupedTable
from ....commands.ddl.distributed_tables import with_index
from ....executor.context import Context
from ....gateway.connections.reach import reached
from ....gateway.fixed_names import query_of_view
from ....gateway.listing import listing_sql
from ....gateway.shards.binding import ROWS_PREFIX
from ....parser.bodies import expanded_call, qualified, view_query
from ....parser.classify import ROW_WRITES, StatementKind
from ....parser.lexer import significant
from ....parser.locking import LockTable, without_row_locks
from ....parser.mentions import references_in
from ....parser.names import folded
from ....parser.references import Sort
from ....parser.sequences import draws
from ....parser.statement import Statement

_HAS_TARGET = ROW_WRITES | {
    StatementKind.COPY_FROM,
    StatementKind.ALTER,
    StatementKind.CREATE_INDEX,
    StatementKind.COMMENT,
}

EXPLAINS = frozenset({StatementKind.EXPLAIN, StatementKind.EXPLAIN_ROUTE})


def named(context: Context, statement: Statement) -> list[GroupedTable]:
    """The distributed tables that a statement reads, changes or defines, the one that it is about first."""
    if statement.kind in EXPLAINS:
        return named(context, statement.explained)
    grouped = context.gateway.catalog.grouped
    if statement.kind is StatementKind.DROP and statement.object_kind == "SCHEMA":
        schema = statement.name[-1].lower()
        return [one for key, one in grouped.items() if key[0] == schema]
    if statement.targets_index:
        table = with_index(context.gateway, statement.name)
        return [] if table is None else [table]
    match statement.kind:
        case StatementKind.TRUNCATE | StatementKind.DROP:
            names = statement.listed_names or ()
            return [one for name in names if (one := find(context, name)) is not None]
        case StatementKind.LOCK:
            asked = statement.lock
            locked = asked.tables if isinstance(asked, LockTable) else ()
            return [one for name in locked if (one := find(context, name)) is not None]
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
    return list({one.table.key: one for one in found}.values())


def target_of(context: Context, statement: Statement) -> GroupedTable | None:
    """The table over groups that a statement changes or defines, if it is about one."""
    name = statement.target
    return None if name is None else find(context, name)


def read_by_query(context: Context, query: str) -> list[GroupedTable]:
    """Those that a query reads, also by way of views, macros and `query()`."""
    catalog, has_own = context.gateway.catalog, context.connections.transactions.definitions.temporary_texts
    if not has_own and not reached(query, catalog, (one.table for one in catalog.grouped.values())):
        return []
    texts = texts_reached(context, query)
    return list({one.table.key: one for text in texts for one, _ in scans_in(context, text)}.values())


def scans_in(context: Context, text: str) -> list[tuple[GroupedTable, bool]]:
    """The table of each scan in a text, and whether it reads `numbered_view`. A computed name may mean any table."""
    used = references_in(text)
    names = [one.name for one in used.names if one.sort is Sort.RELATION]
    scans = [(one, name[-1].startswith(ROWS_PREFIX)) for name in names if (one := find(context, name))]
    return scans + [(one, False) for one in context.gateway.catalog.grouped.values() if used.computes_names]


def texts_reached(context: Context, query: str, *, expands: bool = False) -> Iterator[str]:
    """A query, and the texts of the views, macros and `query()` calls that it uses, directly or not.

    expands: a call of a macro gives a query with its arguments in place, if it can, rather than the CREATE MACRO.
    """
    texts = [query]
    for text in texts:  # It grows.
        yield text
        used = references_in(text)
        more = [lexeme.string or "" for lexeme in used.queries]
        for one in used.names:
            if one.sort is Sort.RELATION and find(context, one.name) is None:
                more += _view_queries(context, one.name)
            elif one.sort is Sort.FUNCTION:
                found = _macros(context, one.name[-1].lower())
                more += [expanded_call(sql, text, one) or sql for sql in found] if expands else found
        texts += [text for text in dict.fromkeys(more) if text not in texts]


def _view_queries(context: Context, name: tuple[str, ...]) -> list[str]:
    """The queries of the views that a name may mean."""
    catalog, last = context.gateway.catalog, name[-1].lower()
    own = context.connections.transactions.definitions.temporary_texts.get(last)
    views = (one for one in catalog.definitions if one.kind == "VIEW" and one.name.lower() == last)
    queries = [query_of_view(catalog, one) for one in views]
    return [*queries, view_query(own)] if own is not None and last in context.temporaries else queries


def _macros(context: Context, name: str) -> list[str]:
    """The definitions of the macros that a name may mean. Temporary tables hide nothing from a permanent one."""
    own = context.connections.transactions.definitions.temporary_texts.get(name)
    found = [
        qualified(one.sql, lambda table: "main" if folded(table) in context.temporaries else "")
        for one in context.gateway.catalog.definitions
        if one.kind.startswith("MACRO") and one.name.lower() == name
    ]
    return found if own is None or Statement(own).object_kind == "VIEW" else [*found, own]


def find(context: Context, name: tuple[str, ...]) -> GroupedTable | None:
    """The table over groups of this name, if there is one and nothing of the session hides it."""
    if len(name) == 1 and folded(name[0]) in context.temporaries:
        return None
    if name[-1].startswith(ROWS_PREFIX):  # `numbered_view`
        name = tuple(one.identifier for one in significant(name[-1].removeprefix(ROWS_PREFIX))[:3:2]) or name
    return context.gateway.find_grouped(name)


def calls_sequence(sql: str) -> bool:
    """Whether a text calls `nextval` or its like. Groups have no sequences."""
    return draws(sql) and any(one.sort is Sort.SEQUENCE for one in references_in(sql).names)


def called_macro(context: Context, sql: str) -> str | None:
    """The name of a user's macro that a text calls. Groups do not have it, or have a built-in function of that name."""
    if not context.has_own_macros and not context.gateway.has_macros:
        return None
    temporary = context.connections.transactions.definitions.temporary_texts
    calls = (one.name[-1].lower() for one in references_in(sql).names if one.sort is Sort.FUNCTION)
    return next((name for name in calls if name in temporary or context.gateway.has_macro(name)), None)


def _query_in(context: Context, statement: Statement) -> str:
    """What of a statement may name tables whose rows it reads."""
    match statement.kind:
        case StatementKind.QUERY:
            return listing_sql(context.gateway, statement.text) or statement.text  # Definitions are here.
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
                (listing_sql(context.gateway, statement.text) or statement.text)
                if "(" in statement.text
                else ""
            )
        case StatementKind.CREATE_DEFINITION if statement.object_kind == "TYPE":
            return statement.text
        case kind if kind in ROW_WRITES:
            return statement.text
        case _:
            return ""
