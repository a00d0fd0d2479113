"""Ends what stayed undone in groups because the node that coordinated it is gone, and deadlocks over several of them.

The primary looks for prepared transactions, also in its own database, and finishes changes of definitions. All other
nodes look less often, for groups that the primary does not reach: whoever is first settles one.
Leaves to others: what their outcome is (`duckraft.engine.running.distributed`).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from functools import partial

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.groups.steps import HOME
from duckraft.engine.running.distributed.connections.home import is_primary
from duckraft.engine.running.distributed.connections.sessions import groups_of, sessions_of
from duckraft.engine.running.distributed.definitions.schema_changes import finish
from duckraft.engine.running.distributed.transactions.deadlocks import end_deadlocks
from duckraft.engine.running.distributed.transactions.two_phase_commit import forget_decisions, settle_group

from ..repeating import Repeating

INTERVAL_S = 5.0
DEADLOCKS_S = 1.0
_OTHERS_EVERY, _FORGETS_EVERY = 4, 12
"""Of so many looks."""


class Settling:
    """For one node, until `close`."""

    def __init__(self, database: Database) -> None:
        self._session = database.session()
        self._session.is_counted = False
        self._count = 0
        self._decisions: Mapping[str, Collection[str]] = {}
        self._repeating = Repeating("groups' prepared transactions", self._look, INTERVAL_S)
        self._waiting = database.session()
        self._waiting.is_counted = False
        self._deadlocks = Repeating(
            "groups' deadlocks", partial(end_deadlocks, self._waiting.context), DEADLOCKS_S
        )

    def close(self) -> None:
        """End it. Closing twice is fine."""
        self._repeating.close()
        self._deadlocks.close()
        self._session.close()
        self._waiting.close()

    def _look(self) -> None:
        context = self._session.context
        self._count += 1
        if self._count % _OTHERS_EVERY and not is_primary(context):
            return
        with suppress(Error):  # A group that it needs has no primary now.
            finish(context)
        groups = groups_of(context)
        # Only the primary knows of some.
        has_prepared = bool(groups and context.gateway.transactions.prepared.names)
        for group in [HOME, *groups] if has_prepared else groups:
            with suppress(Error):  # It has no primary now, or somebody else does it.
                settle_group(sessions_of(context), group)
        if groups and not self._count % _FORGETS_EVERY:
            with suppress(Error):
                self._decisions = forget_decisions(sessions_of(context), groups, self._decisions)
