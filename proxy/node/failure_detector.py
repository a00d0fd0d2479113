"""Which nodes are there, by what was heard of them lately.

Promises: a node that was paused itself does not take the others for gone: what they have said meanwhile is still to be
read. A node that is short of CPU is given more time, in proportion to the delays that it has reported.
Leaves to others: pings (`links`), what follows from an absence.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterable

from .cluster_state import ClusterState
from .links.links import Links
from .reports import PROTOCOL_VERSION, Reports

_SILENT_S = 1.0
"""Nodes speak several times a second: one that says nothing for so long has failed, or cannot be reached."""
_GONE_S = 2.0
"""Statements wait for a node that is silent for less: it may be busy."""


_SLACK_PER_DELAY, _SLACK_MAX_S = 20, 2.0
"""Scheduling delays have a long tail. Beyond the maximum, links are cut and the node counts as lost anyway."""
_USUAL_DELAY_S = 0.01
_DELAY_HALF_LIFE_S = 30.0


class FailureDetector:
    """Of one node. Any thread may ask; one calls `look`, a few times a second."""

    def __init__(self, links: Links, reports: Reports, state: ClusterState) -> None:
        self._me = links.me.number
        self._links = links
        self._reports = reports
        self._state = state
        self._looked_s = time.monotonic()
        self._paused_from_s = self._awake_from_s = 0.0
        """The last time in which this node heard nobody, since it was paused itself."""
        self._expected_from_s: dict[int, float] = {}
        """Since when each node that votes does."""

        self.delay_s = 0.0
        """The longest recent delay of `look`. It fades."""

    def look(self, interval_s: float = math.inf) -> None:
        """Notice whether this node was paused or delayed. interval_s: after which this call was due."""
        now_s = time.monotonic()
        elapsed_s = now_s - self._looked_s
        self.delay_s = max(self.delay_s * 0.5 ** (elapsed_s / _DELAY_HALF_LIFE_S), elapsed_s - interval_s)
        if now_s - self._looked_s > _SILENT_S:
            self._paused_from_s, self._awake_from_s = self._looked_s, now_s
        self._looked_s = now_s  # The last of them: until then others see by it that there is a pause.

    def expect(self, numbers: Iterable[int]) -> None:
        """These nodes have the database, and should report. Those of the first call may have been gone for long."""
        from_s = time.monotonic() if self._expected_from_s else -math.inf
        for number in numbers:
            self._expected_from_s.setdefault(number, from_s)

    def is_awaited(self, number: int) -> bool:
        """Whether a node that was never heard has still time to report: it has just joined, or is about to."""
        if number in self._reports.heard():
            return False
        from_s = self._expected_from_s.get(number)
        return from_s is None or self._silence_s(from_s) < self._state.settings.absence_timeout_s

    def is_there(self, number: int) -> bool:
        """Whether a node has reported within the cluster's `absence_timeout`."""
        if number == self._me:
            return True
        heard = self._reports.heard().get(number)
        return heard is not None and self._silence_s(heard.heard_s) < self._state.settings.absence_timeout_s

    def is_silent(self, number: int, for_s: float = _SILENT_S) -> bool:
        """Whether another node that was heard once says nothing now."""
        heard_s = self._links.last_heard_s(number)
        return number != self._me and heard_s is not None and self._silence_s(heard_s) > for_s

    def answers(self, number: int) -> bool:
        """Whether a node was heard a moment ago, so that statements may count on it."""
        return self.is_there(number) and not self.is_silent(number, _GONE_S)

    def slack_s(self) -> float:
        """How much longer than `failure_timeout` a node may be silent while its connections are open."""
        delay_s = max((one.report.delay_s for one in self._reports.heard().values()), default=0.0)
        return min(_SLACK_PER_DELAY * max(0.0, delay_s - _USUAL_DELAY_S), _SLACK_MAX_S)

    def vouches_for(self, numbers: Iterable[int]) -> bool:
        """Whether these nodes are connected, report, can take changes, and understand Quiesce."""
        heard = self._reports.heard()
        return all(
            number in heard
            and heard[number].report.protocol_version >= PROTOCOL_VERSION
            and not (heard[number].report.is_full or self._links.is_lost(number) or self.is_silent(number))
            for number in numbers
        )

    def is_full(self, number: int) -> bool:
        """Whether a node takes nothing for want of room on its disk."""
        heard = self._reports.heard().get(number)  # Not even this node has reported when it has just begun.
        return heard is not None and heard.report.is_full and self.answers(number)

    def is_awake(self) -> bool:
        """Whether this node was not paused a moment ago: what was said meanwhile, such as who is the primary, may still
        be waiting to be heard."""
        now_s = time.monotonic()
        return now_s - self._looked_s <= _SILENT_S < now_s - self._awake_from_s

    def _silence_s(self, heard_s: float) -> float:
        """For how long somebody has said nothing who was heard last then, without the time of the last pause."""
        now_s = time.monotonic()
        paused_from_s, awake_from_s = self._paused_from_s, self._awake_from_s
        if now_s - self._looked_s > _SILENT_S:
            paused_from_s, awake_from_s = self._looked_s, now_s  # It has only just gone on.
        if heard_s >= awake_from_s:
            return now_s - heard_s
        return now_s - awake_from_s + max(0.0, paused_from_s - heard_s)
