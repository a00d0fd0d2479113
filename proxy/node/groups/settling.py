"""Ends what stayed undone in groups because the node that coordinated it is gone, and deadlocks over several of them.

The primary looks for prepared transactions, also in its own database, and finishes changes of definitions. All other
nodes look less often, for groups that the primary does not reach: whoever is first settles one.
Leaves to others: what their outcome is (`duckraft.engine.cluster.distributed`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from functools import partial

from duckraft.engine.cluster.distributed.connections.metadata_group import is_primary
from duckraft.engine.cluster.distributed.ddl.schema_changes import finish
from duckraft.engine.cluster.distributed.transactions.commit_driver import forget_decisions, settle_group
from duckraft.engine.cluster.distributed.transactions.deadlocks import RECOVERY, end_deadlocks
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.executor.context import Context
from duckraft.engine.executor.remote.group_sessions import groups_of, sessions_of
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.transactions.distributed.steps import HOME

from ..repeating import Repeating
from .condition import Condition, condition_of

INTERVAL_S = 5.0
DEADLOCKS_S = 1.0
_OTHERS_S, _FORGETS_S = 20.0, 60.0
_EAGER_S, _EAGER_INTERVAL_S = 10.0, 0.25
"""After a failure, the primary looks so often for so long: writers may be waiting."""


class Settling:
    """For one node, until `close`. condition: of a group by its name; raises errors.Error."""

    def __init__(
        self, database: Database, condition: Callable[[str], Condition] = lambda _: Condition()
    ) -> None:
        self._condition = condition
        self._eager_until_s = 0.0
        self._looked_s = self._forgot_s = time.monotonic()
        self._decisions: Mapping[str, Collection[str]] = {}
        self._sessions = [database.session(Client(application=name)) for name in ("", RECOVERY, "")]
        for session in self._sessions:
            session.is_counted = False
        settling, finishing, waiting = (session.context for session in self._sessions)
        # Each in its own thread: DDL waits for the locks of prepared transactions.
        self._recovering: list[Repeating] = []
        self._recovering += [
            Repeating("groups' prepared transactions", partial(self._settle, settling), INTERVAL_S),
            Repeating("groups' definitions", partial(self._finish, finishing), INTERVAL_S),
        ]
        self._deadlocks = Repeating("groups' deadlocks", partial(end_deadlocks, waiting), DEADLOCKS_S)

    def hurry(self) -> None:
        """A process may have failed, or this node has become the primary. Returns at once."""
        self._eager_until_s = time.monotonic() + _EAGER_S
        for one in self._recovering:
            one.wake()

    def close(self) -> None:
        """End it. Closing twice is fine."""
        for one in (*self._recovering, self._deadlocks):
            one.close()
        for session in self._sessions:
            session.close()

    def _settle(self, context: Context) -> None:
        now_s = time.monotonic()
        is_eager = is_primary(context) and now_s < self._eager_until_s
        for one in self._recovering:
            one.interval_s = _EAGER_INTERVAL_S if is_eager else INTERVAL_S
        if now_s < self._looked_s + _OTHERS_S and not is_primary(context):
            return
        self._looked_s, groups = now_s, groups_of(context)
        for group in [HOME, *groups] if groups else ():
            with suppress(Error):  # It has no primary now, or somebody else does it.
                found = condition_of(context.gateway) if group == HOME else self._condition(group)
                if found.has_prepared:
                    settle_group(sessions_of(context), group, orphans=found.orphans)
        if groups and now_s > self._forgot_s + _FORGETS_S and is_primary(context):
            self._forgot_s = now_s
            with suppress(Error):
                self._decisions = forget_decisions(sessions_of(context), groups, self._decisions)

    def _finish(self, context: Context) -> None:
        with suppress(Error):  # A group that it needs has no primary now.
            finish(context)
