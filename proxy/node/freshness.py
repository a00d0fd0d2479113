"""An upper bound on a replica's staleness is computed for bounded-staleness reads.

The bound holds even after a pause of the process or a hanging disk. `cluster.py` waits for newer data.
"""

from __future__ import annotations

import math
import time

from duckraft.engine.node_api import Replica

from .cluster_state import ClusterState
from .failure_detector import FailureDetector
from .links.links import Links
from .reports import INTERVAL_S


class Freshness:
    """Any thread may query a node's `Freshness`. One thread calls `tick` a few times a second."""

    def __init__(
        self, links: Links, replica: Replica, state: ClusterState, detector: FailureDetector
    ) -> None:
        self._links = links
        self._replica = replica
        self._state = state
        self._detector = detector
        self._fresh_s = -math.inf
        """This node has applied everything that the primary had at this `time.monotonic` time."""

    def staleness_s(self) -> float:
        """Return an upper bound on the age of this node's data."""
        is_newest = self._replica.is_primary and self._detector.is_awake()
        return 0.0 if is_newest else time.monotonic() - self._fresh_s

    def tick(self, applied: int) -> None:
        """Record that this replica was up to date at its last contact with the leader, which bounds staleness.

        Nothing changes unless `applied`, a recently applied log position, covers all commits known to this node.
        """
        journal, now_s = self._replica.journal, time.monotonic()
        status = journal.driver.status()
        if applied < status.committed or status.leader is None or not self._detector.is_awake():
            return
        heard_s = now_s if status.leads else self._links.last_heard_s(status.leader)
        if heard_s is not None:
            # A commit notice may be lost with a connection, and then arrives with the next heartbeat.
            late_s = max(INTERVAL_S, self._state.settings.heartbeat_interval_s)
            self._fresh_s = min(heard_s, journal.led_s) - late_s
