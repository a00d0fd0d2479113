"""The failure detector decides which nodes are alive, from their recent reports and messages.

A node that was itself paused does not declare the others dead, since their messages are still waiting to be read. A
node that is short of CPU gets more time, in proportion to the delays that it has reported. `links` sends the pings, and
callers react to failures.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterable

from .cluster_state import ClusterState
from .links.links import Links
from .reports import PROTOCOL_VERSION, Reports

_SILENT_S = 1.0
"""Nodes send messages several times a second, so one that is silent this long has failed or is unreachable."""
_GONE_S = 2.0
"""Statements keep waiting for a node that has been silent for less than this, as it may just be busy."""


_SLACK_PER_DELAY, _SLACK_MAX_S = 20, 2.0
"""Scheduling delays have a long tail. Beyond the maximum, links are cut and the node counts as lost anyway."""
_USUAL_DELAY_S = 0.01
_DELAY_HALF_LIFE_S = 30.0


class FailureDetector:
    """Any thread may query a node's `FailureDetector`. One thread calls `tick` a few times a second."""

    def __init__(self, links: Links, reports: Reports, state: ClusterState) -> None:
        self._me = links.me.number
        self._links = links
        self._reports = reports
        self._state = state
        self._ticked_s = time.monotonic()
        self._paused_from_s = self._awake_from_s = 0.0
        """These bound the most recent interval during which this node itself was paused."""
        self._expected_from_s: dict[int, float] = {}
        """This maps each voter to the time since which it has been expected to report."""

        self.delay_s = 0.0
        """This is the longest recent delay of `tick`, and decays exponentially."""

    def tick(self, interval_s: float = math.inf) -> None:
        """Record how late this periodic call is, and whether the process was stalled since the previous one.

        The call was due `interval_s` after that one.
        """
        now_s = time.monotonic()
        elapsed_s = now_s - self._ticked_s
        self.delay_s = max(self.delay_s * 0.5 ** (elapsed_s / _DELAY_HALF_LIFE_S), elapsed_s - interval_s)
        if now_s - self._ticked_s > _SILENT_S:
            self._paused_from_s, self._awake_from_s = self._ticked_s, now_s
        # Update this last, because until then other threads use it to detect the pause.
        self._ticked_s = now_s

    def expect(self, numbers: Iterable[int]) -> None:
        """Start the grace period in which each new voter must send its first status report.

        Those of the first call get none, as they may be long gone.
        """
        from_s = time.monotonic() if self._expected_from_s else -math.inf
        for number in numbers:
            self._expected_from_s.setdefault(number, from_s)

    def must_retain_log(self, number: int) -> bool:
        """Return whether a node has never reported but is still in its grace period, because it is just joining."""
        if number in self._reports.heard():
            return False
        from_s = self._expected_from_s.get(number)
        return from_s is None or self._silence_s(from_s) < self._state.settings.absence_timeout_s

    def is_present(self, number: int) -> bool:
        """Return whether a node has reported within the cluster's `absence_timeout`."""
        if number == self._me:
            return True
        received = self._reports.heard().get(number)
        return (
            received is not None
            and self._silence_s(received.heard_s) < self._state.settings.absence_timeout_s
        )

    def is_silent(self, number: int, for_s: float = _SILENT_S) -> bool:
        """Return whether another node that was heard from before has been silent for more than `for_s`."""
        heard_s = self._links.last_heard_s(number)
        return number != self._me and heard_s is not None and self._silence_s(heard_s) > for_s

    def answers(self, number: int) -> bool:
        """Return whether a node was heard from recently enough for statements to rely on it."""
        return self.is_present(number) and not self.is_silent(number, _GONE_S)

    def slack_s(self) -> float:
        """Return how much longer than `failure_timeout` a node may be silent while its connections are open."""
        delay_s = max((peer.report.delay_s for peer in self._reports.heard().values()), default=0.0)
        return min(_SLACK_PER_DELAY * max(0.0, delay_s - _USUAL_DELAY_S), _SLACK_MAX_S)

    def allows_quiescence(self, numbers: Iterable[int]) -> bool:
        """Return whether Raft may stop idle heartbeats to these nodes: all are live, writable and support that."""
        received = self._reports.heard()
        return all(
            number in received
            and received[number].report.protocol_version >= PROTOCOL_VERSION
            and not (received[number].report.is_full or self._links.is_lost(number) or self.is_silent(number))
            for number in numbers
        )

    def is_full(self, number: int) -> bool:
        """Return whether a node rejects writes because its disk is full."""
        received = self._reports.heard().get(number)  # Just after startup, even this node has no report.
        return received is not None and received.report.is_full and self.answers(number)

    def is_awake(self) -> bool:
        """Return whether this node's process has run without a recent stall.

        After a stall, messages such as the news of a new primary may still be unread.
        """
        now_s = time.monotonic()
        return now_s - self._ticked_s <= _SILENT_S < now_s - self._awake_from_s

    def _silence_s(self, heard_s: float) -> float:
        """Return for how many seconds a peer last heard at `heard_s` has been silent.

        The most recent stall of this node's own process does not count.
        """
        now_s = time.monotonic()
        paused_from_s, awake_from_s = self._paused_from_s, self._awake_from_s
        if now_s - self._ticked_s > _SILENT_S:
            paused_from_s, awake_from_s = self._ticked_s, now_s  # This node has only just resumed.
        if heard_s >= awake_from_s:
            return now_s - heard_s
        return now_s - awake_from_s + max(0.0, paused_from_s - heard_s)
