"""What the nodes of a cluster tell each other of themselves, a few times a second, so that any of them can tell it.

Promises: what `heard` gives is as old as `heard_s` says; only `catalog_formats` waits for another node.
Leaves to others: what follows from it (`cluster.py`, `office.py`, `events.py`).
"""

from __future__ import annotations

import json
import logging
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import field, fields

from duckraft.engine.lazy import dataclass
from duckraft.engine.storage import operations

from .high_water import Mark, Marks, marks_of
from .links.links import Links

CHANNEL = 3
INTERVAL_S, IDLE_INTERVAL_S = 0.2, 0.5
"""Reports are the only heartbeats between two nodes while their Raft logs are quiescent."""
PROTOCOL_VERSION = 2
"""What a node understands beyond the first release. 2: Quiesce."""
_FIRST_REPORT_S = 3.0
_HISTORY_S = 600.0
_BEHIND_S, _HANGS_S = 2.0, 10.0
"""Loads wait for a replica that is so far behind; one that is farther behind hangs, and holds nobody up."""
UNWELL = 50
"""A node of less health should serve nobody, if another one can."""
_CLOCK = "clock"
"""When a report was sent, in seconds since 1970."""

log = logging.getLogger("duckraft.node")


@dataclass(frozen=True, slots=True)
class Report:
    """A node about itself.

    is_primary: whether it takes changes. term: of the primary that it knows. position: up to where it has the log;
    applied: up to where it shows it. behind_bytes: if it is the primary, what each other node lacks of the log, by
    number. health: from 0 to 100; ailments: why it is not 100. version: of the program. threads: of its DuckDB.
    running: how many statements run there. is_full: whether it takes nothing for want of room on its disk. started_at:
    when it has opened its database, in seconds since 1970. duckdb: the version of its DuckDB. marks: how far its logs
    have come (`high_water.py`). has_leader: whether it hears a leader of the log, or is it; older versions do not say.
    operations_version: the newest version of WAL operations that it can replay. protocol_version: its
    `PROTOCOL_VERSION`. delay_s: the longest that its threads have lately had to wait for a processor. is_serving: as
    `Office.is_serving`. catalog_format: the newest that it can read; 0 from versions that do not report it.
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


_FIELDS = tuple(one.name for one in fields(Report))


@dataclass(frozen=True, slots=True)
class Heard:
    """A report, when it came (`time.monotonic`), and by how much the clock there was ahead of the one here."""

    report: Report
    heard_s: float
    clock_ahead_s: float = 0.0


def primary_among(heard: Mapping[int, Heard]) -> int | None:
    """The node that is the primary by these reports, if one is. One that was it says so until it hears of the next."""
    terms = {number: one.report.term for number, one in heard.items() if one.report.is_primary}
    return max(terms, key=terms.__getitem__, default=None)


class Reports:
    """Those of this node go out, those of others come in. own: makes the present one of this node."""

    def __init__(self, links: Links, own: Callable[[], Report]) -> None:
        self._links = links
        self._own = own
        self._heard: dict[int, Heard] = {}
        self._history: deque[tuple[float, int]] = deque()
        """When the primary had reached which position, as far as was heard."""
        self._term = 0
        """Of the latest primary that was heard."""
        self._awaited: set[int] = set()
        self._arrival = threading.Condition()
        links.on_message(CHANNEL, self._receive)

    def exchange(self, others: set[int]) -> Report:
        """Tell these nodes how this one is; returns what was told."""
        own = self._own()
        self._note(self._links.me.number, own)
        message = json.dumps({name: getattr(own, name) for name in _FIELDS} | {_CLOCK: time.time()}).encode()
        for number in others:
            self._links.send(number, CHANNEL, message)
        for number in self._heard.keys() - others - {self._links.me.number}:
            self._heard.pop(number, None)
        return own

    def heard(self) -> Mapping[int, Heard]:
        """The last report of each node, by number; this one's own among them."""
        return dict(self._heard)

    def all_replay(self, numbers: Iterable[int], version: int) -> bool:
        """Whether each of these nodes has reported that it can replay this version of WAL operations."""
        heard = self.heard()
        return all(
            number in heard and heard[number].report.operations_version >= version for number in numbers
        )

    def catalog_formats(self, numbers: set[int]) -> dict[int, int | None]:
        """Return the format that each of these nodes has last reported, or None if it has never reported.

        This waits briefly, and only once for each node, since a new group gets its first table at once.
        """
        with self._arrival:
            self._arrival.wait_for(
                lambda: all(one in self._heard for one in numbers - self._awaited), _FIRST_REPORT_S
            )
            self._awaited |= numbers
        heard = self.heard()
        return {one: heard[one].report.catalog_format if one in heard else None for one in numbers}

    def lag_s(self, applied: int) -> float | None:
        """For how long the primary has had what a replica lacks that shows the log up to here; None if unknown."""
        history = list(self._history)
        if not history:
            return None
        lacked_s = next((at_s for at_s, position in history if position > applied), None)
        return 0.0 if lacked_s is None else time.monotonic() - lacked_s

    def falls_behind(self, number: int) -> bool:
        """Whether loads should wait for the replica of a node, by its last report."""
        heard = self._heard.get(number)
        return heard is not None and _BEHIND_S < (self.lag_s(heard.report.applied) or 0.0) < _HANGS_S

    def _receive(self, sender: int, message: bytes) -> None:
        try:
            told = json.loads(message)
            ahead_s = told[_CLOCK] - time.time()
            known = {name: told[name] for name in _FIELDS if name in told}
            marks = marks_of(told.get("marks", {}))
            report = Report(**{**known, "ailments": tuple(told["ailments"]), "marks": marks})
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            log.warning("invalid status report from %s: %s", self._links.describe(sender), error)
            return
        self._note(sender, report, ahead_s)

    def _note(self, number: int, report: Report, ahead_s: float = 0.0) -> None:
        now_s = time.monotonic()
        with self._arrival:
            self._heard[number] = Heard(report, now_s, ahead_s)
            self._arrival.notify_all()
        if not report.is_primary or report.term < self._term:
            return  # One that was the primary says so until it hears of the next.
        self._term = report.term
        while self._history and self._history[-1][1] > report.position:
            self._history.pop()  # The primary before had more, of which nothing came.
        if not self._history or self._history[-1][1] < report.position:
            self._history.append((now_s, report.position))
            while self._history[0][0] < now_s - _HISTORY_S:
                self._history.popleft()
