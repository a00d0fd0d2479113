"""Recovery finishes work that a failed coordinator left in groups, and breaks deadlocks across groups.

The primary searches for prepared transactions, including those in its own database, and finishes interrupted DDL. The
other nodes search less often, to cover groups that the primary cannot reach. The first node to find a transaction
resolves it. `duckraft.engine.cluster.distributed` determines the outcome.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from functools import partial

from duckraft.engine.api import Client, Context, Database
from duckraft.engine.errors import Error
from duckraft.engine.node_api import (
    DECISION_RETENTION_S,
    HOME,
    RECOVERY,
    break_deadlocks,
    finish,
    forget_decisions,
    groups_of,
    is_primary,
    resolve_abandoned,
)

from ..periodic_task import PeriodicTask
from .condition import Condition, condition_of

INTERVAL_S = 5.0
DEADLOCKS_S = 0.25
_SWEEP_WAIT_MS = 1000
_REPLICA_INTERVAL_S = 20.0
_EAGER_S, _EAGER_INTERVAL_S = 10.0, 0.25
"""After a failure, the primary polls for this long at this shorter interval, because writers may be waiting."""


class GroupRecovery:
    """`GroupRecovery` runs one node's recovery and deadlock detection threads until `close`.

    `condition` returns the `Condition` of the named group, or raises errors.Error.
    """

    def __init__(
        self, database: Database, condition: Callable[[str], Condition] = lambda _: Condition()
    ) -> None:
        self._condition = condition
        self._eager_until_s = 0.0
        self._polled_at_s = self._purged_at_s = time.monotonic()
        self._decisions: Mapping[str, Collection[str]] = {}
        self._sessions = [database.session(Client(application=name)) for name in ("", RECOVERY, "")]
        for session in self._sessions:
            session.is_counted = False
        settling, finishing, waiting = (session.context for session in self._sessions)
        # Each task has its own thread, because DDL waits for the locks of prepared transactions.
        self._recovering: list[PeriodicTask] = []
        self._recovering += [
            PeriodicTask(
                "groups' prepared transactions", partial(self._resolve_prepared, settling), INTERVAL_S
            ),
            PeriodicTask("groups' definitions", partial(self._finish_ddl, finishing), INTERVAL_S),
        ]
        self._deadlocks = PeriodicTask("groups' deadlocks", partial(break_deadlocks, waiting), DEADLOCKS_S)

    def wake(self) -> None:
        """Wake the threads that resolve prepared transactions and interrupted DDL, without blocking.

        The primary then polls faster for a while. Call this after a suspected failure or this node's promotion.
        """
        self._eager_until_s = time.monotonic() + _EAGER_S
        for task in self._recovering:
            task.wake()

    def close(self) -> None:
        """Stop the threads and close their sessions. This is idempotent."""
        for task in (*self._recovering, self._deadlocks):
            task.close()
        for session in self._sessions:
            session.close()

    def _resolve_prepared(self, context: Context) -> None:
        """Resolve abandoned prepared transactions in all groups, and periodically purge old commit decisions."""
        now_s = time.monotonic()
        is_eager = is_primary(context) and now_s < self._eager_until_s
        for task in self._recovering:
            task.interval_s = _EAGER_INTERVAL_S if is_eager else INTERVAL_S
        if now_s < self._polled_at_s + _REPLICA_INTERVAL_S and not is_primary(context):
            return
        self._polled_at_s, groups = now_s, groups_of(context.session)
        for group in [HOME, *groups] if groups else ():
            with suppress(Error):  # The group has no primary, or another node is resolving it.
                found = condition_of(context.gateway) if group == HOME else self._condition(group)
                if found.has_prepared:
                    resolve_abandoned(context.nodes.in_groups(), group, orphans=found.orphans)
        if groups and now_s > self._purged_at_s + DECISION_RETENTION_S and is_primary(context):
            with suppress(Error):
                self._decisions = forget_decisions(context.nodes.in_groups(), groups, self._decisions)
            self._purged_at_s = time.monotonic()

    def _finish_ddl(self, context: Context) -> None:
        """Finish interrupted DDL in the groups. Errors are ignored, since the next round retries."""
        with suppress(Error):  # A group that the DDL needs has no primary.
            catalog = context.gateway.catalog
            is_pending = any(table.change for table in catalog.grouped.values())
            if is_pending or catalog.strays:
                # All DDL waits behind this, which a leftover table is not worth.
                self._sessions[1].execute(f"SET lock_timeout = '{0 if is_pending else _SWEEP_WAIT_MS}ms'")
                finish(context)
