"""Whether the cluster has a primary now, and for how long it has had none, as a node hears it.

A primary is one whom most voters follow. One that is cut off, or too busy to speak to the others, calls itself that for
longer; and one that has died has said so last.

Promises: what this tells is as old as the reports of the others, so it can be asked without a quorum.
Leaves to others: elections (`duckraft.engine.consensus.raft`), telling people (`events.py`, the alert `no_primary`).
"""

from __future__ import annotations

import time

from duckraft.engine.replication.replica import Replica

from .cluster_state import ClusterState
from .failure_detector import FailureDetector
from .reports import Reports, primary_among

_ROUNDS = 2
"""Nobody stands for election later than so many failure timeouts after the primary was heard."""
_SETTLING_S = 5.0
"""How long votes may take, and the new primary to replay what it has not yet."""


class Vacancy:
    """As one node sees it. Any thread may ask; one calls `look`, a few times a second."""

    def __init__(
        self, replica: Replica, state: ClusterState, reports: Reports, detector: FailureDetector
    ) -> None:
        self._replica = replica
        self._state = state
        self._reports = reports
        self._detector = detector
        self._since_s: float | None = time.monotonic()

    def primary(self) -> int | None:
        """The number of the primary, if there is one now."""
        heard, answers = self._reports.heard(), self._detector.answers
        number = primary_among(heard)
        if number is None or not answers(number):
            return None
        voters = self._replica.journal.driver.status().membership.voters
        following = [one for one in voters if one in heard and heard[one].report.has_leader and answers(one)]
        return number if not voters or 2 * len(following) > len(voters) else None

    def look(self) -> None:
        """Notice whether there is a primary."""
        if self.primary() is not None:
            self._since_s = None
        elif self._since_s is None:
            self._since_s = time.monotonic()

    def lasts_s(self) -> float:
        """For how long there has been no primary; 0 if there is one."""
        since_s = self._since_s
        return 0.0 if since_s is None else time.monotonic() - since_s

    def overdue_s(self) -> float | None:
        """The same once it is longer than an election takes; None before that."""
        lasts_s = self.lasts_s()
        election_s = _ROUNDS * self._state.settings.failure_timeout_s + _SETTLING_S
        return lasts_s if lasts_s > election_s else None
