"""The office of the primary: when this node has it, it hands it over to one that should rather have it.

That may be because a person says so, because this node is drained or comes back from a failure, or because it is not
well enough to serve.

A planned failover lets the successor catch up, has new transactions wait until the open ones have ended, and only then
transfers the leadership. If they do not end soon, the waiting ones go on, and a later attempt waits longer.
Promises: no transaction is aborted unless it outlasts all attempts, or has written nothing and outlasts `_IDLE_S`.
Leaves to others: elections (`duckraft.engine.consensus.raft`).
"""

from __future__ import annotations

import itertools
import json
import logging
import math
import threading
import time
from collections.abc import Iterable, Mapping

from duckraft.engine.consensus.coordination.membership import MemberState
from duckraft.engine.consensus.raft.driver import Status
from duckraft.engine.errors import Error, OperationalError, ProgrammingError
from duckraft.engine.replication.replica import BEHIND_ENTRIES, Replica
from duckraft.engine.retry import until
from duckraft.engine.threads import start_thread
from duckraft.engine.transactions.transaction import State, Transaction

from .cluster_state import ClusterState
from .failure_detector import FailureDetector
from .links.links import Links
from .links.services import Peer
from .reports import UNWELL, Report, Reports

_SERVICE = "catch-up"
_TRY_S = 0.5
_DRAIN_S = 0.3
"""How long the first attempts have new transactions wait for open ones."""
_SHORT_ATTEMPTS = 4
_IDLE_S = 2.0
_CAUGHT_UP_S = 0.15
"""A successor that replays the present backlog in this time will be ready at once."""
_ELECTION_S = 3.0
"""New transactions wait no longer than this for a transfer that hangs."""
_STEP_S = 0.002
_FIRST_REPORT_S = 3.0

log = logging.getLogger("duckraft.node")


class Office:
    """As one node has it, or could have it. Any thread may call `hand_over`; one calls `look`, again and again."""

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
        """False while this node warms up, and once it is about to stop: nobody hands over to it then."""
        self._may_serve_from_s = 0.0
        self._giving_way: threading.Thread | None = None
        self._handing_over = threading.Lock()
        self._closing = threading.Event()
        links.serve(_SERVICE, self._answer_catch_up)

    def close(self) -> None:
        """Nothing is handed over any more when this returns. Closing twice is fine."""
        self._closing.set()
        if self._giving_way is not None:
            self._giving_way.join()

    def hand_over(self, to: int | None, timeout_s: float) -> None:
        """On the primary: have another node take the office. to: None for the best one.

        Open transactions and the successor get half of the time. Raises OperationalError (55000) if there is nobody,
        or it did not work.
        """
        began_s = time.monotonic()
        with self._handing_over:
            if not self._replica.journal.driver.status().leads:
                return
            target, patient_until_s = self._target(to, timeout_s), began_s + timeout_s / 2

            def is_over() -> bool:
                if not self._replica.is_primary:
                    return True
                is_late = time.monotonic() > patient_until_s
                if (
                    self._closing.is_set()
                    or not self._is_able(target)
                    or (is_late and not self._is_serving(target))
                ):
                    raise _not_taken_over()
                return is_late

            def is_drained() -> bool:
                return not self._open_transactions(of_writers=time.monotonic() > began_s + _IDLE_S)

            for attempt in itertools.count(1):
                drain_s = _DRAIN_S * 2 ** max(0, attempt - _SHORT_ATTEMPTS)
                until(lambda: is_over() or self._has_caught_up(target, _CAUGHT_UP_S), math.inf)
                with self._replica.gateway.transactions.lulls.holding(drain_s + _ELECTION_S):
                    until(lambda: is_over() or is_drained(), drain_s, _STEP_S)
                    # Twice: a transaction may have passed the lull just before it began.
                    if is_over() or (is_drained() and self._has_caught_up(target, drain_s) and is_drained()):
                        self._transfer(target, began_s + timeout_s)
                        return
                until(is_over, _DRAIN_S)

    def _target(self, to: int | None, timeout_s: float) -> int:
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

    def _is_able(self, number: int) -> bool:
        """Whether a node could take over. Commits are refused during a transfer, even one that fails."""
        return self._detector.answers(number) and not self._links.is_lost(number)

    def _is_serving(self, number: int) -> bool:
        heard = self._reports.heard().get(number)
        return heard is None or heard.report.is_serving

    def _transfer(self, target: int, ends_at: float) -> None:
        """Return when this node sends transactions to another. Raises OperationalError (55000)."""
        driver = self._replica.journal.driver
        while driver.status().leads:
            driver.transfer_leadership(target)
            has_left = until(lambda: not driver.status().leads, _TRY_S, _STEP_S)
            is_in_vain = self._closing.is_set() or not self._is_able(target)
            if not has_left and (is_in_vain or time.monotonic() > ends_at):
                raise _not_taken_over()
        until(lambda: not self._replica.is_primary, _TRY_S, _STEP_S)

    def _has_caught_up(self, target: int, within_s: float) -> bool:
        """Whether a node applies all that this one has within some time. One of an earlier version is not asked."""
        request = json.dumps([self._replica.journal.position, within_s]).encode()
        try:
            return bool(json.loads(b"".join(self._links.ask(target, _SERVICE, request, within_s + _TRY_S))))
        except Error as error:
            return isinstance(error, ProgrammingError)

    def _answer_catch_up(self, _: Peer, request: bytes) -> Iterable[bytes]:
        position, within_s = json.loads(request)
        journal = self._replica.journal
        journal.pacing.hurry()
        has_caught_up = until(lambda: journal.position >= position, within_s, _STEP_S)
        return [json.dumps(has_caught_up and self.is_serving).encode()]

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
        """Of the nodes that could be the primary, one that serves, has most of the log, and is the healthiest."""
        status = self._replica.journal.driver.status()
        fit = self._fit(status)
        return max(
            fit,
            key=lambda number: (fit[number].is_serving, status.matches[number], fit[number].health),
            default=None,
        )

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
            and self._is_able(member.number)
            and heard[member.number].report.health >= UNWELL
        }

    def _is_unfit(self, own: Report) -> bool:
        """Whether this node should not be the primary, if another one can."""
        is_drained = any(
            one.number == self._me and one.state is MemberState.DRAINING for one in self._state.members
        )
        return is_drained or own.health < UNWELL or time.monotonic() < self._may_serve_from_s

    def _open_transactions(self, *, of_writers: bool) -> list[Transaction]:
        """Those that a failover would disturb. The snapshot of a distributed query is not: the query starts again.

        of_writers: only those that have written or locked something, and are not prepared.
        """
        transactions = self._replica.gateway.transactions

        def is_disturbed(one: Transaction) -> bool:
            if transactions.binds(one):
                return not of_writers or one.state is not State.PREPARED
            return not (of_writers or one.read_only or one.left_out is not None)

        return list(filter(is_disturbed, list(transactions.active.values())))


def _not_taken_over() -> OperationalError:
    return OperationalError(
        "the other node did not take over in time",
        sqlstate="55000",
        hint="Check SHOW NODES and SHOW REPLICAS.",
    )
