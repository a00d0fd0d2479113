"""Cluster events are the changes in reachability, leadership and health, as one node sees them.

Each change is recorded once, in the log, the metrics and the list of recent events. `failure_detector.py` decides which
nodes are reachable.
"""

from __future__ import annotations

import logging
import time
from collections import Counter, deque
from collections.abc import Callable, Collection, Mapping, Sequence

from duckraft.engine.node_api import ClusterEvent

from .reports import MIN_HEALTH, ReceivedReport, primary_among

_EVENTS = 1000
_NO_PRIMARY_S = 1.0
"""A shorter gap between two primaries is not reported as the loss of the primary."""

log = logging.getLogger("duckraft.node")


class Events:
    """This class keeps a node's last thousand events. Any thread may call its methods.

    `counts` counts the events by kind. `shown` formats node names, as in `Links`.
    """

    def __init__(self, counts: Counter[str], shown: Callable[[str], str] = str) -> None:
        self._display_name = shown
        self._counts = counts
        self._events: deque[ClusterEvent] = deque(maxlen=_EVENTS)
        self._reachable: set[str] = set()
        self._unhealthy: set[str] = set()
        self._primary = ""
        self._term = 0
        self._has_no_primary = False

    def latest(self) -> Sequence[ClusterEvent]:
        """Return the retained events, oldest first."""
        return list(self._events)

    def note(self, kind: str, node: str, message: str) -> None:
        """Add a cluster event to the recent events, count it in the metrics, and log its message."""
        self._events.append(ClusterEvent(time.time(), kind, node, message))
        self._counts[kind] += 1
        log.info("%s", message, extra={"kind": kind, "about": node})

    def record_node_event(self, kind: str, node: str, predicate: str) -> None:
        """Record an event whose message is "node NAME" followed by `predicate`."""
        self.note(kind, self._display_name(node), f"node {self._display_name(node)} {predicate}")

    def compare(
        self,
        reachable: set[str],
        received: Mapping[int, ReceivedReport],
        *,
        awaited: Collection[str] | None = None,
        vacant_s: float = 0.0,
    ) -> None:
        """Record an event for each change in the nodes' reachability or health, or of the primary.

        `reachable` names the reachable nodes, and `received` has the latest reports. `awaited` names the nodes that
        should be reachable, which excludes drained and removed ones; None means all. `vacant_s` is how long there has
        been no primary. Only one thread may call this.
        """
        for name in sorted(reachable - self._reachable):
            self.record_node_event("present", name, "is reachable")
        for name in sorted(self._reachable - reachable):
            if awaited is None or name in awaited:
                self.record_node_event("lost", name, "is unreachable")
        self._reachable = reachable
        reports = [peer.report for peer in received.values() if peer.report.name in reachable]
        unhealthy = {
            report.name: ", ".join(report.ailments) for report in reports if report.health < MIN_HEALTH
        }
        for name in sorted(unhealthy.keys() - self._unhealthy):
            self.record_node_event("unwell", name, f"is unhealthy: {unhealthy[name]}")
        for name in sorted((self._unhealthy - unhealthy.keys()) & reachable):
            self.record_node_event("well", name, "is healthy again")
        self._unhealthy = set(unhealthy)
        self._compare_primary(received, vacant_s)

    def _compare_primary(self, received: Mapping[int, ReceivedReport], no_primary_s: float) -> None:
        """Record an event if the cluster has lost its primary, regained one, or has a different one."""
        if no_primary_s > _NO_PRIMARY_S and self._primary and not self._has_no_primary:
            self._has_no_primary = True
            self.record_node_event(
                "no_primary", self._primary, "is no longer the primary; the cluster has no primary"
            )
        is_found = self._has_no_primary and no_primary_s == 0
        primary = primary_among(received)
        if primary is None or not (is_found or received[primary].report.term > self._term):
            return  # Between two terms, the last node to claim leadership may have died long ago.
        before, newest = self._primary, received[primary].report
        self._primary, self._term = newest.name, newest.term
        if newest.name != before or is_found:
            self._has_no_primary = False
            self.record_node_event("primary", newest.name, f"is the primary, in term {newest.term}")
