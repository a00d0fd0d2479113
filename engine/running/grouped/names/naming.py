"""Which tables over groups a statement names."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from functools import lru_cache

from ....catalog.grouped import planned_over
from ....catalog.model import GroupedTable
from ....gateway.gateway import Gateway
from ....gateway.listing import listing_sql
from ....planner.analysis import analyse
from ....planner.cache import CAPACITY, LONGEST_TEXT
from ....sql.classify import StatementKind
from ....sql.clauses import parse_create_table
from ....sql.copy_to import parse_copy_to
from ....sql.explain import parse_explain
from ....sql.fingerprint import lately, number_parameters
from ....sql.lexer import significant
from ....sql.locking import LockTable, parse_lock, without_row_locks
from ....sql.names import folded, name_at, object_name
from ....sql.references import Reference, References, Sort, references
from ....sql.several import dropped_names, truncated_names
from ....sql.statement import Statement
from ....sql.target import name_of_target
from ...context import Context
from ..connections.sessions import groups_of

_CHANGES_ROWS = frozenset(
    {StatementKind.INSERT, StatementKind.UPDATE, StatementKind.DELETE, StatementKind.MERGE}
)
_HAS_TARGET = _CHANGES_ROWS | {
    StatementKind.COPY_FROM,
    StatementKind.ALTER,
    StatementKind.CREATE_INDEX,
    StatementKind.COMMENT,
}
_UPKEEP = frozenset({"VACUUM", "ANALYZE", "ANALYSE", "FULL", "VERBOSE", "CHECKPOINT", "FORCE"})

EXPLAINS = frozenset({StatementKind.EXPLAIN, StatementKind.EXPLAIN_ROUTE})


class _KnownReads(dict[Hashable, Sequence[GroupedTable]]):
    """What `read_by_change` has found in a database, by the shape of the text and all else that it depends on."""

    def __init__(self, _gateway: Gateway) -> None:
        super().__init__()


def named(context: Context, statement: Statement) -> list[GroupedTable]:
    """The tables over groups that a statement reads, changes or defines, the one that it is about first."""
    if statement.kind in EXPLAINS:
        return named(context, explained(statement))
    grouped = context.gateway.catalog.grouped
    lexemes = significant(statement.text[:200])
    if statement.kind is StatementKind.DROP and statement.object_kind == "SCHEMA":
        schema = object_name(statement.text, "SCHEMA")[-1].lower()
        return [one for key, one in grouped.items() if key[0] == schema]
    if [lexeme.upper for lexeme in lexemes[:2]] == ["DROP", "INDEX"] or (
        [lexeme.upper for lexeme in lexemes[:3]] == ["COMMENT", "ON", "INDEX"]
    ):
        return _with_index(context, object_name(statement.text, "INDEX"))
    words = {lexeme.identifier.lower() for lexeme in significant(statement.text)}
    if words.isdisjoint(name for _, name in grouped) and not _has_own_definitions(context):
        return []
    match statement.kind:
        case StatementKind.TRUNCATE | StatementKind.DROP:
            is_drop = statement.kind is StatementKind.DROP
            names = (dropped_names if is_drop else truncated_names)(statement.text) or ()
            return [one for name in names if (one := find(context, name)) is not None]
        case StatementKind.LOCK:
            asked = parse_lock(statement.text)
            locked = asked.tables if isinstance(asked, LockTable) else ()
            return [one for name in locked if (one := find(context, name)) is not None]
        case StatementKind.CHECKPOINT:  # VACUUM and ANALYZE
            at = next((at for at, lexeme in enumerate(lexemes) if lexeme.upper not in _UPKEEP), len(lexemes))
            name = name_at(lexemes, at)
            table = None if name is None else find(context, name[0])
            return [] if table is None else [table]
        case kind if kind in _HAS_TARGET:
            target = target_of(context, statement)
            found = [] if target is None else [target]
        case _:
            found = []
    query = _query_in(context, statement)
    if statement.kind in _CHANGES_ROWS:
        found += read_by_change(context, query)
    if statement.kind not in _CHANGES_ROWS - {StatementKind.INSERT} and query:
        found += _read_by_query(context, query)
    return list({one.table.key: one for one in found}.values())


def _with_index(context: Context, name: tuple[str, ...]) -> list[GroupedTable]:
    """The table that has an index of this name, if one has."""
    if context.gateway.is_elsewhere(name):
        return []
    schema, last = context.gateway.schema_and_name(name)
    return [
        one
        for key, one in context.gateway.catalog.grouped.items()
        if key[0] == schema.lower()
        and any(
            object_name(sql, "INDEX")[-1].lower() == last.lower()
            for sql in one.made_by
            if "INDEX" in sql[:20]
        )
    ]


def explained(statement: Statement) -> Statement:
    """The statement that an EXPLAIN is about."""
    is_route = statement.kind is StatementKind.EXPLAIN_ROUTE
    start = statement.body_start if is_route else parse_explain(statement.text).body_start
    return Statement(statement.text[start:])


def target_of(context: Context, statement: Statement) -> GroupedTable | None:
    """The table over groups that a statement changes or defines, if it is about one."""
    name = name_of_target(statement.text)
    return None if name is None else find(context, name)


def read_by_change(context: Context, change: str) -> Sequence[GroupedTable]:
    """Those that a change names where tables stand, its target included."""
    catalog, known = context.gateway.catalog, context.gateway.shared(_KnownReads)
    shape = lately(change) if len(change) <= LONGEST_TEXT else None
    key = None if shape is None else (shape[0], catalog.version, context.temporaries)
    found = known.get(key)
    if found is None:
        planned = planned_over(catalog, groups_of(context), context.temporaries)
        analysis = analyse(number_parameters(change), planned)
        if analysis is None:
            return []  # DuckDB runs it as it is; the view of the table says that it cannot be read so.
        found = tuple(catalog.grouped[ref.table.key] for ref in analysis.refs)
        if len(known) >= CAPACITY:
            known.clear()
        if key is not None:
            known[key] = found
    return found


def _has_own_definitions(context: Context) -> bool:
    """Whether a text may read a table that it does not name: views of the database are expanded before."""
    return context.gateway.has_macros or bool(context.connections.transactions.definitions.temporary_texts)


def _read_by_query(context: Context, query: str) -> list[GroupedTable]:
    """Those that a query reads, also by way of views, macros and `query()`."""
    names = (one for text in texts_reached(context, query) for one in _references(text).names)
    return [table for one in names if one.sort is Sort.RELATION and (table := find(context, one.name))]


def texts_reached(context: Context, query: str) -> Iterator[str]:
    """A query, and the texts of the views, macros and `query()` calls that it uses, directly or not."""
    texts = [query]
    for text in texts:  # It grows.
        yield text
        used = _references(text)
        more = [lexeme.string or "" for lexeme in used.queries]
        for one in used.names:
            if one.sort is Sort.FUNCTION or (one.sort is Sort.RELATION and find(context, one.name) is None):
                more += _definitions_of(context, one)
        texts += [text for text in dict.fromkeys(more) if text not in texts]


@lru_cache(maxsize=4)
def _references(text: str) -> References:
    """Remembered, since a statement is looked at once to choose its node and again to run it."""
    return references(significant(text))


def _definitions_of(context: Context, used: Reference) -> list[str]:
    """The texts of the views or macros that a name may mean."""
    name, is_relation = used.name[-1].lower(), used.sort is Sort.RELATION
    own = context.connections.transactions.definitions.temporary_texts.get(name)
    if own is not None and (not is_relation or name in context.temporaries):
        return [own]
    if not is_relation and not context.gateway.has_macros:
        return []
    kinds = ("VIEW",) if is_relation else ("MACRO", "MACRO TABLE")
    return [
        one.sql
        for one in context.gateway.catalog.definitions
        if one.kind in kinds and one.name.lower() == name
    ]


def find(context: Context, name: tuple[str, ...]) -> GroupedTable | None:
    """The table over groups of this name, if there is one and nothing of the session hides it."""
    if len(name) == 1 and folded(name[0]) in context.temporaries:
        return None
    return context.gateway.find_grouped(name)


def called_macro(context: Context, sql: str) -> str | None:
    """The name of a user's macro that a text calls. Groups do not have it, or have a built-in function of that name."""
    if not context.has_own_macros and not context.gateway.has_macros:
        return None
    temporary = context.connections.transactions.definitions.temporary_texts
    calls = (one.name[-1].lower() for one in _references(sql).names if one.sort is Sort.FUNCTION)
    return next((name for name in calls if name in temporary or context.gateway.has_macro(name)), None)


def _query_in(context: Context, statement: Statement) -> str:
    """What of a statement may name tables whose rows it reads."""
    match statement.kind:
        case StatementKind.QUERY:
            return listing_sql(context.gateway, statement.text) or statement.text  # Definitions are here.
        case StatementKind.ROW_LOCKS:
            return without_row_locks(statement.text)
        case StatementKind.COPY_TO:
            parts = parse_copy_to(statement.text)
            return "" if parts is None else parts.query
        case StatementKind.CREATE_TABLE:
            made = parse_create_table(number_parameters(statement.text))
            return (made.query or "") if made.with_data else ""
        case kind if kind in _CHANGES_ROWS:
            return statement.text
        case _:
            return ""
