"""These stages enforce privileges and policies.

Requests from other nodes were already checked there, and are answered immediately.
"""

from __future__ import annotations

from functools import partial

from ..adapter import duck
from ..commands.transactions import data_version
from ..dml import listed_rows
from ..executor import layout_changes
from ..executor.context import Context, Handler
from ..executor.privileges import permission
from ..executor.queries import fragments
from ..executor.queries.asof_joins import check_asof_joins
from ..executor.translations import is_outdated
from ..executor.uncommitted_ddl import uncommitted_access, wait_for_ddl
from ..gateway.results.result import Result
from ..node_requests import Call, DataVersion, Handover, LockReferenced
from ..parser import nesting_limits
from ..parser.statement import Statement
from ..parser.value_lists import MIN_LIST_CHARS
from ..types import Parameters
from .group_writes import answer_lock_referenced


def authorize(proceed: Handler, context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Check a statement's nesting depth and the client's privileges, and then run it through the later stages.

    Other nodes' requests are answered here, and a write with a long list of values gets them as Arrow instead.
    """
    sql = statement.written
    if is_outdated(context.call.translated, context.gateway.catalog, statement):
        raise layout_changes.OutdatedTranslationError
    if sql == context.call.request.sql and (answer := _serve_node_request(context)) is not None:
        return answer
    if len(sql) >= MIN_LIST_CHARS:

        def run(short: Statement, given: Parameters) -> Result:
            _check(context, short)
            return proceed(context, short, given)

        if (result := listed_rows.run_listed(context, sql, parameters, run)) is not None:
            return result
    _check(context, statement)
    return proceed(context, statement, parameters)


def apply_policies(
    proceed: Handler, context: Context, statement: Statement, parameters: Parameters
) -> Result:
    """Run a statement, rewritten to enforce row-level security. Reject DDL that would break a policy."""
    catalog, admitted = context.gateway.catalog, context.connections.transactions.definitions.admitted_version
    if (
        catalog.uncommitted is not None
        and catalog.version != admitted
        and uncommitted_access(context, catalog)
    ):
        raise layout_changes.MovedError
    if not catalog.access.row_security or context.call.is_secured:
        return proceed(context, statement, parameters)
    # Imported lazily: few databases have policies.
    from ..row_security import dependencies, enforcement

    if statement.verb in ("CREATE", "ALTER", "DROP"):
        dependencies.check_ddl(context, statement)
    inner = statement.explained if statement.verb == "EXPLAIN" else statement
    if (secured := enforcement.apply_policies(context, inner, parameters)) is None:
        return proceed(context, statement, parameters)
    # The policies may name further tables.
    run = partial(enforcement.run_secured, partial(wait_for_ddl, proceed), context, secured)
    if inner is statement:
        return enforcement.restore_column_names(context, run(), statement, parameters)
    from ..commands.restricted_explain import explain_secured

    return explain_secured(context, statement, secured, run)


def _check(context: Context, statement: Statement) -> None:
    """Raise errors.Error if a statement nests too deeply or has an unsupported join, or the client lacks privileges."""
    nesting_limits.check(statement.written, lambda sql: duck.parse(context.connections.gateway, sql))
    permission.authorize(context, statement)
    check_asof_joins(context, statement)


def _serve_node_request(context: Context) -> Result | None:
    """Execute another node's request and return its result, or None if it runs like a client's statement."""
    match context.call.request:
        case Call(data):
            # Imported lazily: few databases are replication groups.
            from ..gateway.participants.requests import answer

            return answer(context.gateway, context.connections, data)
        case LockReferenced(data):
            return answer_lock_referenced(context, data, may_block=True)
        case Handover(data):
            from ..cluster.distributed.handover import take_over

            return take_over(context, data)
        case DataVersion():
            return data_version(context)
        case request:
            return None if request.parameters else fragments.run_fragment(context, request.sql)
