"""Tells whether the state of a session prevents it from running a point statement, and why."""

from __future__ import annotations

from ...adapter.returning import Texts
from ...adapter.settings import without_time
from ...executor import derived_tables
from ...executor.context import Context
from ...gateway.results.exact import are_unchanged
from ...gateway.results.query_start import AlwaysArrow, ArrowToEncode
from ...node_requests import Hint
from ...parser.isolation import Isolation
from ...settings import FAST_PATH
from ...transactions.transaction import State
from ..returning import needs_exact, wants_exact
from .compiler import PointPlan


def fallback_reason(context: Context, plan: PointPlan, sql: str) -> str:
    """Return why the session cannot run a plan on the primary key fast path now, or "" if it can."""
    if context.settings.own.get(FAST_PATH) == "off":
        return f"{FAST_PATH} is off"
    settings = context.connections.nondefault_settings()
    if not context.plans_are_shared or (settings and (plan.is_zoned or without_time(settings))):
        return "the session has macros or settings that may change its meaning"
    if plan.columns and (context.settings.emulated or _needs_arrow(context, plan, sql)):
        return "the session wants the result in a form that only DuckDB gives"
    catalog = context.gateway.catalog
    may_be_derived = (catalog.subscriptions or catalog.options) and plan.verb != "SELECT"
    if may_be_derived and derived_tables.is_write_protected(context, plan.table.table):
        return "the table is a mirror or a materialized view"
    transactions = context.connections.transactions
    watches = transactions.shared.watches
    if watches.all and plan.verb != "SELECT" and watches.covers(plan.table.table.key):
        return "resharding must catch up with the table's writes"
    if (transaction := transactions.current) is None:
        return ""
    if transaction.state is not State.ACTIVE or transaction.failure is not None or transactions.is_remote:
        return "the transaction has failed"
    if transaction.isolation is Isolation.REPEATABLE_READ or transactions.snapshots.is_held:
        return "the transaction reads a snapshot"
    if transaction.writers and (plan.assigned or plan.verb == "DELETE"):
        return "the transaction has already written in DuckDB"
    if transaction.isolation is Isolation.SERIALIZABLE and plan.verb == "SELECT":
        return "a SERIALIZABLE query locks its shard"
    return ""


def is_utc(context: Context) -> bool:
    """Return whether a session that may use the fast path has the time zone UTC."""
    return not context.connections.nondefault_settings()


def _needs_arrow(context: Context, plan: PointPlan, sql: str) -> bool:
    """Return whether the session wants these result columns as Arrow or text from DuckDB."""
    if plan.verb != "SELECT":
        returned = context.returning_as_arrow
        is_encoded = isinstance(returned, ArrowToEncode) or Hint.TAKES_VALUES in context.call.request.hints
        if is_encoded and are_unchanged(plan.columns, []):
            return False  # A point write has no value that Python cannot represent.
        return (
            needs_exact(returned, plan.columns) and wants_exact(returned, sql, plan.table.table) is not None
        )
    wants = context.call.wants_arrow
    return wants is not None and isinstance(wants, AlwaysArrow | Texts) and bool(wants(plan.columns))
