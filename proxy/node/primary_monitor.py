"""The primary monitor tracks whether the cluster has a primary, and how long it has been without one.

A node counts as the primary only while a majority of the voters follows it. Its own claim is not enough: a partitioned
or overloaded primary keeps claiming the role, and so does the last report of a dead one.

The answer comes from the nodes' reports, so it is available without a quorum. `duckraft.engine.consensus.raft` runs the
elections, and `events.py` and the `no_primary` alert notify operators.
"""

from __future__ import annotations

import time

from duckraft.engine.node_api import Replica

from .cluster_state import ClusterState
from .failure_detector import FailureDetector
from .reports import Reports, primary_among

_ROUNDS = 2
"""An election starts at most this many failure timeouts after the primary was last heard from."""
_SETTLING_S = 5.0
"""This much time is allowed for the vote, and for the new primary to replay its backlog."""


class PrimaryMonitor:
    """Any thread may query this monitor. One thread calls `tick` a few times a second."""

    def __init__(
        self, replica: Replica, state: ClusterState, reports: Reports, detector: FailureDetector
    ) -> None:
        self._replica = replica
        self._state = state
        self._reports = reports
        self._detector = detector
        self._since_s: float | None = time.monotonic()

    def primary(self) -> int | None:
        """Return the number of the current primary, or None."""
        received, is_responsive = self._reports.heard(), self._detector.answers
        number = primary_among(received)
        if number is None or not is_responsive(number):
            return None
        voters = self._replica.journal.driver.status().membership.voters
        following = [
            voter
            for voter in voters
            if voter in received and received[voter].report.has_leader and is_responsive(voter)
        ]
        return number if not voters or 2 * len(following) > len(voters) else None

    def tick(self) -> None:
        """Start timing the absence of a primary if there is none, or clear that timer if there is one."""
        if self.primary() is not None:
            self._since_s = None
        elif self._since_s is None:
            self._since_s = time.monotonic()

    def no_primary_s(self) -> float:
        """Return how long there has been no primary, or 0 if there is one."""
        since_s = self._since_s
        return 0.0 if since_s is None else time.monotonic() - since_s

    def overdue_s(self) -> float | None:
        """Return how long there has been no primary, or None unless that exceeds a normal election."""
        lasts_s = self.no_primary_s()
        election_s = _ROUNDS * self._state.settings.failure_timeout_s + _SETTLING_S
        return lasts_s if lasts_s > election_s else None
