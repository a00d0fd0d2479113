"""These stages replace some statements with others, each at the point where its parts have to enter the pipeline.

Such statements are rare and their modules are slow to load, so these are imported lazily.
"""

from __future__ import annotations

import json
from functools import partial

from ..adapter.composed_sql import at_position
from ..catalog.rows_version import running_ddl
from ..ddl.source_dependencies import check_keeps_sources
from ..executor import derived_tables
from ..executor.context import Context, Handler
from ..executor.queries import fragments
from ..executor.settings import paths
from ..gateway.catalog_cache import per_catalog_version
from ..gateway.gateway import Gateway
from ..gateway.lock_waits import report_waits
from ..gateway.results.result import Result
from ..node_requests import HasWaiters
from ..parser.classify import StatementKind
from ..parser.enums import parse_alter_type
from ..parser.like_clauses import like_clauses
from ..parser.locks import may_lock_rows
from ..parser.policies import VIEW_OPTIONS
from ..parser.settable_operators import with_explicit_division
from ..parser.statement import Statement
from ..types import Column, Parameters, fold
from . import dependencies
from .handlers import HANDLERS

_STORED_AS_TEXT = frozenset({"VIEW", "MACRO", "FUNCTION", "TRIGGER", "POLICY"})
_MAY_BE_INLINED = frozenset({"SELECT", "WITH", "FROM", "EXPLAIN"})


def intercept(proceed: Handler, context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run the special statements that bypass the pipeline, and pass all others on to the next stage.

    PARTITIONS CLOSE and another node's check for lock waiters must work even in a failed transaction. A statement with
    a locking subquery is split up.
    """
    if context.session.partitions and statement.written.startswith("PARTITIONS CLOSE"):
        return HANDLERS[StatementKind.PARTITIONS](context, statement, parameters)
    if may_lock_rows(statement.written):
        from ..commands.locking_subqueries import has_locking_subquery, run_locking_subquery

        if has_locking_subquery(statement):
            return run_locking_subquery(context, statement, parameters)
    if context.client.node:
        if isinstance(context.call.request, HasWaiters):
            row = context.gateway.transactions.locks.has_waiters, json.dumps(report_waits(context.gateway))
            columns = [Column("has_waiters", "BOOLEAN"), Column("sessions", "VARCHAR")]
            return Result(columns, "SELECT", rows=[row], rowcount=1)
        statement = fragments.classify_fragment(context, statement)
    return proceed(context, statement, parameters)


def create_deferred(
    proceed: Handler, context: Context, statement: Statement, parameters: Parameters
) -> Result:
    """Run a statement, after trying again to create any view or macro that it names and DuckDB lacks."""
    gateway = context.gateway
    if (deferred := gateway.views.deferred_names) and any(
        fold(reference.name[-1]) in deferred for reference in statement.references.names
    ):
        with gateway.write_lock:
            gateway.views.retry_deferred()
    return proceed(context, statement, parameters)


def handle_dependents(
    proceed: Handler, context: Context, statement: Statement, parameters: Parameters
) -> Result:
    """Run a statement, and for DDL also check or update its dependents: enum columns, views, the search path."""
    if statement.verb not in ("CREATE", "ALTER", "DROP"):
        return proceed(context, statement, parameters)
    if statement.kind is StatementKind.MATERIALIZED or statement.object_kind in _STORED_AS_TEXT:
        text = with_explicit_division(context.connections.nondefault_settings(), statement.text)
        statement = statement if text == statement.text else statement.with_text(text)
    is_view = statement.verb == "CREATE" and statement.object_kind == "VIEW"
    if statement.object_kind == "POLICY" or (
        is_view and not statement.keywords.isdisjoint({*VIEW_OPTIONS, "SECURE"})
    ):
        from ..ddl import policies

        if is_view and (created := policies.create_view_with_options(context, statement)) is not None:
            return created
        if not is_view and not context.client.node:
            statement = policies.translated(context, statement)
    is_new_table = statement.kind is StatementKind.CREATE_TABLE and not parameters
    if is_new_table and "like" in statement.text.lower() and (clauses := like_clauses(statement.lexemes)):
        from ..ddl.table_like import create_table_like

        return create_table_like(context, statement, clauses)
    if statement.kind is StatementKind.ALTER and (altered := parse_alter_type(statement.text)) is not None:
        from ..ddl.enums.statement import alter_type

        return alter_type(context, *altered)
    run_it = partial(proceed, context, statement, parameters)
    result = (
        dependencies.run_checking_dependents(context, statement, run_it)
        if dependencies.are_enforced(context)
        else run_it()
    )
    if context.settings.search_path is not None and statement.kind is StatementKind.DROP:
        paths.leave_dropped_schema(context, statement)
    return result


def inline_views(proceed: Handler, context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement, with the views of a query inlined if one shard can then answer it."""
    names = _view_names(context.gateway) if statement.verb in _MAY_BE_INLINED else ()
    if names and any(map(fold(statement.written).__contains__, names)):
        from ..executor.queries.view_inlining import with_views_inlined

        if (inlined := with_views_inlined(context, statement, parameters)) is not None:
            with at_position(None):
                return proceed(context, inlined, parameters)
    return proceed(context, statement, parameters)


@per_catalog_version
def _view_names(gateway: Gateway) -> frozenset[str]:
    """Return the lowercase names of a database's views."""
    return frozenset(known.key[2] for known in gateway.catalog.definitions if known.kind == "VIEW")


def rewrite(proceed: Handler, context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement, rewritten to read the stored rows of incremental views where it can.

    DDL that would break a materialized view or subscribed table is rejected. CREATE OR REPLACE TABLE with a sharding
    clause may run as online resharding.
    """
    catalog = context.gateway.catalog
    if catalog.sources:
        check_keeps_sources(context, statement)
    if catalog.subscriptions or catalog.options:
        derived_tables.check_statement(context, statement)
        if any(options.is_incremental for options in catalog.options.values()):
            from ..views.query_rewrite import run_on_stored_rows

            merged = run_on_stored_rows(
                context, statement, parameters, lambda inner, step: proceed(inner, step, parameters)
            )
            if merged is not None:
                derived_tables.warn_of_stale_tables(context, statement, catalog)
                return merged
    replaces = statement.verb == "CREATE" and statement.or_replace and statement.object_kind == "TABLE"
    if replaces and not parameters and statement.keywords & {"SHARD", "REFERENCE"}:
        from ..cluster.resharding.replacement import replace_online

        if (result := replace_online(context, statement)) is not None:
            return result
    if catalog.options and statement.verb in ("CREATE", "ALTER", "DROP", "COMMENT"):
        proceed = running_ddl(statement)(proceed)
    result = proceed(context, statement, parameters)
    derived_tables.warn_of_stale_tables(context, statement, catalog)
    return result
