"""A session's plans for the point statements and BEGINs that it repeats, by their exact text.

`pipeline.py` finds out, for each statement anew, what it is, where it runs, and whether it may. That takes longer than
a point statement itself. A cached plan records the outcome together with all that it depends on.
Promises: `try_run` does what `pipeline.py` would, or nothing. It never waits, raises, commits or calls DuckDB, so all
errors are handled in one place, there.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from ..cache import BoundedCache
from ..commands.transactions import try_begin
from ..errors import Error
from ..executor.used_tables import reach_of
from ..lazy import dataclass
from ..parser.statement import Statement
from ..types import Column, Parameters

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..executor.context import Context
    from ..gateway.results.result import Result
    from ..parser.search_path import SearchPath

_CAPACITY = 128
_LONGEST_TEXT = 4096


class Epoch(NamedTuple):
    """What the meaning of a text, and the privilege to run it, depend on. The parts are compared by identity."""

    catalog: Catalog
    names: object
    search_path: SearchPath | None
    settings_version: int
    role: str


@dataclass(frozen=True, slots=True)
class CachedPlan:
    """shown: the text for monitoring. run: takes the parameters followed by `literals`, and gives None to decline.

    columns: of the result. is_exact: whether Arrow made of the result's values is that of DuckDB.
    """

    epoch: Epoch
    shown: str
    run: Callable[[list[Any]], Result | None]
    parameter_count: int = 0
    literals: Sequence[Any] = ()
    is_query: bool = False
    columns: Sequence[Column] = ()
    is_exact: bool = True


class CachedPlans:
    """Those of one session. Used by one thread at a time."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._plans: BoundedCache[str, CachedPlan] = BoundedCache(_CAPACITY)
        self.get = self._plans.get

    def epoch(self) -> Epoch:
        """The present one."""
        gateway = self._context.gateway
        return Epoch(
            gateway.catalog,
            gateway.names_epoch,
            self._context.search_path,
            gateway.settings_version,
            self._context.client.role,
        )

    def learn(self, sql: str, shown: str, before: Epoch, *, has_parameters: bool) -> None:
        """The session has just run a point statement or BEGIN, in DuckDB's SQL. before: the epoch when it began."""
        known, catalog = self._plans.get(sql), before.catalog
        if self._context.execution.has_policies or (known is not None and self._is_current(known.epoch)):
            return
        is_settled = not (
            catalog.uncommitted
            or catalog.pending
            or catalog.standby
            or catalog.resharding.closed
            or any(one.outdated for one in catalog.subscriptions)
        )
        if len(sql) <= _LONGEST_TEXT and is_settled and self._is_current(before):
            with suppress(Error):
                if (plan := self._plan(sql, shown, before, has_parameters=has_parameters)) is not None:
                    self._plans[sql] = plan

    def try_run(self, plan: CachedPlan, parameters: Parameters) -> Result | None:
        """The result; None if the statement has to be dispatched."""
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
            is_lone_query = plan.is_query and context.connections.transactions.current is None
            if not (is_lone_query or cluster.is_primary) or (
                plan.is_query and not context.reads.is_met(cluster)
            ):
                return None
        if plan.is_query and (cache := context.gateway.result_cache) is not None and cache.size_bytes:
            return None
        return plan.run([*given, *plan.literals])

    def _is_current(self, epoch: Epoch) -> bool:
        """Whether it is the present one, and the session has nothing of its own that `pipeline.py` looks after."""
        context, gateway = self._context, self._context.gateway
        return (
            gateway.catalog is epoch.catalog
            and gateway.names_epoch is epoch.names
            and context.search_path is epoch.search_path
            and gateway.settings_version == epoch.settings_version
            and context.catalog_version in (None, epoch.catalog.version)
            and context.client.role == epoch.role
            and context.security.local_in in (None, context.connections.transactions.explicit)
            and context.switches is None
            and context.group_sessions is None
            and context.noted_in is None
            and not (context.kept or context.temporaries or context.on_commit or context.has_own_state)
            and not context.client.is_reader
        )

    def _plan(self, sql: str, shown: str, epoch: Epoch, *, has_parameters: bool) -> CachedPlan | None:
        context = self._context
        if not context.execution.is_point:
            statement = Statement(sql)
            return CachedPlan(epoch, shown, lambda _: try_begin(context, statement))
        from ..executor.dml.point.execution import find_point, try_point  # Late: it needs sqlglot.

        point, literals = find_point(context, sql) or (None, ())
        if point is None or (literals and not has_parameters):  # The next text will have other literals.
            return None
        uses = reach_of(context.gateway, point.table.table.key).uses
        run = partial(try_point, context, epoch.catalog, point, uses, sql)
        is_query = point.verb == "SELECT"
        return CachedPlan(
            epoch,
            shown,
            run,
            point.parameter_count,
            literals,
            is_query,
            point.columns,
            point.has_plain_output,
        )
