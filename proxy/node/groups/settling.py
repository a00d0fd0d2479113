"""Ends what stayed undone in groups because the node that coordinated it is gone, and deadlocks over several of them.

Every node does it for prepared transactions: whoever is first settles one, and the others find nothing. The primary
does it for its own database, and finishes changes of definitions.
Leaves to others: what their outcome is (`duckraft.engine.running.grouped`).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from functools import partial

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.groups.steps import HOME
from duckraft.engine.running.grouped.altering import finish
from duckraft.engine.running.grouped.committing import forget_decisions, settle_group
from duckraft.engine.running.grouped.deadlocks import end_deadlocks
from duckraft.engine.running.grouped.sessions import groups_of, sessions_of

from ..repeating import Repeating

INTERVAL_S = 5.0
DEADLOCKS_S = 1.0
_FORGETS_EVERY = 12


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
        with suppress(Error):  # A group that it needs has no primary now.
            finish(context)
        groups = groups_of(context)
        # Only the primary knows of some.
        has_prepared = bool(groups and context.gateway.transactions.prepared.names)
        for group in [HOME, *groups] if has_prepared else groups:
            with suppress(Error):  # It has no primary now, or somebody else does it.
                settle_group(sessions_of(context), group)
        self._count += 1
        if groups and not self._count % _FORGETS_EVERY:
            with suppress(Error):
                self._decisions = forget_decisions(sessions_of(context), groups, self._decisions)
