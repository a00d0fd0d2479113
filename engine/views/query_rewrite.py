"""Rewrites a statement to run on the stored rows of incremental views.

The result is that of the statement as it was written, and in any doubt that is what runs. Privileges and policies were
applied to the user's own text before.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import nullcontext, suppress
from typing import TYPE_CHECKING

from ..adapter.composed_sql import at_position
from ..catalog.capture import Key
from ..catalog.objects import SCHEMA
from ..dml.subtransactions import atomic_block
from ..errors import DataError, ProgrammingError, SerializationError
from ..executor.queries.routed_queries import cached_route, route_or_plan
from ..executor.uncommitted_ddl import used_names
from ..gateway.catalog_cache import ShapePart
from ..gateway.results.result import Result
from ..node_requests import Execute, Hint
from ..parser.classify import StatementKind, begins_as_write
from ..parser.fingerprint import without_terminator
from ..parser.statement import Statement
from ..planner.tier import Tier
from ..storage.row_writes import Filters, RowFilter
from ..types import Parameters, fold
from .substitution import Substitution, cached_statement, may_aggregate

if TYPE_CHECKING:
    from ..executor.context import Context

_PLANNED_TIER = ShapePart[Tier]()
_QUERY = Statement("SELECT 1")
"""A text that replaces this one needs no lexing."""
_Run = Callable[["Context", Statement], Result]


def run_on_stored_rows(
    context: Context, statement: Statement, parameters: Parameters, run: _Run
) -> Result | None:
    """Run a statement on the stored rows of incremental views, and return its result.

    None means that the caller must run it as written. Raises errors.Error.
    """
    catalog, written = context.gateway.catalog, fold(statement.written)
    if catalog.uncommitted is not None or context.temporaries.has_macros or SCHEMA in written:
        return None
    if begins_as_write(written) and not ("insert" in written and ("from" in written or "table" in written)):
        return None  # Most writes need not be parsed for this.
    names_view = any(
        definition.kind == "VIEW" and definition.key[2] in written for definition in catalog.definitions
    )
    if (
        not (names_view or may_aggregate(written) or statement.verb == "EXPLAIN")
        or (parts := _split(statement.numbered)) is None
    ):
        return None
    (head, query, tail), substitution = parts, Substitution(context)
    is_explained = statement.kind is StatementKind.EXPLAIN
    is_query = (statement.explained if is_explained else statement).kind is StatementKind.QUERY
    can_retry = not context.connections.reads_once(statement.written) and _survives_errors(
        context, is_query=is_query
    )
    # A view that the query does not name must not make it fail.
    if is_query:
        obstacle = "" if can_retry else "the transaction has written, or has a snapshot"
        query = substitution.with_matches(query, parameters, obstacle, is_explained=is_explained)
    if names_view and used_names(
        context, statement, {key[1] for key, options in catalog.options.items() if options.is_incremental}
    ):
        query = substitution.with_views(query)
    if not substitution.cores:
        is_noted = is_explained and substitution.reasons
        return (
            _with_view_names(run(context, statement), statement.explain.format, substitution)
            if is_noted
            else None
        )
    for storage in substitution.cores.values():
        storage.was_read = True
    if statement.kind is StatementKind.QUERY:
        context = _with_shortcuts(context, statement, parameters, substitution)
    with at_position(None):
        result = (_run_query if is_query else _run_write)(
            context, substitution, head + query + tail, run, can_retry
        )
    context.gateway.monitor.view_reads += result is not None and not is_explained
    return (
        _with_view_names(result, statement.explain.format, substitution)
        if result and is_explained
        else result
    )


def _with_shortcuts(
    context: Context, original: Statement, parameters: Parameters, substitution: Substitution
) -> Context:
    """Spare a rewritten query its planning, which would take longer than its execution."""
    call = context.call
    if all(storage.groups for storage in substitution.cores.values()):
        call = call._replace(routed_as=original, routed_views=tuple(substitution.colocated_views()))
    if substitution.has_edges:  # It spans shards, and its text is new each time.
        call = call._replace(
            request=Execute("", hints=Hint.PLANNED),
            filters=_filters(context, original, parameters, substitution),
        )
    return context.with_call(call)


def _filters(
    context: Context, original: Statement, parameters: Parameters, substitution: Substitution
) -> Filters:
    """Return the row filters of a rewritten query, so that its overlay has only its tenant's rows."""
    storages, sql = substitution.cores.values(), without_terminator(original.text)
    if (
        context.gateway.catalog.grouped
        or context.temporaries.names
        or any(storage.core.sources[1:] for storage in storages)
    ):
        return None
    _PLANNED_TIER.cached(
        context.gateway, sql, lambda: route_or_plan(context, sql, parameters).tier
    )  # It caches a route.
    _, filters = cached_route(context, sql, parameters) or (0, None)
    own = (
        RowFilter((SCHEMA, name), {})
        for storage in storages
        for name in (storage.state, *storage.deltas.values())
    )
    return [*filters, *own] if filters else None


def _split(statement: Statement) -> tuple[str, str, str] | None:
    """Return the text before a statement's query, that query, and the rest; or None if it has none."""
    text = statement.text
    match statement.kind:
        case StatementKind.QUERY:
            return "", text, ""
        case StatementKind.EXPLAIN if parts := _split(statement.explained):
            return text[: statement.explain.body_start] + parts[0], parts[1], parts[2]
        case StatementKind.COPY_TO if copy := statement.copy_to:
            return "COPY (", copy.query, f"\n) {copy.rest}"
        case StatementKind.CREATE_TABLE if (create := statement.create_table).query and create.with_data:
            return (
                text[: create.query_start] + " ",
                create.query,
                text[create.query_start + len(create.query) :],
            )
        case StatementKind.INSERT if (insert := statement.insert) and not (insert.is_values or insert.prefix):
            start = insert.body_start + insert.body.rindex(insert.query)
            return text[:start] + " ", insert.query, text[start + len(insert.query) :]
    return None


def _is_captured(context: Context, substitution: Substitution) -> bool:
    """Return whether the delta tables of the views that a statement read still capture every write.

    After concurrent DDL they may not, and the statement's snapshot may have had writes that they lack.
    """
    return all(storage.is_captured(context.gateway.catalog) for storage in substitution.cores.values())


def _run_query(
    context: Context, substitution: Substitution, sql: str, run: _Run, can_retry: bool
) -> Result | None:
    """Run a query that was rewritten to read incremental views, and return its result.

    A faster form that may fail is tried first. None means that the original query must run instead.
    """
    # The form that may fail does not read the view's table, so it plans faster and flushes none of that table's writes.
    for may_fail in (True, False) if can_retry else (False,):
        # A group is dirty, an expression fails for a row that is gone, or the job has replaced the tables.
        with suppress(DataError, ProgrammingError) if can_retry else nullcontext():
            text = substitution.filled(sql, may_fail=may_fail)
            is_new_query = substitution.has_edges and cached_statement(sql).kind is StatementKind.QUERY
            result = run(context, _QUERY.with_text(text) if is_new_query else cached_statement(text))
            if can_retry and "UNION" in sql.upper():  # Its error could follow the first rows.
                result.complete(context.gateway.scratch.path)
            if _is_captured(context, substitution):
                return result
            result.close()
            break
    return None


def _run_write(
    context: Context, substitution: Substitution, sql: str, run: _Run, can_retry: bool
) -> Result | None:
    """Run a write or COPY TO that was rewritten to read incremental views, and return its result.

    None means that the original must run instead. A write runs in a transaction, which concurrent DDL on a view's
    tables aborts.
    """
    statement = cached_statement(substitution.filled(sql, may_fail=False))
    replaced = (
        context.gateway.find_listed(statement.name) if statement.kind is StatementKind.CREATE_TABLE else None
    )
    if replaced is not None and any(
        replaced.key in storage.deltas for storage in substitution.cores.values()
    ):
        return None
    try:
        with nullcontext() if statement.kind is StatementKind.COPY_TO else atomic_block(context):
            # The statements that it runs name tables that no user may read.
            result = run(context.secured(), statement)
            if not _is_captured(context, substitution):
                result.close()
                raise SerializationError(
                    "could not read an incremental materialized view because of concurrent DDL on its tables",
                    hint="Retry the statement.",
                )
    except ProgrammingError:
        if not can_retry:
            raise
        return None
    return result


def _survives_errors(context: Context, *, is_query: bool) -> bool:
    """Return whether the session has no snapshot and no writes that a failing statement would end."""
    transactions, sessions = context.connections.transactions, context.nodes.groups
    if (transaction := transactions.current) is None:
        return True
    has_snapshot = not transaction.isolation.has_statement_snapshots or transactions.snapshots.is_held
    has_written = transaction.implicit or transaction.writers or transaction.write_sets
    return is_query and not (has_snapshot or has_written or (sessions and sessions.begun))


def _with_view_names(plan: Result, form: str, substitution: Substitution) -> Result:
    """Add the views that are used, and the reasons against the others, to the result of EXPLAIN."""
    if form not in ("text", "json"):
        return plan
    rows, names = plan.fetchall(), [*map(_name_of, sorted(substitution.views))]
    unused = {
        _name_of(key): why
        for key, why in sorted(substitution.reasons.items())
        if key not in substitution.views
    }
    added = {name: value for name, value in (("incremental_views", names), ("unused_views", unused)) if value}
    if form == "text":
        rows[1:1] = [(f"  view {name} is not used: {why}",) for name, why in unused.items()]
        rows[1:1] = [(f"  incremental views: {', '.join(names)}",)] if names else []
    else:
        rows = [(json.dumps(json.loads(rows[0][0]) | added, ensure_ascii=False, indent=2),)]
    return Result(plan.columns, plan.tag, rows=rows, plan=plan.plan and plan.plan | added)


def _name_of(view: Key) -> str:
    """Return the name under which EXPLAIN lists a view."""
    return ".".join(view).removeprefix("main.")
