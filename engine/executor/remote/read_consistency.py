"""How up to date the reads of a session are that run on its own node of a cluster.

Promises: a read begins when this node shows what its level says (`gateway.consistency`). Whatever the session
has changed by way of the primary is part of that, but for WEAK.
Leaves to others: which statements read (`cluster/forwarding/destination.py`), how a node learns what others have
committed (`Cluster`).
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from ...errors import OperationalError
from ...parser.consistency import Consistency
from .failover_wait import TURN_S, held

if TYPE_CHECKING:
    from ...gateway.services.cluster import Cluster
    from ..context import Context


class ReadConsistency:
    """That of one session. max_staleness_s: how old a change may be that a BOUNDED read lacks."""

    def __init__(self) -> None:
        self.consistency = Consistency.STRONG
        self.max_staleness_s = 5.0
        self._has_changed = False
        self._seen = 0
        """Up to where the session has seen the log: it never sees less."""

    def notice_change(self) -> None:
        """The session has changed something at the primary, which its reads must include from now on."""
        self._has_changed = True

    def wait(self, cluster: Cluster, timeout_s: float = TURN_S) -> None:
        """Return when a read may begin. Raises OperationalError (57P03) if that takes longer."""
        self._wait(cluster, timeout_s, only_definitions=False)

    def wait_for_definitions(self, cluster: Cluster) -> None:
        """As `wait`, for what reads no rows of tables."""
        self._wait(cluster, TURN_S, only_definitions=True)

    def _wait(self, cluster: Cluster, timeout_s: float, *, only_definitions: bool) -> None:
        level = self.consistency
        if level is Consistency.WEAK:
            return
        # Where a change stands in the log is not known here: what includes all that was committed includes it.
        if self._has_changed:
            level = Consistency.STRONG
        cluster.wait_readable(
            level,
            timeout_s,
            max_staleness_s=self.max_staleness_s,
            position=self._seen,
            only_definitions=only_definitions,
        )
        if not only_definitions and (level is not Consistency.STRONG or self._has_changed):
            self._seen, self._has_changed = cluster.position, False

    def is_met(self, cluster: Cluster) -> bool:
        """Whether a read may begin now. It never waits, so that an event loop may ask."""
        needs_primary = self.consistency is Consistency.STRONG or self._has_changed
        if needs_primary and self.consistency is not Consistency.WEAK and not cluster.is_primary:
            return False  # It would have to ask the primary.
        try:
            self.wait(cluster, 0.0)
        except OperationalError:
            return False
        return True


def catch_up(context: Context) -> None:
    """Return when this node has the definitions that the session must see now. Raises OperationalError (57P03).

    For whatever looks at the database beside the session's statements, such as the types that a client asks for.
    """
    cluster, at_primary = context.gateway.cluster, context.at_primary
    if cluster is not None:
        has_none_there = at_primary.transaction is None
        wait = context.reads.wait_for_definitions if has_none_there else at_primary.learn_definitions
        held(partial(wait, cluster), at_primary.failover_timeout_s, cluster)


def wait_for_rows(context: Context) -> None:
    """Return when this node has the rows that the session must see now. Raises OperationalError (57P03)."""
    cluster = context.gateway.cluster
    if cluster is not None:
        held(partial(context.reads.wait, cluster), context.at_primary.failover_timeout_s, cluster)
