"""Makes the reads that run on the session's own node of a cluster meet their consistency level.

A read begins once the node has applied what the level requires (`parser/consistency.py`). Except at WEAK, this includes
the session's own writes through the primary. `cluster/forwarding/destination.py` decides which statements are reads,
and `Cluster` learns what has been committed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...errors import OperationalError
from ...parser.consistency import Consistency
from .failover_wait import ATTEMPT_WAIT_S

if TYPE_CHECKING:
    from ...gateway.services.cluster import Cluster


class ReadConsistency:
    """This is one session's consistency state. A BOUNDED read may miss writes that are up to `max_staleness_s` old."""

    def __init__(self) -> None:
        self.consistency = Consistency.STRONG
        self.max_staleness_s = 5.0
        self._has_written = False
        self._seen = 0
        """The session has seen the Raft log up to this position, and never reads an older state."""

    def record_write(self) -> None:
        """Record that the session has written on the primary, so that its later reads include the write."""
        self._has_written = True

    def wait(self, cluster: Cluster, timeout_s: float = ATTEMPT_WAIT_S) -> None:
        """Wait until this node has applied the commits that the session's consistency level requires for a read.

        Raises OperationalError (57P03) on timeout.
        """
        self._wait(cluster, timeout_s, only_definitions=False)

    def wait_for_schema(self, cluster: Cluster) -> None:
        """Wait until this node has the DDL that the consistency level requires, for a statement that reads no rows."""
        self._wait(cluster, ATTEMPT_WAIT_S, only_definitions=True)

    def _wait(self, cluster: Cluster, timeout_s: float, *, only_definitions: bool) -> None:
        """Wait until this node has applied what the level and the session's earlier reads and writes require."""
        level = self.consistency
        if level is Consistency.WEAK:
            return
        # The write's log position is unknown here, so wait for everything that has been committed.
        if self._has_written:
            level = Consistency.STRONG
        cluster.wait_readable(
            level,
            timeout_s,
            max_staleness_s=self.max_staleness_s,
            position=self._seen,
            only_definitions=only_definitions,
        )
        if not only_definitions and (level is not Consistency.STRONG or self._has_written):
            self._seen, self._has_written = cluster.position, False

    def is_met(self, cluster: Cluster) -> bool:
        """Return whether this node is up to date enough for the session to read now. This never blocks."""
        needs_primary = self.consistency is Consistency.STRONG or self._has_written
        if needs_primary and self.consistency is not Consistency.WEAK and not cluster.is_primary:
            return False  # It would have to ask the primary.
        try:
            self.wait(cluster, 0.0)
        except OperationalError:
            return False
        return True
