"""Leadership is transferred from this node to a better primary.

That happens on an operator's request, or when this node is drained, is recovering from a failure, or is unhealthy.

A planned failover lets the successor catch up, delays new transactions until the open ones have ended, and only then
transfers leadership. If they do not end soon, the delayed ones proceed, and a later attempt waits longer. No
transaction is aborted unless it outlasts all attempts, or has written nothing and outlasts `_IDLE_S`.

`duckraft.engine.consensus.raft` runs the elections.
"""

from __future__ import annotations

import itertools
import json
import logging
import math
import threading
import time
from collections.abc import Iterable, Mapping

from duckraft.engine.api import State, Transaction
from duckraft.engine.consensus.api import MemberState, Status
from duckraft.engine.errors import Error, OperationalError, ProgrammingError
from duckraft.engine.node_api import LAGGING_ENTRIES, Replica
from duckraft.engine.retry import until
from duckraft.engine.threads import start_thread

from .cluster_state import ClusterState
from .failure_detector import FailureDetector
from .links.links import Links
from .links.services import Peer
from .reports import MIN_HEALTH, Report, Reports

_SERVICE = "catch-up"
_TRY_S = 0.5
_DRAIN_S = 0.3
"""The first attempts delay new transactions for this long while the open ones finish."""
_SHORT_ATTEMPTS = 4
_IDLE_S = 2.0
_CAUGHT_UP_S = 0.15
"""A successor that replays the present backlog in this time will be ready at once."""
_ELECTION_S = 3.0
"""New transactions wait no longer than this for a transfer that hangs."""
_STEP_S = 0.002
_FIRST_REPORT_S = 3.0

log = logging.getLogger("duckraft.node")


class Leadership:
    """This class manages one node's leadership. Any thread may call `hand_over`, and one calls `tick` periodically."""

    def __init__(
        self, links: Links, replica: Replica, state: ClusterState, reports: Reports, detector: FailureDetector
    ) -> None:
        self._links = links
        self._me = links.me.number
        self._replica = replica
        self._state = state
        self._reports = reports
        self._detector = detector
        self.is_serving = True
        """This is false while the node warms up or is about to stop, so that it is not handed leadership."""
        self._may_serve_from_s = 0.0
        self._step_down_thread: threading.Thread | None = None
        self._handing_over = threading.Lock()
        self._closing = threading.Event()
        links.serve(_SERVICE, self._answer_catch_up)

    def close(self) -> None:
        """Stop handovers, and wait for an automatic one in progress to end. This is idempotent."""
        self._closing.set()
        if self._step_down_thread is not None:
            self._step_down_thread.join()

    def hand_over(self, to: int | None, timeout_s: float) -> None:
        """If this node leads, transfer leadership to node `to`, or for None to the best successor.

        Open transactions and the successor's catch-up get half of the timeout. Raises OperationalError (55000) if there
        is no successor or the transfer fails.
        """
        began_s = time.monotonic()
        with self._handing_over:
            if not self._replica.journal.driver.status().leads:
                return
            target, drain_deadline_s = self._target(to, timeout_s), began_s + timeout_s / 2

            def is_over() -> bool:
                if not self._replica.is_primary:
                    return True
                is_late = time.monotonic() > drain_deadline_s
                if (
                    self._closing.is_set()
                    or not self._is_reachable(target)
                    or (is_late and not self._is_serving(target))
                ):
                    raise _transfer_timeout_error()
                return is_late

            def is_drained() -> bool:
                return not self._open_transactions(of_writers=time.monotonic() > began_s + _IDLE_S)

            for attempt in itertools.count(1):
                drain_s = _DRAIN_S * 2 ** max(0, attempt - _SHORT_ATTEMPTS)
                until(lambda: is_over() or self._has_caught_up(target, _CAUGHT_UP_S), math.inf)
                with self._replica.gateway.transactions.quiescer.quiesced(drain_s + _ELECTION_S):
                    until(lambda: is_over() or is_drained(), drain_s, _STEP_S)
                    # Check twice, because a transaction may have been admitted just before the quiesce began.
                    if is_over() or (is_drained() and self._has_caught_up(target, drain_s) and is_drained()):
                        self._transfer(target, began_s + timeout_s)
                        return
                until(is_over, _DRAIN_S)

    def _target(self, to: int | None, timeout_s: float) -> int:
        """Return the node to hand leadership to: `to`, or the best successor. Raises unless it is a voter."""
        if to is None:
            until(lambda: self._successor() or not self._awaits_report(), min(timeout_s, _FIRST_REPORT_S))
        target = self._successor() if to is None else to
        if target is None or target not in self._replica.journal.driver.status().membership.voters:
            raise OperationalError(
                "no other node can become the primary now",
                sqlstate="55000",
                hint="The new primary must be reachable and caught up. Check SHOW REPLICAS.",
            )
        return target

    def _is_reachable(self, number: int) -> bool:
        """Return whether a node is connected and responding, so that it could take over leadership.

        Commits are rejected during a transfer, even one that fails.
        """
        return self._detector.answers(number) and not self._links.is_lost(number)

    def _is_serving(self, number: int) -> bool:
        """Return whether a node is neither warming up nor stopping. One without a report counts as serving."""
        received = self._reports.heard().get(number)
        return received is None or received.report.is_serving

    def _transfer(self, target: int, ends_at: float) -> None:
        """Transfer Raft leadership, and wait until this node has stepped down. Raises OperationalError (55000)."""
        driver = self._replica.journal.driver
        while driver.status().leads:
            driver.transfer_leadership(target)
            has_left = until(lambda: not driver.status().leads, _TRY_S, _STEP_S)
            cannot_succeed = self._closing.is_set() or not self._is_reachable(target)
            if not has_left and (cannot_succeed or time.monotonic() > ends_at):
                raise _transfer_timeout_error()
        until(lambda: not self._replica.is_primary, _TRY_S, _STEP_S)

    def _has_caught_up(self, target: int, within_s: float) -> bool:
        """Return whether a node reaches this node's position in time. An older version is assumed to do so."""
        request = json.dumps([self._replica.journal.position, within_s]).encode()
        try:
            return bool(json.loads(b"".join(self._links.ask(target, _SERVICE, request, within_s + _TRY_S))))
        except Error as error:
            return isinstance(error, ProgrammingError)

    def _answer_catch_up(self, _: Peer, request: bytes) -> Iterable[bytes]:
        """Hurry replay, and reply whether this node reached a log position in time and is serving clients."""
        position, within_s = json.loads(request)
        journal = self._replica.journal
        journal.pacing.suspend_pacing()
        has_caught_up = until(lambda: journal.position >= position, within_s, _STEP_S)
        return [json.dumps(has_caught_up and self.is_serving).encode()]

    def delay(self, delay_s: float) -> None:
        """Avoid leadership for `delay_s` after returning from a failure, provided that another node can lead."""
        self._may_serve_from_s = time.monotonic() + delay_s

    def tick(self, own: Report) -> None:
        """Hand leadership over if this node is drained, unhealthy, recovering, or newly elected but lagging.

        `own` is this node's current report.
        """
        self._replica.is_unfit = self._is_unfit(own)
        status = self._replica.journal.driver.status()
        if status.leads and not own.is_primary:
            self._yield_if_lagging(own, status)
        is_stepping_down = self._step_down_thread is not None and self._step_down_thread.is_alive()
        if (
            self._replica.is_unfit
            and own.is_primary
            and not is_stepping_down
            and self._successor() is not None
        ):
            # Use a separate thread, so that this node keeps sending reports meanwhile.
            self._step_down_thread = start_thread(self._step_down, name="duckraft-hand-over", daemon=True)

    def _step_down(self) -> None:
        """Hand leadership to the best successor, and log a warning if that fails."""
        try:
            self.hand_over(None, self._state.settings.absence_timeout_s)
        except OperationalError as error:
            log.warning("this node should step down as primary but could not: %s", error.message)

    def _yield_if_lagging(self, own: Report, status: Status) -> None:
        """Pass leadership on if this newly elected node has much more log to replay than another node."""
        applied = {number: report.applied for number, report in self._eligible_successors(status).items()}
        first = max(applied, key=applied.__getitem__, default=None)
        if first is not None and applied[first] > own.applied + LAGGING_ENTRIES:
            self._replica.journal.driver.transfer_leadership(first)

    def _successor(self) -> int | None:
        """Return the best eligible successor or None, preferring serving nodes, then longer logs, then health."""
        status = self._replica.journal.driver.status()
        fit = self._eligible_successors(status)
        return max(
            fit,
            key=lambda number: (fit[number].is_serving, status.matches[number], fit[number].health),
            default=None,
        )

    def _awaits_report(self) -> bool:
        """Return whether a voter follows this node's log but is not known yet, as just after it has joined."""
        status = self._replica.journal.driver.status()
        known = {member.number for member in self._state.members}.intersection(self._reports.heard())
        return any(status.matches.get(number) for number in status.membership.voters - known - {self._me})

    def _eligible_successors(self, status: Status) -> Mapping[int, Report]:
        """Return the reports of the other voters that follow this node's log and are eligible to lead."""
        received = self._reports.heard()
        return {
            member.number: received[member.number].report
            for member in self._state.members
            if member.number in status.matches
            and member.number in status.membership.voters
            and member.number in received
            and member.state is MemberState.ACTIVE
            and self._is_reachable(member.number)
            and received[member.number].report.health >= MIN_HEALTH
        }

    def _is_unfit(self, own: Report) -> bool:
        """Return whether this node should avoid leadership: it is drained, unhealthy or in its recovery delay."""
        is_drained = any(
            member.number == self._me and member.state is MemberState.DRAINING
            for member in self._state.members
        )
        return is_drained or own.health < MIN_HEALTH or time.monotonic() < self._may_serve_from_s

    def _open_transactions(self, *, of_writers: bool) -> list[Transaction]:
        """Return the transactions that a failover would disturb. Distributed queries just restart, and do not count.

        With `of_writers`, return only those that have written or locked something and are not prepared.
        """
        transactions = self._replica.gateway.transactions

        def is_disturbed(transaction: Transaction) -> bool:
            if transactions.is_tied_to_node(transaction):
                return not of_writers or transaction.state is not State.PREPARED
            return not (of_writers or transaction.read_only or transaction.left_out is not None)

        return list(filter(is_disturbed, list(transactions.active.values())))


def _transfer_timeout_error() -> OperationalError:
    """Return the error for a leadership transfer that the successor did not complete in time (55000)."""
    return OperationalError(
        "the other node did not take over in time",
        sqlstate="55000",
        hint="Check SHOW NODES and SHOW REPLICAS.",
    )
