"""Gives a session's handles their cached plans, for as long as these are valid."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from .. import node_requests
from ..cache import BoundedCache
from ..commands import transactions
from ..errors import Error
from ..executor.context import Context, parsed_statement
from ..executor.handles import MAX_PLANNED_CHARS, CachedPlan, Handle, Stamp
from ..executor.privileges import permission
from ..executor.translations import has_same_definitions
from ..executor.used_tables import reach_of
from ..gateway.catalog_cache import ShapePart
from ..gateway.results.result import Result
from ..parser.transaction import Commit
from ..tasks import Task
from ..types import Column, Parameters
from .frontend import may_need_resolution
from .group_writes import answer_lock_referenced

if TYPE_CHECKING:
    from ..catalog.model import Catalog

_CAPACITY, _REQUESTED_CAPACITY = 256, 32
_NAMING_STRINGS = ShapePart[list[int]]()


class CachedPlans:
    """`CachedPlans` has the plans of one session, by shape and role. Only one thread may use it at a time."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._plans: BoundedCache[tuple[str, str], CachedPlan] = BoundedCache(_CAPACITY)
        self._requested: BoundedCache[str, Handle] = BoundedCache(_REQUESTED_CAPACITY)
        self._stamp = Stamp(context.gateway.catalog, None, 0, 0, 0)

    def stamp(self) -> Stamp:
        """Return the current stamp. It is the same object until anything that it covers has changed."""
        stamp, context, gateway = self._stamp, self._context, self._context.gateway
        if (
            stamp.catalog is not gateway.catalogs.current
            or stamp.names is not gateway.names_epoch
            or stamp.temporaries_revision != context.temporaries.revision
            or stamp.settings_version != context.connections.settings_version
            or stamp.settings_revision != context.settings.revision
        ):
            stamp = self._stamp = Stamp(
                gateway.catalog,
                gateway.names_epoch,
                context.temporaries.revision,
                context.connections.settings_version,
                context.settings.revision,
            )
            self._plans.clear()
        return stamp

    def find(self, handle: Handle, parameters: Parameters) -> CachedPlan | None:
        """Return the plan by which a statement may run now, or None if it has to pass the pipeline."""
        context, stamp, plan = self._context, self.stamp(), handle.plan
        role = context.security.client.role
        if plan is None or plan.stamp is not stamp or plan.role != role:
            plan = self._plans.get((handle.shape, role))
            if plan is None or any(handle.literals[at] != text for at, text in plan.fixed.items()):
                return None
            if handle.translated is not None and not has_same_definitions(
                handle.translated.catalog, stamp.catalog
            ):
                return None  # The pipeline finds out whether the translation is outdated.
            handle.plan = plan
        given = parameters or ()
        if (
            type(given) not in (list, tuple)
            or len(given) != plan.parameter_count
            or not self._is_plain(stamp)
        ):
            return None
        if (cluster := context.gateway.cluster) is not None:
            nodes = context.nodes
            if not nodes.at_primary.is_idle or nodes.at_primary.has_lost_locks:
                return None
            is_autocommit_query = plan.is_query and context.connections.transactions.current is None
            if not plan.is_routed and (
                not (is_autocommit_query or cluster.is_primary)
                or (plan.is_query and not nodes.reads.is_met(cluster))
            ):
                return None
        if plan.is_query and (cache := context.gateway.result_cache) is not None and cache.size_bytes:
            return None
        return plan

    def learn(self, handle: Handle, stamp: Stamp, role: str, parameters: Parameters, result: Result) -> None:
        """Make a plan from what the pipeline has just done for a statement that began under this stamp and role.

        There are plans for BEGIN and COMMIT, statements by primary key, and those for one shard or one group.
        """
        context, execution = self._context, self._context.execution
        handle.stamp = stamp if execution.is_batch and self._is_plain(stamp) else None
        if not (execution.was_known or result.tag in ("BEGIN", "COMMIT")) or not handle.shape:
            return
        known = handle.plan
        # The literals of a select list show in its columns, and a group's result must have those of the plan.
        if (
            known is not None
            and (known.stamp, known.role) == (stamp, role)
            and (not known.is_routed or known.columns == result.columns)
        ):
            return
        if not isinstance(given := parameters or (), list | tuple) or not _allows_caching(stamp.catalog):
            return
        with suppress(Error):
            plan = _plan(context, stamp, handle, given, result) if self._is_plain(stamp) else None
            if plan is not None and self.stamp() is stamp:
                plan.role, plan.fixed = role, {**_naming_literals(context, handle), **plan.fixed}
                handle.plan = self._plans[handle.shape, role] = plan

    def for_request(self, request: node_requests.Request) -> Handle:
        """Return a handle for another node's request. A step of a snapshot or a commit has a plan at once."""
        if type(request) is node_requests.Execute and len(request.sql) <= MAX_PLANNED_CHARS:
            if (handle := self._requested.get(request.sql)) is None:
                handle = self._requested[request.sql] = Handle(request.sql)
            return handle
        context, handle, stamp = self._context, Handle(request.sql), self.stamp()
        if context.gateway.groups is not None:
            return handle
        plan = CachedPlan(stamp, context.client.role)
        match request:
            case node_requests.Prepare(name) if (
                context.connections.transactions.is_in_memory and not context.transaction.has_changed_names
            ):
                plan.task = lambda *_: transactions.prepare(context, name)
            case node_requests.EndPrepared(name, commits):
                plan.task = lambda *_: transactions.end_prepared(context, name, commits=commits)
            case node_requests.LockReferenced(data):
                plan.run = lambda *_: answer_lock_referenced(context, data, may_block=False)
            case node_requests.Macros():
                rows = [
                    (definition.schema, definition.name)
                    for definition in stamp.catalog.definitions
                    if definition.key[:2] == ("MACRO", "main")
                ]
                columns = [Column(name, "VARCHAR") for name in ("schema_name", "function_name")]
                plan.run, plan.is_query = (
                    lambda *_: Result(columns, "SELECT", rows=rows, kept_rows=len(rows)),
                    True,
                )
            case node_requests.Validate():
                plan.run, plan.is_query = lambda *_: transactions.release_commits(context), True
            case node_requests.DataVersion():
                plan.run, plan.is_query = lambda *_: transactions.data_version(context), True
        if (plan.run or plan.task) and _allows_caching(stamp.catalog):
            handle.plan = plan
        return handle

    def _is_plain(self, stamp: Stamp) -> bool:
        """Return whether the session has none of the state that only the pipeline honors, such as temporary tables."""
        context = self._context
        settings, security, groups = context.settings, context.security, context.nodes.groups
        return (
            settings.catalog_version in (None, stamp.catalog.version)
            and settings.switches is None
            and security.local_in in (None, context.connections.transactions.current)
            and (groups is None or not groups.holds_snapshot)
            and not (
                settings.emulated or security.client.is_reader or context.temporaries.may_affect_statements
            )
        )


def _allows_caching(catalog: Catalog) -> bool:
    """Return whether plans may be cached for a catalog.

    They may not during unfinished DDL, on a standby, or with tables closed for resharding or an outdated mirror.
    """
    return not (
        catalog.uncommitted
        or catalog.pending
        or catalog.standby
        or catalog.resharding.closed
        or any(subscription.outdated for subscription in catalog.subscriptions)
    )


def _naming_literals(context: Context, handle: Handle) -> dict[int, str]:
    """Return the literals, by position, on which a statement's privileges or resolved names may depend."""
    strings = [(at, text) for at, text in enumerate(handle.literals) if text[0] == "'"]
    is_unchecked = context.gateway.access.is_unrestricted(context.client)
    if not strings or (is_unchecked and not may_need_resolution(context, handle.sql)):
        return {}
    naming = _NAMING_STRINGS.cached(
        context.gateway, handle.sql, partial(permission.naming_strings, handle.shape)
    )
    return dict(strings[at] for at in naming)


def _plan(
    context: Context, stamp: Stamp, handle: Handle, parameters: Sequence[Any], result: Result
) -> CachedPlan | None:
    """Build the plan for a statement that has just run, or return None if it has none. Raises errors.Error."""
    execution = context.execution
    if result.tag in ("BEGIN", "COMMIT"):
        return _transaction_plan(stamp, handle, result.tag)
    if execution.routed_sql:
        from .query_plans import query_plan  # Imported lazily: it needs sqlglot.

        return query_plan(context, stamp, handle, parameters, result)
    if execution.has_policies:
        return None
    if execution.is_point:
        return _point_plan(context, stamp, handle)
    return (
        None
        if context.nodes.groups is None or result.columns
        else _group_plan(context, stamp, handle, parameters)
    )


def _transaction_plan(stamp: Stamp, handle: Handle, tag: str) -> CachedPlan | None:
    """Build the plan for a BEGIN or a plain COMMIT."""
    statement, fixed = parsed_statement(handle.sql), dict(enumerate(handle.literals))
    if tag == "BEGIN":
        return CachedPlan(
            stamp, run=lambda context, *_: transactions.try_begin(context, statement), fixed=fixed
        )
    return CachedPlan(stamp, task=_commit) if statement.control == Commit(chain=False) else None


def _point_plan(context: Context, stamp: Stamp, handle: Handle) -> CachedPlan | None:
    """Build the plan for a statement by primary key, or return None if it may have to block."""
    # Imported lazily: it needs sqlglot.
    from ..dml.point.execution import find_point, try_point, write_task

    if (point := find_point(context, handle.sql)) is None:
        return None
    uses, is_query = reach_of(context.gateway, point.table.table.key).uses, point.verb == "SELECT"

    def bound(run: Callable[..., Any]) -> Callable[[Context, Handle, Sequence[Any]], Any]:
        return lambda context, handle, parameters: run(
            context, stamp.catalog, point, uses, handle.sql, [*parameters, *handle.literal_values]
        )

    return CachedPlan(
        stamp,
        run=bound(try_point),
        task=None if is_query else bound(write_task),
        parameter_count=point.parameter_count,
        fixed=point.fixed,
        is_query=is_query,
        columns=point.columns,
        is_exact=point.has_plain_output,
    )


def _group_plan(
    context: Context, stamp: Stamp, handle: Handle, parameters: Sequence[Any]
) -> CachedPlan | None:
    """Build the plan that sends a write by key straight to its replication group, or return None."""
    from ..cluster.distributed.routed_plans import routed_write  # Imported lazily: few databases have groups.

    if (send := routed_write(context, stamp.catalog, parsed_statement(handle.sql))) is None:
        return None
    return CachedPlan(
        stamp,
        task=lambda context, handle, parameters: send(
            context, parsed_statement(handle.sql), handle.literals, list(parameters)
        ),
        parameter_count=len(parameters),
        is_routed=True,
    )


def _commit(context: Context, *_: object) -> Task[Result | None]:
    """Commit a transaction whose local writes are all in memory, or return None to leave it to the pipeline."""
    own, sessions = context.connections.transactions, context.nodes.groups
    if not own.is_in_memory or context.transaction.has_changed_names:
        return None
    if sessions is not None and sessions.begun:
        # Imported lazily: few databases have groups.
        from ..cluster.distributed.transactions.transaction_control import commit

        yield from commit(context, sessions, own.open())
    else:
        yield from own.commit_task()
    return Result((), "COMMIT")
