"""The policy chooses which scans run. It has no clock, lock or thread, so a model can test it.

DuckDB cannot preempt a query, so three rules keep long scans from blocking the others:
- A scan waits in the *lane* for the duration of earlier scans of its shape. It ignores the scans of slower lanes, and
  every lane may run one scan, so none starves. While cheap scans keep arriving, the slow lanes use half of the slots.
- Within a lane, roles take turns in proportion to their weights, and the shapes of a role take turns equally. A role
  that runs nothing in the lane may use a second set of slots.
- A slot is a *lease*. A scan that takes much longer than expected is *overdue*, and keeps running without a slot.
  Leases grow exponentially with the number of overdue scans, so that number grows only logarithmically with time.

Only a role's concurrency limit can therefore delay a scan indefinitely. The scans beyond it are *held* in arrival order
before they enter a lane, because the role's cheap scans would otherwise always use up its limit.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections import Counter, deque
from collections.abc import Hashable
from dataclasses import field
from enum import Enum
from typing import NamedTuple

from ...cache import BoundedCache
from ...lazy import dataclass

LANE_BOUNDS_S = (0.05, 0.5, 5.0)
"""These durations separate the lanes of known shapes."""
CHEAP, UNKNOWN = 0, 1
"""The first two lanes are for the cheapest shapes and for those without an estimate."""
GRACE_S = 0.02
"""A paused scan keeps its slot for this long, because most clients ask for the next rows at once."""
MAX_SHAPES = 4096

_LEASE_FACTOR, _MAX_BACKOFFS = 4, 5
_MIN_COST_S = 0.001
_RESERVED_S = 0.1
"""After a cheap scan has started, slow lanes leave room for the next one for this long."""
_GAP_SHARE = 0.25


class Writes(Enum):
    """Each kind of writes has the share of extra slots that cheap scans may use beside it.

    Cheap scans spend half of their time waiting for the GIL or a hand-off. But a write is a chain of short steps, each
    of which would wait for a processor behind the extra scans, and a client of single rows waits for every one.
    """

    NONE = 1.0
    BATCHES = 0.5
    SINGLE_ROWS = 0.0


class Quota(NamedTuple):
    """A role gets turns in proportion to `weight`, and starts no scan while it runs `limit` of them."""

    weight: float = 1.0
    limit: int | None = None


@dataclass(slots=True, eq=False)
class Scan:
    """A scan is one statement's request to run. `slots`, at least 2, is how many like it keep all threads busy.

    `writes` says how its database is being written.
    """

    role: str
    shape: Hashable
    slots: int
    quota: Quota
    writes: Writes = Writes.NONE
    lane: int = UNKNOWN
    lease_ends_at: float = math.inf
    is_held: bool = False
    is_finished: bool = False
    paused_at: float = math.inf
    """The scan's thread sets this, without a lock, when the scan begins to wait for a lock or its client."""


@dataclass(slots=True)
class _Lane:
    """A lane orders its waiting scans by start-time fair queueing."""

    waiting: dict[str, dict[Hashable, deque[Scan]]] = field(default_factory=dict)
    """The scans are grouped by role and shape. A role's first shape has the next turn."""
    turns: dict[str, float] = field(default_factory=dict)
    """Each role has its next turn at this virtual time."""
    virtual_time: float = 0.0
    gap_ends_at: float = -math.inf
    """No waiting scan starts before this time."""

    def add(self, scan: Scan) -> None:
        """Queue a scan after those of its role and shape. A role earns no credit for the time it was idle."""
        self.turns[scan.role] = max(self.turns.get(scan.role, 0.0), self.virtual_time)
        self.waiting.setdefault(scan.role, {}).setdefault(scan.shape, deque()).append(scan)

    def first_of(self, role: str) -> Scan:
        """Return the waiting scan that a role would start next, without removing it."""
        return next(iter(self.waiting[role].values()))[0]

    def charge(self, scan: Scan, cost: float) -> None:
        """Advance a role's fair-queueing time by a scan's `cost`, and let the role's other query shapes go first."""
        self.virtual_time = max(self.virtual_time, self.turns[scan.role])
        self.turns[scan.role] = self.virtual_time + cost
        shapes = self.waiting[scan.role]
        shapes[scan.shape] = shapes.pop(scan.shape)

    def remove(self, scan: Scan) -> None:
        """Take a waiting scan out of the lane, and reset all turns if the lane is then empty."""
        shapes = self.waiting[scan.role]
        shapes[scan.shape].remove(scan)
        if not shapes[scan.shape]:
            del shapes[scan.shape]
        if not shapes:
            del self.waiting[scan.role]
        if not self.waiting:
            self.turns.clear()


class Policy:
    """The policy tracks the running and waiting scans of a node. Its caller serializes access and passes the time."""

    def __init__(self) -> None:
        self.running: set[Scan] = set()
        self.queued: Counter[str] = Counter()
        """This counts the waiting scans of each role that has any."""
        self._held: dict[str, deque[Scan]] = {}
        self._lanes = [_Lane() for _ in range(len(LANE_BOUNDS_S) + 2)]
        self._estimates_s: BoundedCache[Hashable, float] = BoundedCache(MAX_SHAPES)
        self._reserved_until = -math.inf
        self._last_cheap: Scan | None = None

    def try_start(self, scan: Scan, now: float) -> bool:
        """Start a new scan if it has a slot and no other scan is waiting, and return whether it started."""
        scan.lane = self._lane_of(scan)
        if self.queued or len(self.running) >= min(self._slots(scan, now), scan.quota.limit or math.inf):
            return False
        self.start(scan, now)
        return True

    def enqueue(self, scan: Scan) -> None:
        """Add a new scan to the queue, from which `dispatch` starts it."""
        self.queued[scan.role] += 1
        scan.is_held = True
        self._held.setdefault(scan.role, deque()).append(scan)

    def withdraw(self, scan: Scan) -> None:
        """Remove a waiting scan from the queue."""
        (self._held[scan.role] if scan.is_held else self._lanes[scan.lane]).remove(scan)
        self.queued[scan.role] -= 1
        if not self.queued[scan.role]:
            del self.queued[scan.role]

    def dispatch(self, now: float) -> list[Scan]:
        """Start and return the waiting scans that may run now."""
        self._expire(now)
        self._release_held()
        started = []
        for lane in self._lanes:
            while lane.waiting and lane.gap_ends_at <= now and (scan := self._next(lane, now)) is not None:
                cost_s = self._estimates_s.get(scan.shape, LANE_BOUNDS_S[0])
                lane.charge(scan, cost_s / scan.quota.weight)
                self.withdraw(scan)
                self.start(scan, now)
                started.append(scan)
        return started

    def start(self, scan: Scan, now: float) -> None:
        """Count a scan that is not in the queue as running, whether or not a slot is free."""
        overdue = sum(other.lease_ends_at <= now for other in self.running)
        lease_s = max(LANE_BOUNDS_S[0], _LEASE_FACTOR * self._estimates_s.get(scan.shape, 0.0))
        scan.lease_ends_at = now + lease_s * _LEASE_FACTOR ** min(overdue // scan.slots, _MAX_BACKOFFS)
        self.running.add(scan)
        if scan.lane == CHEAP:
            self._last_cheap, self._reserved_until = scan, now + _RESERVED_S

    def resume(self, scan: Scan) -> None:
        """Count a paused scan as running again. It never waits, since it holds memory, a snapshot and perhaps locks."""
        scan.paused_at = math.inf
        if not scan.is_finished:  # Another thread may have aborted its result.
            self.running.add(scan)

    def finish(self, scan: Scan, duration_s: float, now: float) -> None:
        """Free the slot of a finished scan, and update the estimated duration of queries of its shape."""
        scan.is_finished = True
        self.running.discard(scan)
        self._update_estimate(scan.shape, max(duration_s, _MIN_COST_S))
        if self._needs_gap(scan, now):
            self._lanes[scan.lane].gap_ends_at = now + _GAP_SHARE * min(duration_s, LANE_BOUNDS_S[1])

    def _needs_gap(self, scan: Scan, now: float) -> bool:
        """Return whether a lane should idle briefly after a scan, in favor of another role's cheap scans.

        A lane that is down to one slot cannot shrink further, but DuckDB still runs that one scan on all threads.
        """
        cheap = self._last_cheap
        if cheap is None or self._slots(scan, now) > 1:
            return False
        return cheap.role != scan.role and cheap.quota.weight >= scan.quota.weight

    def _update_estimate(self, shape: Hashable, duration_s: float) -> None:
        """Update a shape's estimated duration with a new measurement."""
        # A geometric mean soon forgets an outlier, such as a first run that had to be planned.
        self._estimates_s[shape] = math.sqrt(self._estimates_s.get(shape, duration_s) * duration_s)

    def _lane_of(self, scan: Scan) -> int:
        """Return the index of the queue for a scan's estimated duration, or UNKNOWN if its query has no estimate."""
        if (estimate_s := self._estimates_s.get(scan.shape)) is None:
            return UNKNOWN
        exceeded = bisect_right(LANE_BOUNDS_S, estimate_s)
        return UNKNOWN + exceeded if exceeded else CHEAP

    def _expire(self, now: float) -> None:
        """Free the slots of scans that have been paused too long, and rate first-time queries that overrun as slow."""
        for scan in list(self.running):
            if scan.paused_at + GRACE_S <= now:
                self.running.remove(scan)
            elif scan.lease_ends_at <= now and scan.shape not in self._estimates_s:
                # The shape is not cheap, however soon this scan ends.
                self._update_estimate(scan.shape, 2 * LANE_BOUNDS_S[0])

    def _release_held(self) -> None:
        """Move new scans into the queues for their durations, in arrival order, up to each role's concurrency limit."""
        for role, held in list(self._held.items()):
            while held and self._is_below_limit(role):
                scan = held.popleft()
                scan.is_held, scan.lane = False, self._lane_of(scan)
                self._lanes[scan.lane].add(scan)
            if not held:
                del self._held[role]

    def _next(self, lane: _Lane, now: float) -> Scan | None:
        """Return the waiting scan of a queue that may start now, or None if no slot is free.

        A role that runs nothing there may overtake one of no higher priority.
        """
        if (first := self._first(lane)) is None or self._has_slot(first, now):
            return first
        busy = {other.role for other in self.running if other.lane == first.lane}
        if first.role not in busy:
            return None
        quiet = (
            lane.first_of(role)
            for role in sorted(lane.waiting, key=lane.turns.__getitem__)
            if role not in busy
        )
        scan = next((other for other in quiet if other.quota.weight >= first.quota.weight), None)
        return scan if scan is not None and self._has_slot(scan, now) else None

    def _first(self, lane: _Lane) -> Scan | None:
        """Return the next scan in a queue's fair order, or None. Scans now known to be slower move to slower queues."""
        while lane.waiting:
            scan = lane.first_of(min(lane.waiting, key=lane.turns.__getitem__))
            if (slower := self._lane_of(scan)) <= scan.lane:
                return scan
            lane.remove(scan)
            scan.lane = slower
            self._lanes[slower].add(scan)
        return None

    def _is_below_limit(self, role: str) -> bool:
        """Return whether a role has fewer scans running or waiting in lanes than its concurrency limit."""
        held = self._held[role]
        limit = held[-1].quota.limit  # The latest scan knows the current limit.
        in_lanes = self.queued[role] - len(held)
        return limit is None or in_lanes + sum(other.role == role for other in self.running) < limit

    def _slots(self, scan: Scan, now: float) -> int:
        """Return how many scans like this may run at once: more if cheap, halved if slow while cheap ones arrive."""
        if scan.lane == CHEAP:
            return scan.slots + int(scan.slots * scan.writes.value)
        return (scan.slots + 1) // 2 if scan.lane > UNKNOWN and now < self._reserved_until else scan.slots

    def _has_slot(self, scan: Scan, now: float) -> bool:
        """Return whether a slot is free for a scan, ignoring running scans that are of a slower class or overdue."""
        holders = [other for other in self.running if other.lane <= scan.lane and now < other.lease_ends_at]
        roles = {other.role for other in holders if other.lane == scan.lane}
        return not roles or len(holders) < self._slots(scan, now) + (0 if scan.role in roles else scan.slots)
