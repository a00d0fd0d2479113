"""Replaces the names of views by their queries, so that a tenant's query of a view is routed like one of its table.

Views exist only at the gateway, and the planner does not look into them. A query is inlined only if a condition on the
shard key then limits it to one shard or group, and if both texts bind to the same columns. That is decided once
for each shape, so an error that depends on a literal or a row has no position. Privileges and policies were applied to
the user's own text before.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from ...catalog.distributed import groups_for, planner_catalog
from ...catalog.model import Catalog, Key
from ...catalog.objects import Definition, Table, TableState
from ...gateway.catalog_cache import ShapePart, per_catalog_version
from ...gateway.gateway import Gateway
from ...gateway.schema.fixed_names import query_of_view
from ...lazy import dataclass
from ...parser.classify import StatementKind
from ...parser.edits import Edit, edited
from ...parser.fingerprint import number_parameters
from ...parser.lexer import significant
from ...parser.mentions import references_in
from ...parser.references import ReferenceKind
from ...parser.settable_operators import reinterpreting
from ...parser.statement import Statement
from ...planner.analysis import TableRef, analyse
from ...planner.planner import Shards, route_query
from ...sharding import SpreadStrategy
from ...types import Parameters, fold, quote_identifier
from ..context import Context
from ..used_tables import read_by

_MAX_DEPTH = 32
_QUERY_VERBS = frozenset({"SELECT", "WITH", "FROM"})
_EXPLAINS = frozenset({StatementKind.EXPLAIN, StatementKind.EXPLAIN_ROUTE})


class Views:
    """`Views` are some of a catalog's views, which are to be inlined."""

    def __init__(self, catalog: Catalog, views: Iterable[Definition]) -> None:
        self.definitions: Mapping[Key, Definition] = {view.key[1:]: view for view in views}
        self._catalog = catalog
        tables = {
            key: Table(view.schema, view.name, (), (), SpreadStrategy(1), (0,), TableState.READY, 0)
            for key, view in self.definitions.items()
        }
        self._as_tables = replace(catalog, tables=tables, grouped={})

    def inlined(self, sql: str) -> str:
        """Return a query with the views inlined, and those in them, as far as it can be analyzed."""
        for _ in range(_MAX_DEPTH):
            if not (edits := self.edits(numbered := number_parameters(sql))):
                break
            sql = edited(numbered, edits)
        return sql

    def edits(self, sql: str) -> list[Edit]:
        """Return the edits that inline the views which a query with numbered parameters names itself."""
        analysis = analyse(sql, self._as_tables) if self.definitions else None
        return [] if analysis is None else [self._edit(ref) for ref in analysis.refs]

    def _edit(self, ref: TableRef) -> Edit:
        """Return the edit that replaces a view's name by a subquery of the same name."""
        query = query_of_view(self._catalog, self.definitions[ref.table.key])
        alias = "" if ref.has_alias else f" AS {quote_identifier(ref.name)}"
        return Edit(ref.start, ref.end, f"({query}){alias}")


@dataclass(frozen=True, slots=True)
class Inlining:
    """An `Inlining` serves all queries of one shape. It replaces ranges of lexemes, given by their first and last."""

    subqueries: tuple[tuple[int, int, str], ...]

    def is_reinterpreted(self, context: Context) -> bool:
        """Return whether a session would parse the subqueries differently from the views. Raises errors.Error."""
        texts = (text for _, _, text in self.subqueries)
        return reinterpreting(context.connections.nondefault_settings(), texts) is not None

    def applied_to(self, sql: str) -> str:
        """Return a query of the shape with its views inlined."""
        lexemes = significant(sql)
        return edited(
            sql,
            (Edit(lexemes[first].start, lexemes[last].end, text) for first, last, text in self.subqueries),
        )


INLINING = ShapePart[Inlining | None]()


def with_views_inlined(context: Context, statement: Statement, parameters: Parameters) -> Statement | None:
    """Return a query or its EXPLAIN with the views inlined, or None if it is to run as it is written."""
    query = statement.explained if statement.verb == "EXPLAIN" and statement.kind in _EXPLAINS else statement
    if query.verb not in _QUERY_VERBS or query.kind is not StatementKind.QUERY or not _may_inline(context):
        return None
    sql = query.text
    inlining = INLINING.cached(context.gateway, sql, lambda: _inlining(context, sql, parameters))
    if inlining is None or inlining.is_reinterpreted(context):
        return None
    return statement.with_text(statement.text.removesuffix(sql) + inlining.applied_to(sql))


def _may_inline(context: Context) -> bool:
    """Return whether names mean in a session what they do in the catalog, and its queries lock no views."""
    transaction = context.connections.transactions.current
    return (
        context.plans_are_shared
        and not context.temporaries.names
        and context.gateway.catalog.uncommitted is None
        and not context.connections.snapshots.is_held
        and (
            transaction is None
            or (transaction.isolation.has_statement_snapshots and not transaction.implicit)
        )
    )


def _inlining(context: Context, sql: str, parameters: Parameters) -> Inlining | None:
    """Return the inlining of a query's views, or None unless that gives it a route and leaves its columns alone."""
    views, numbered = _ordinary_views(context.gateway), number_parameters(sql)
    if not (edits := views.edits(numbered)):
        return None
    lexemes = significant(numbered)
    firsts = {lexeme.start: at for at, lexeme in enumerate(lexemes)}
    lasts = {lexeme.end: at for at, lexeme in enumerate(lexemes)}
    inlining = Inlining(
        tuple((firsts[edit.start], lasts[edit.end], _nested(views, edit.text)) for edit in edits)
    )
    inlined = inlining.applied_to(numbered)
    with context.binder.given(parameters) as binder:
        route = route_query(inlined, parameters, Shards(_catalog_to_route_by(context, sql), binder))
        if route is None or not any(router.comparisons for router in route.routers):
            return None
        columns = binder.describe(numbered)
        return inlining if columns is not None and columns == binder.describe(inlined) else None


def _nested(views: Views, subquery: str) -> str:
    """Return a view's subquery with the views in it inlined."""
    return views.inlined(f"FROM {subquery}").removeprefix("FROM ")


def _catalog_to_route_by(context: Context, sql: str) -> Catalog:
    """Return the catalog whose shards are those of a query's tables: the local ones, or replication groups."""
    catalog = context.gateway.catalog
    distributed = [catalog.grouped[key] for key in catalog.grouped.keys() & read_by(context, sql).read]
    return planner_catalog(catalog, groups_for(distributed)) if distributed else catalog


@per_catalog_version
def _ordinary_views(gateway: Gateway) -> Views:
    """Return the views whose query means the same outside them, and that are not materialized."""
    catalog = gateway.catalog
    defined = {definition.key[2] for definition in catalog.definitions if definition.kind != "VIEW"}

    def is_ordinary(view: Definition) -> bool:
        # A view finds macros and types in its own schema first.
        return not any(
            name.sort is ReferenceKind.SEQUENCE
            or (name.sort is not ReferenceKind.RELATION and fold(name.name[-1]) in defined)
            for name in references_in(view.sql).names
        )

    views = (
        known
        for known in catalog.definitions
        if known.kind == "VIEW" and known.key[1:] not in catalog.options
    )
    return Views(catalog, filter(is_ordinary, views))
