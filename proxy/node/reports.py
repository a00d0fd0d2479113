"""Status reports are exchanged a few times a second, so that every node knows the state of all nodes.

`heard` returns cached reports with their arrival times. Only `catalog_formats` waits for another node. `cluster.py`,
`leadership.py` and `events.py` act on the reports.
"""

from __future__ import annotations

import json
import logging
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import field, fields

from duckraft.engine.data_api import operations
from duckraft.engine.lazy import dataclass

from .high_water import Mark, Marks, marks_of
from .links.links import Links

CHANNEL = 3
INTERVAL_S, IDLE_INTERVAL_S = 0.2, 0.5
"""Reports are the only heartbeats between two nodes while their Raft logs are quiescent."""
PROTOCOL_VERSION = 2
"""This is the version of the protocol between nodes. Version 2 adds Quiesce."""
_FIRST_REPORT_S = 3.0
_HISTORY_S = 600.0
_BEHIND_S, _HANGS_S = 2.0, 10.0
"""Loads wait for a replica whose lag is between these bounds. Beyond them it counts as hung, and delays nothing."""
MIN_HEALTH = 50
"""A node whose health is below this should not serve if another node can."""
_CLOCK = "clock"
"""This field of a report has the Unix time at which it was sent."""

log = logging.getLogger("duckraft.node")


@dataclass(frozen=True, slots=True)
class Report:
    """A `Report` is the status that a node publishes about itself.

    - `version` and `duckdb` are its duckraft and DuckDB versions.
    - `is_primary` means that it accepts writes, and `term` is the latest Raft term that it knows.
    - `position` is the end of its log, and `applied` the position that it has applied.
    - `health` ranges from 0 to 100, and `ailments` lists the problems that lower it.
    - `behind_bytes` has, on the primary, the log bytes that each other node lacks, by node number.
    - `threads` is DuckDB's thread count, and `running` the number of running statements.
    - `is_full` means that it rejects writes because its disk is full.
    - `started_at` is the Unix time at which it opened its database.
    - `marks` are the high-water marks of its logs (`high_water.py`).
    - `has_leader` means that it is the Raft leader or hears from one. Older versions do not report this.
    - `operations_version` is the newest version of WAL operations that it can replay.
    - `protocol_version` is its `PROTOCOL_VERSION`, and `is_serving` its `Leadership.is_serving`.
    - `delay_s` is the longest that its threads have recently waited for a CPU.
    - `catalog_format` is the newest format that it can read, or 0 from versions that do not report it.
    """

    name: str
    version: str
    is_primary: bool
    term: int
    position: int
    applied: int
    health: int
    ailments: tuple[str, ...] = ()
    behind_bytes: Mapping[str, int] | None = None
    threads: int = 1
    running: int = 0
    is_full: bool = False
    started_at: float = 0.0
    duckdb: str = ""
    marks: Marks = field(default_factory=dict[str, Mark])
    has_leader: bool = True
    operations_version: int = operations.VERSION
    protocol_version: int = 1
    delay_s: float = 0.0
    is_serving: bool = True
    catalog_format: int = 0


_FIELDS = tuple(field.name for field in fields(Report))


@dataclass(frozen=True, slots=True)
class ReceivedReport:
    """This is a report with its arrival time (`time.monotonic`), and how far the sender's clock was ahead."""

    report: Report
    heard_s: float
    clock_ahead_s: float = 0.0


def primary_among(received: Mapping[int, ReceivedReport]) -> int | None:
    """Return the node that claims to be primary in the highest term, or None. A deposed one may still claim it."""
    terms = {number: peer.report.term for number, peer in received.items() if peer.report.is_primary}
    return max(terms, key=terms.__getitem__, default=None)


class Reports:
    """This class sends this node's reports and collects those of the others. `own` builds the current report."""

    def __init__(self, links: Links, own: Callable[[], Report]) -> None:
        self._links = links
        self._own = own
        self._received: dict[int, ReceivedReport] = {}
        self._history: deque[tuple[float, int]] = deque()
        """These (time, position) pairs record the primary's reported progress."""
        self._term = 0
        """This is the term of the latest known primary."""
        self._awaited: set[int] = set()
        self._arrival = threading.Condition()
        links.on_message(CHANNEL, self._receive)

    def exchange(self, others: set[int]) -> Report:
        """Build this node's status report, send it to `others`, forget all unlisted peers, and return it."""
        own = self._own()
        self._store(self._links.me.number, own)
        message = json.dumps({name: getattr(own, name) for name in _FIELDS} | {_CLOCK: time.time()}).encode()
        for number in others:
            self._links.send(number, CHANNEL, message)
        for number in self._received.keys() - others - {self._links.me.number}:
            self._received.pop(number, None)
        return own

    def heard(self) -> Mapping[int, ReceivedReport]:
        """Return the latest report of each node, including this one, by node number."""
        return dict(self._received)

    def all_can_replay(self, numbers: Iterable[int], version: int) -> bool:
        """Return whether each of these nodes has reported that it can replay this version of WAL operations."""
        received = self.heard()
        return all(
            number in received and received[number].report.operations_version >= version for number in numbers
        )

    def catalog_formats(self, numbers: set[int]) -> dict[int, int | None]:
        """Return the newest catalog format that each of these nodes can read, or None if it has never reported.

        This waits briefly, and only once for each node, since a new group gets its first table at once.
        """
        with self._arrival:
            self._arrival.wait_for(
                lambda: all(number in self._received for number in numbers - self._awaited), _FIRST_REPORT_S
            )
            self._awaited |= numbers
        received = self.heard()
        return {
            number: received[number].report.catalog_format if number in received else None
            for number in numbers
        }

    def lag_s(self, applied: int) -> float | None:
        """Return the lag in seconds of a replica that has applied the log up to `applied`, or None if unknown."""
        history = list(self._history)
        if not history:
            return None
        lacked_s = next((at_s for at_s, position in history if position > applied), None)
        return 0.0 if lacked_s is None else time.monotonic() - lacked_s

    def is_lagging(self, number: int) -> bool:
        """Return whether a replica lags enough for bulk loads to wait for it, but not enough to count as hung."""
        received = self._received.get(number)
        return received is not None and _BEHIND_S < (self.lag_s(received.report.applied) or 0.0) < _HANGS_S

    def _receive(self, sender: int, message: bytes) -> None:
        """Parse and store another node's status report and clock offset, or log a warning if it is invalid."""
        try:
            payload = json.loads(message)
            ahead_s = payload[_CLOCK] - time.time()
            known = {name: payload[name] for name in _FIELDS if name in payload}
            marks = marks_of(payload.get("marks", {}))
            report = Report(**{**known, "ailments": tuple(payload["ailments"]), "marks": marks})
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            log.warning("invalid status report from %s: %s", self._links.describe(sender), error)
            return
        self._store(sender, report, ahead_s)

    def _store(self, number: int, report: Report, ahead_s: float = 0.0) -> None:
        """Store a node's latest report. For the primary's, also record its log position for computing lag."""
        now_s = time.monotonic()
        with self._arrival:
            self._received[number] = ReceivedReport(report, now_s, ahead_s)
            self._arrival.notify_all()
        if not report.is_primary or report.term < self._term:
            return  # A deposed primary claims the role until it learns of its successor.
        self._term = report.term
        while self._history and self._history[-1][1] > report.position:
            self._history.pop()  # The previous primary had entries that were never committed.
        if not self._history or self._history[-1][1] < report.position:
            self._history.append((now_s, report.position))
            while self._history[0][0] < now_s - _HISTORY_S:
                self._history.popleft()
