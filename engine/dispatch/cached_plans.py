"""A session caches plans for the short statements that it repeats, by their exact text.

`pipeline.py` classifies, routes and authorizes every statement from scratch, which takes longer than a point statement
itself. A cached plan records the outcome together with everything that it depends on. It does what the pipeline would,
or declines without an effect. It has one or both of two forms, and an event loop can run either:

- A function that never waits, raises or calls DuckDB.
- A task (`engine/tasks.py`) that may wait for a key's lock, for its commit or for a replication group.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from .. import interruption, node_requests
from ..cache import BoundedCache
from ..commands import transactions
from ..errors import Error
from ..executor.layout_changes import MovedError
from ..executor.remote.failover_wait import is_no_primary_error
from ..executor.remote.session import primary_changed
from ..executor.used_tables import reach_of
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..monitoring.recorder import recording
from ..parser.statement import Statement
from ..parser.transaction import Commit
from ..tasks import BLOCKING, Task
from ..types import Column, Parameters
from .referencing_writes import answer_lock_referenced
from .transaction_scope import abort_for

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..executor.context import Context
    from ..parser.search_path import SearchPath

_CAPACITY = 128
_MAX_SQL_CHARS = 16_384
_RETRIED_SQLSTATES = frozenset({"40001", "25P02", "57P03"})
"""A failover or DuckDB restart ends an autocommit write with these SQLSTATEs. The pipeline then reroutes it."""


class Epoch(NamedTuple):
    """An `Epoch` is the state on which a statement's meaning and privileges depend. Objects compare by identity."""

    catalog: Catalog
    names: object
    search_path: SearchPath | None
    settings_version: int
    role: str


@dataclass(slots=True)
class CachedPlan:
    """A `CachedPlan` runs one statement without the pipeline.

    `shown` is the text for monitoring. `run` and `task` take the parameters followed by `literals`, and return None to
    decline. `columns` describes the result. `is_exact` says that converting its values to Arrow gives the same as
    DuckDB would. `is_routed` says that a group runs it, so this node need not be the primary.
    """

    epoch: Epoch
    sql: str
    shown: str
    run: Callable[[list[Any]], Result | None] | None = None
    task: Callable[[list[Any]], Task[Result | None]] | None = None
    parameter_count: int = 0
    literals: Sequence[Any] = ()
    is_query: bool = False
    columns: Sequence[Column] = ()
    is_exact: bool = True
    is_routed: bool = False


class CachedPlans:
    """`CachedPlans` is the plan cache of one session. Only one thread may use it at a time."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._plans: BoundedCache[str, CachedPlan] = BoundedCache(_CAPACITY)
        self.get = self._plans.get

    def epoch(self) -> Epoch:
        """Return the state that cached plans depend on: catalog, object names, search path, settings and role."""
        gateway = self._context.gateway
        return Epoch(
            gateway.catalog,
            gateway.names_epoch,
            self._context.search_path,
            gateway.settings.version,
            self._context.client.role,
        )

    def learn(self, sql: str, shown: str, before: Epoch, parameters: Parameters, result: Result) -> None:
        """Cache a plan for SQL that has just run, if it is by primary key, goes to one group, or is BEGIN or COMMIT.

        Nothing is cached if the catalog or session state has changed since `before`, or row-level security applied.
        """
        context, execution = self._context, self._context.execution
        may_be_routed = execution.was_known and bool(parameters) and context.group_sessions is not None
        if not (execution.is_point or may_be_routed or result.tag in ("BEGIN", "COMMIT")):
            return
        known = self._plans.get(sql)
        if execution.has_policies or (known is not None and self._is_current(known.epoch)):
            return
        if len(sql) <= _MAX_SQL_CHARS and _allows_caching(before.catalog) and self._is_current(before):
            with suppress(Error):
                if (plan := _plan(context, before, sql, shown, parameters, result)) is not None:
                    self._plans[sql] = plan

    def for_request(self, request: node_requests.Request) -> CachedPlan | None:
        """Return a fast path plan for another node's request, such as a two-phase commit step, or else None."""
        context, sql = self._context, request.sql
        if (plan := self._plans.get(sql)) is not None or context.gateway.groups is not None:
            return None if request.hints else plan
        if type(request) is node_requests.Execute or not _allows_caching((epoch := self.epoch()).catalog):
            return None
        match request:
            case node_requests.Prepare(name) if (
                context.connections.transactions.is_in_memory and not context.has_changed_names
            ):
                return CachedPlan(epoch, sql, sql, task=lambda _: transactions.prepare(context, name))
            case node_requests.EndPrepared(name, commits):
                return CachedPlan(
                    epoch, sql, sql, task=lambda _: transactions.end_prepared(context, name, commits=commits)
                )
            case node_requests.LockReferenced(data):
                return CachedPlan(
                    epoch, sql, sql, lambda _: answer_lock_referenced(context, data, may_block=False)
                )
            case node_requests.Validate():
                return CachedPlan(
                    epoch, sql, sql, lambda _: transactions.release_commits(context), is_query=True
                )
            case node_requests.DataVersion():
                return CachedPlan(
                    epoch, sql, sql, lambda _: transactions.data_version(context), is_query=True
                )
        return None

    def arguments(self, plan: CachedPlan, parameters: Parameters) -> list[Any] | None:
        """Return a cached plan's arguments, its parameters and literals, or None if it is stale or cannot run now."""
        context, given = self._context, parameters or ()
        if (
            type(given) not in (list, tuple)
            or len(given) != plan.parameter_count
            or not self._is_current(plan.epoch)
        ):
            return None
        if (cluster := context.gateway.cluster) is not None:
            if not context.at_primary.is_idle or context.at_primary.has_lost_locks:
                return None
            is_autocommit_query = plan.is_query and context.connections.transactions.current is None
            if not plan.is_routed and (
                not (is_autocommit_query or cluster.is_primary)
                or (plan.is_query and not context.reads.is_met(cluster))
            ):
                return None
        if plan.is_query and (cache := context.gateway.result_cache) is not None and cache.size_bytes:
            return None
        return [*given, *plan.literals]

    def run_guarded(self, plan: CachedPlan, task: Task[Result | None]) -> Task[Result | None]:
        """Run a cached plan's coroutine and return its result, or None if the general path must retry the statement.

        Other errors abort the transaction, and are raised in a thread rather than the event loop.
        """
        context, sessions = self._context, self._context.group_sessions
        is_autocommit = context.connections.transactions.current is None
        is_local = not plan.is_routed and not (sessions is not None and sessions.begun)
        try:
            if context.gateway.monitor.traces is None:
                result = yield from task
            else:
                with recording(context.execution):
                    result = yield from task
            if result is None:
                interruption.check()
            return result
        except MovedError:
            return None
        except Error as error:
            if is_autocommit and is_local and error.is_undone and error.sqlstate in _RETRIED_SQLSTATES:
                return None
            yield BLOCKING
            failure = primary_changed() if is_local and is_no_primary_error(error) else error
            raise abort_for(context, Statement(plan.sql), failure) or failure from None
        except BaseException as error:
            abort_for(context, Statement(plan.sql), error)
            raise

    def _is_current(self, epoch: Epoch) -> bool:
        """Return whether cached plans are usable: catalog, search path, settings and role are still as in `epoch`.

        Session state such as temporary tables also rules them out.
        """
        context, gateway = self._context, self._context.gateway
        return (
            gateway.catalog is epoch.catalog
            and gateway.names_epoch is epoch.names
            and context.search_path is epoch.search_path
            and gateway.settings.version == epoch.settings_version
            and context.catalog_version in (None, epoch.catalog.version)
            and context.client.role == epoch.role
            and context.security.local_in in (None, context.connections.transactions.current)
            and context.switches is None
            and (context.group_sessions is None or not context.group_sessions.holds_snapshot)
            and context.temporaries_recorded_in is None
            and not (
                context.emulated_settings or context.temporaries or context.on_commit or context.has_own_state
            )
            and not context.client.is_reader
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
        or any(one.outdated for one in catalog.subscriptions)
    )


def _plan(
    context: Context, epoch: Epoch, sql: str, shown: str, parameters: Parameters, result: Result
) -> CachedPlan | None:
    """Build a reusable plan for BEGIN, COMMIT, or a statement by primary key or for one group; else None."""
    if context.execution.is_point and result.tag != "COMMIT":
        return _point_plan(context, epoch, sql, shown, has_parameters=bool(parameters))
    statement, make = Statement(sql), partial(CachedPlan, epoch, sql, shown)
    if result.tag == "BEGIN":
        return make(lambda _: transactions.try_begin(context, statement))
    if result.tag == "COMMIT":
        return make(task=lambda _: _commit(context)) if statement.control == Commit(chain=False) else None
    from ..cluster.distributed.routed_plans import routed_plan  # Imported lazily: few databases have groups.

    if (task := routed_plan(context, epoch.catalog, statement, result.columns)) is None:
        return None
    is_query = bool(result.columns)
    return make(
        task=task,
        parameter_count=len(parameters or ()),
        is_query=is_query,
        columns=result.columns,
        is_exact=not is_query,
        is_routed=True,
    )


def _point_plan(
    context: Context, epoch: Epoch, sql: str, shown: str, *, has_parameters: bool
) -> CachedPlan | None:
    """Build the cached plan for a statement by primary key, or return None if its text cannot be reused."""
    # Imported lazily: it needs sqlglot.
    from ..executor.dml.point.execution import find_point, try_point, write_task

    point, literals = find_point(context, sql) or (None, ())
    if point is None or (literals and not has_parameters):  # The next text will have other literals.
        return None
    bound = context, epoch.catalog, point, reach_of(context.gateway, point.table.table.key).uses, sql
    is_query = point.verb == "SELECT"
    return CachedPlan(
        epoch,
        sql,
        shown,
        partial(try_point, *bound),
        None if is_query else partial(write_task, *bound),
        point.parameter_count,
        literals,
        is_query,
        point.columns,
        point.has_plain_output,
    )


def _commit(context: Context) -> Task[Result | None]:
    """Commit a transaction whose local writes are all in memory, or return None to leave it to the pipeline."""
    own, sessions = context.connections.transactions, context.group_sessions
    if not own.is_in_memory or context.has_changed_names:
        return None
    if sessions is not None and sessions.begun:
        # Imported lazily: few databases have groups.
        from ..cluster.distributed.transactions.transaction_control import commit

        yield from commit(context, sessions, own.open())
    else:
        yield from own.commit_task()
    return Result((), "COMMIT")
