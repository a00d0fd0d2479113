"""Read barriers ensure that a read sees every commit that was acknowledged before it began.

The leader supplies the index that a read must wait for (ReadIndex). Reads that arrive while a request is in flight
share the next one. On the primary, a reply also grants a short lease: followers that have just heard from their leader
elect no other until their election timeout expires. That timeout is a cluster setting whose changes reach nodes at
different times, so the lease assumes its minimum.

`index` returns at least the index of every commit acknowledged before the call. `journal.py` waits until it is applied.
"""

from __future__ import annotations

import math
import secrets
import threading
import time
from collections.abc import Iterable
from functools import partial

from ... import interruption
from ...consensus.coordination.lease_keeper import since_boot_s
from ...consensus.raft.core import Raft
from ...consensus.raft.driver import Driver, Status
from ...consensus.raft.state import ReadState, Refused
from ...errors import OperationalError
from ...settings import MIN_FAILURE_TIMEOUT_MS

_ATTEMPT_S = 0.5
"""An unanswered request is repeated after this long. A reply to any attempt is valid."""
_BUSY_S = 2.0
"""A known primary gets this long to reply, even if the caller's timeout is shorter."""
_POLL_S = 0.05
_PAUSE_S = 0.02
"""This is the pause after a request that was rejected at once, as happens during a leader change."""
LEASE_S = 0.75 * MIN_FAILURE_TIMEOUT_MS / 1000
"""A lease lasts this long. The margin covers clock drift, and a follower's first tick coming at once."""


class _ReadRequest:
    """This is a ReadIndex request that several reads share. `index` is the reply, or None if there was none."""

    __slots__ = ("asked_s", "index", "over", "tried_s")

    def __init__(self) -> None:
        self.asked_s = self.tried_s = since_boot_s()
        self.index: int | None = None
        self.over = threading.Event()


class Barriers:
    """This class issues read barriers and is thread-safe. The driver calls `on_replies`, `ticked` and `ended`."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._guard = threading.Lock()
        self._next: _ReadRequest | None = None
        self._in_flight: dict[int, _ReadRequest] = {}
        # The start is random, so that a reply from before a restart cannot match a new request.
        self._context = secrets.randbits(62)
        self._lease_term = 0
        self._lease_until_s = -math.inf

    def index(self, timeout_s: float) -> int:
        """Ask the Raft leader for the log index that a read starting now must wait for, and return it.

        Raises OperationalError (57P03) if no leader replies in time. A `timeout_s` of 0 means that the caller cannot
        wait.
        """
        begun_s = time.monotonic()
        request: _ReadRequest | None = None
        primary: tuple[int, int | None] | None = None
        while (waited_s := time.monotonic() - begun_s) < timeout_s or self._may_still_reply(
            timeout_s, waited_s
        ):
            status = self._driver.status()
            before, primary = primary, (status.term, status.leader)
            if request is None:
                request = self._shared_request()
            elif primary != before or since_boot_s() - request.tried_s > _ATTEMPT_S:
                request.tried_s = since_boot_s()
                self._driver.call(partial(self._send_request, request))
            if request.over.wait(_POLL_S):
                if request.index is not None:
                    return request.index
                request = None
                time.sleep(_PAUSE_S)
        raise OperationalError(
            "could not get the commit position from a primary: a majority of nodes are unreachable",
            sqlstate="57P03",
            hint="Wait until they are reachable, or use SET consistency = 'weak' to read this node's possibly "
            "stale data.",
            retryable=True,
        )

    def _may_still_reply(self, timeout_s: float, waited_s: float) -> bool:
        """Return whether to wait past the timeout for a ReadIndex reply: for 2 s in all, if a leader is known.

        A busy primary would never answer fresh requests in time.
        """
        has_leader = self._driver.status().leader is not None
        return timeout_s > 0 and waited_s < _BUSY_S and has_leader and not interruption.is_cancel_requested()

    def has_leader_lease(self) -> bool:
        """Return whether this node holds the leader lease. It may not have applied earlier terms' commits yet."""
        left_s = self._lease_until_s - since_boot_s()
        if left_s <= 0 or self._lease_term != self._driver.status().term:
            return False
        if left_s < LEASE_S * 2 / 3 and not self._in_flight:
            self._shared_request()  # Renew early, so that the next reads need not wait.
        return True

    def give_up_lease(self) -> None:
        """Drop the lease before a leadership transfer. For the rest of this term, each read uses ReadIndex."""
        self._lease_until_s = -math.inf
        self._lease_term = -1

    def _shared_request(self) -> _ReadRequest:
        """Return the unsent ReadIndex request that concurrent reads share, scheduling a new one if there is none."""
        with self._guard:
            request, is_new = self._next, self._next is None
            if request is None:
                request = self._next = _ReadRequest()
        if is_new and not self._driver.call(self._put):
            request.over.set()
        return request

    def _put(self, raft: Raft) -> None:
        """Send the queued ReadIndex request from the driver's thread. Later reads start a new one."""
        with self._guard:
            request, self._next = self._next, None
        if request is not None:
            request.asked_s = request.tried_s = since_boot_s()
            self._send_request(request, raft)

    def _send_request(self, request: _ReadRequest, raft: Raft) -> None:
        """Submit a ReadIndex request to Raft under a new ID. If Raft refuses it, wake its readers without an index."""
        with self._guard:
            self._context += 1
            context = self._context
            self._in_flight[context] = request
        try:
            raft.read_index(context)
        except Refused:
            del self._in_flight[context]
            request.over.set()

    def on_replies(self, reads: Iterable[ReadState]) -> None:
        """Wake the readers whose ReadIndex requests were answered, and renew the lease if this node is the leader."""
        for read in reads:
            request = self._in_flight.pop(read.context, None)
            if request is None:
                continue
            status = self._driver.status()
            if status.leads and self._lease_term >= 0:
                self._lease_term = status.term
                self._lease_until_s = request.asked_s + LEASE_S
            request.index = read.index
            request.over.set()

    def ticked(self, status: Status) -> None:
        """On a Raft tick, fail old ReadIndex requests, and allow leases again once this node is no longer leader."""
        if not status.leads:
            self._lease_term = 0
        long_ago_s = since_boot_s() - 2 * _BUSY_S
        for context in [
            request_id for request_id, request in self._in_flight.items() if request.asked_s < long_ago_s
        ]:
            self._in_flight.pop(context).over.set()

    def ended(self) -> None:
        """Wake all readers that wait for a ReadIndex reply without giving them one, because Raft has stopped."""
        with self._guard:
            left = [*self._in_flight.values(), *([self._next] if self._next else [])]
            self._in_flight.clear()
            self._next = None
        for request in left:
            request.over.set()
