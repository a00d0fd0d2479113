"""The office of the primary: when this node has it, it hands it over to one that should rather have it.

That may be because a person says so, because this node is drained or comes back from a failure, or because it is not
well enough to serve.

Promises: statements wait while the office changes hands, and none is lost for that.
Leaves to others: elections (`duckraft.engine.raft`).
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Mapping

from duckraft.engine.coordination.membership import MemberState
from duckraft.engine.errors import OperationalError
from duckraft.engine.raft.driver import Status
from duckraft.engine.replication.replica import BEHIND_ENTRIES, Replica
from duckraft.engine.threads import start_thread

from .cluster_state import ClusterState
from .failure_detector import FailureDetector
from .repeating import until
from .reports import UNWELL, Report, Reports

_TRY_S = 0.5
_FIRST_REPORT_S = 3.0

log = logging.getLogger("duckraft.node")


class Office:
    """As one node has it, or could have it. Any thread may call `hand_over`; one calls `look`, again and again."""

    def __init__(
        self, me: int, replica: Replica, state: ClusterState, reports: Reports, detector: FailureDetector
    ) -> None:
        self._me = me
        self._replica = replica
        self._state = state
        self._reports = reports
        self._detector = detector
        self._may_serve_from_s = 0.0
        self._giving_way: threading.Thread | None = None
        self._closing = threading.Event()

    def close(self) -> None:
        """Nothing is handed over any more when this returns. Closing twice is fine."""
        self._closing.set()
        if self._giving_way is not None:
            self._giving_way.join()

    def hand_over(self, to: int | None, timeout_s: float) -> None:
        """On the primary: have another node take the office, once what runs has ended. to: None for the best one.

        Statements that come meanwhile wait. Raises OperationalError (55000) if there is nobody, or it did not work.
        """
        driver, server = self._replica.journal.driver, self._replica.gateway.server
        if to is None:
            until(lambda: self._successor() or not self._awaits_report(), min(timeout_s, _FIRST_REPORT_S))
        target = self._successor() if to is None else to
        if target is None or target not in driver.status().membership.voters:
            raise OperationalError(
                "no other node can become the primary now",
                sqlstate="55000",
                hint="The new primary must be reachable and caught up. Check SHOW REPLICAS.",
            )
        ends_at = time.monotonic() + timeout_s
        # Else a person has paused it, who also resumes it.
        pauses = server is not None and server.state == "running"
        if server is not None and pauses:
            server.pause()
        try:
            until(lambda: self._closing.is_set() or not self._is_writing(), timeout_s / 2)
            while driver.status().leads:
                driver.transfer_leadership(target)
                has_left = until(lambda: not driver.status().leads, _TRY_S)
                is_in_vain = self._closing.is_set() or not self._detector.answers(target)
                if not has_left and (is_in_vain or time.monotonic() > ends_at):
                    raise OperationalError("the other node did not take over in time", sqlstate="55000")
        finally:
            if server is not None and pauses:
                server.resume()

    def delay(self, delay_s: float) -> None:
        """This node comes back from a failure: it takes the office only after so long, if another one can."""
        self._may_serve_from_s = time.monotonic() + delay_s

    def look(self, own: Report) -> None:
        """Give the office up if another node should have it. own: how this node is."""
        self._replica.is_unfit = self._is_unfit(own)
        status = self._replica.journal.driver.status()
        if status.leads and not own.is_primary:
            self._make_way(own, status)
        is_giving_way = self._giving_way is not None and self._giving_way.is_alive()
        if self._replica.is_unfit and own.is_primary and not is_giving_way and self._successor() is not None:
            # The others are to hear of this node meanwhile.
            self._giving_way = start_thread(self._give_way, name="duckraft-hand-over", daemon=True)

    def _give_way(self) -> None:
        try:
            self.hand_over(None, self._state.settings.absence_timeout_s)
        except OperationalError as error:
            log.warning("this node should step down as primary but could not: %s", error.message)

    def _make_way(self, own: Report, status: Status) -> None:
        """Elected for having most of the log, this node has much of it still to replay: another one is ready sooner."""
        applied = {number: report.applied for number, report in self._fit(status).items()}
        first = max(applied, key=applied.__getitem__, default=None)
        if first is not None and applied[first] > own.applied + BEHIND_ENTRIES:
            self._replica.journal.driver.transfer_leadership(first)

    def _successor(self) -> int | None:
        """Of the nodes that could be the primary, the one with most of the log, and then the healthiest."""
        status = self._replica.journal.driver.status()
        fit = self._fit(status)
        return max(fit, key=lambda number: (status.matches[number], fit[number].health), default=None)

    def _awaits_report(self) -> bool:
        """Whether a voter follows this node's log but is not known yet, as just after it has joined."""
        status = self._replica.journal.driver.status()
        known = {one.number for one in self._state.members}.intersection(self._reports.heard())
        return any(status.matches.get(number) for number in status.membership.voters - known - {self._me})

    def _fit(self, status: Status) -> Mapping[int, Report]:
        """The others that vote, follow this node's log and may serve, and how they are."""
        heard = self._reports.heard()
        return {
            member.number: heard[member.number].report
            for member in self._state.members
            if member.number in status.matches
            and member.number in status.membership.voters
            and member.number in heard
            and member.state is MemberState.ACTIVE
            and self._detector.is_there(member.number)
            and heard[member.number].report.health >= UNWELL
        }

    def _is_unfit(self, own: Report) -> bool:
        """Whether this node should not be the primary, if another one can."""
        is_drained = any(
            one.number == self._me and one.state is MemberState.DRAINING for one in self._state.members
        )
        return is_drained or own.health < UNWELL or time.monotonic() < self._may_serve_from_s

    def _is_writing(self) -> bool:
        active = list(self._replica.gateway.transactions.active.values())
        return any(transaction.has_written for transaction in active)
