"""The simulated resharding coordinator delivers the engine's protocol requests to the sites.

Requests and responses get lost, requests arrive long after their timeout, and the coordinator stalls, dies, or
continues after being deposed. Each run targets one kind of request with one fault, since most combinations are
harmless.

`resharding_sites.py` models the sites, and `resharding.py` the user commands on a task.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from duckraft.engine.cluster.resharding.protocol import rules
from duckraft.engine.cluster.resharding.protocol.steps import (
    Ask,
    BackOff,
    Claim,
    Compare,
    Conclude,
    Decide,
    Fence,
    Read,
    Steps,
    Swap,
    Take,
    Unfence,
    Write,
)
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.transactions.distributed.steps import HOME

from .resharding_faults import Bug
from .resharding_sites import Route, Row, bucket_of
from .resharding_world import Actor, Stage, Task, World

KINDS = ("Claim", "Take", "Write", "Fence", "Unfence", "Decide", "Swap", "Conclude", "Drop")
FAULTS = ("request lost", "request late", "answer lost", "stalled", "deposed", "site lost")
FENCE_TRIES, FENCE_RETRY_S = 3, 0.01
BACKOFF_S = 0.03
LATE_S = 1.0
"""A request may arrive this long after its timeout, and a deposed coordinator may stall for as long."""

_NEEDS_NO_LOG = ("Take", "Read", "Compare", "Fence", "Unfence")
"""A deposed metadata primary still answers these requests locally."""


@dataclass(frozen=True, slots=True)
class FaultProfile:
    """These are the fault rates of a run.

    A fraction `aimed` of the requests of `kind` suffers `fault`. A fraction `others` of all requests suffers a random
    fault.
    """

    kind: str
    fault: str
    aimed: float
    others: float


class DiedError(Exception):
    """The coordinator's process has ended."""


class Mover:
    """A `Mover` is the coordinator for one term of the metadata primary. `is_at_rest` means that it has paused."""

    def __init__(self, world: World, profile: FaultProfile) -> None:
        self.term = world.term
        self.is_at_rest = False
        self._world = world
        self._fault_profile = profile
        self._when_deposed = world.rng.choice(("dies", "is cut off", "leads again"))
        """This says what happens to the coordinator when its term ends."""
        self._epoch = self._switch = 0
        self._fenced = 0
        """This counts the sites fenced in this round."""

    def live(self) -> Actor[None]:
        """Work on the current task, retrying failed attempts, until it ends or the coordinator is deposed."""
        world = self._world
        with suppress(DiedError):
            while world.term == self.term and world.task is not None:
                try:
                    yield from self._attempt(world.task)
                except Error as error:
                    world.tell(f"attempt {self._epoch} ends: {error.message}")
                    world.counts["attempt failed"] += 1
                    yield world.rng.random() * BACKOFF_S

    def _attempt(self, task: Task) -> Actor[None]:
        world, route = self._world, task.route
        self._switch, self._fenced = world.catalog.switch, 0
        if task.stage is Stage.DECIDED:
            steps = rules.finish(route.move.groups)
            yield from self._run_steps(
                _conclude_first(steps) if world.bug is Bug.CONCLUDED_EARLY else steps, task
            )
            world.check_placement()
            return
        self._epoch = world.epoch = world.epoch + 1
        if task.stage is Stage.DROPPING:
            yield from self._drop(route)
        elif task.is_paused:
            yield from self._pause(task)
        else:
            yield from self._move(task)

    def _move(self, task: Task) -> Actor[None]:
        move = task.route.move
        yield from self._run_steps(rules.claim(move), task, may_stop=True)
        if not (task.attempts and self._world.bug is Bug.NO_COMPARISON):
            yield from self._run_steps(rules.catch_up(move), task, may_stop=True)
        task.attempts += 1
        while task.stage is Stage.FOLLOWING:
            self._world.counts["followed backwards"] += 1
            yield from self._run_steps(rules.copy_recent_writes(move), task, may_stop=True)
            yield BACKOFF_S
        yield from self._run_steps(rules.switch(move), task, may_stop=True)

    def _pause(self, task: Task) -> Actor[None]:
        if self._world.bug is not Bug.PAUSED_BEHIND_FENCES:
            yield from self._run_steps(rules.claim(task.route.move), task)
        self.is_at_rest = True
        while task.is_paused and self._world.is_faulty:
            yield BACKOFF_S
        if task.is_paused:
            raise DiedError  # No user will resume the task.
        self.is_at_rest = False

    def _drop(self, route: Route) -> Actor[None]:
        world = self._world
        for name in (HOME, *route.move.groups):
            yield from self._send("Drop", name, partial(world.sites[name].drop, self._epoch))
        if world.term == self.term:
            world.task = None
            world.counts["task ended"] += 1

    # Protocol requests

    def _run_steps(self, steps: Steps[Any], task: Task, *, may_stop: bool = False) -> Actor[None]:
        """Run a protocol generator, executing its requests and passing back their results or errors.

        With `may_stop`, the next request fails once the task is paused or ending.
        """
        resume, route = partial(steps.send, None), task.route
        while True:
            try:
                request = resume()
            except StopIteration:
                return
            try:
                if may_stop and (task.is_paused or task.stage is Stage.DROPPING):
                    raise OperationalError("the task is to stop")
                answer = yield from self._answer(request, route)
            except Error as error:
                resume = partial(steps.throw, error)
            else:
                if self._world.trace is not None:
                    self._world.tell(f"attempt {self._epoch}: {request!s:.150} gives {answer!s:.150}")
                resume = partial(steps.send, answer)

    def _answer(self, request: Ask, route: Route) -> Actor[Any]:
        world, epoch = self._world, self._epoch
        match request:
            case Claim(name):
                yield from self._send("Claim", name, partial(self._claim, name, epoch, route))
            case Take(name):
                return (yield from self._take(name, route))
            case Compare():
                return (yield from self._compare(request, route))
            case Read():
                return (yield from self._read(request, route))
            case Write(name, scope, pieces):
                yield from self._send(
                    "Write", name, partial(world.sites[name].write, epoch, route, scope, pieces)
                )
            case Fence(name):
                return (yield from self._fence(name))
            case Unfence(name):
                yield from self._send("Unfence", name, partial(world.sites[name].unfence, epoch))
            case Decide():
                yield from self._request_decision(route)
            case Swap(name):
                yield from self._send("Swap", name, partial(world.sites[name].swap, self._switch, route))
            case Conclude():
                yield from self._send("Conclude", HOME, partial(self._conclude, self._switch))
            case BackOff():
                world.counts["surprised behind fences"] += self._fenced > len(route.move.groups)
                self._fenced = 0
                yield BACKOFF_S
        return None

    def _claim(self, name: str, epoch: int, route: Route) -> None:
        """Claim a site.

        A new shadow table is filled as a backfill might leave it: with stale, missing or double rows.
        """
        world, site, filled = self._world, self._world.sites[name], []
        if site.shadow is None and name in route.move.targets:
            copies = world.rng.choice(((0,), (1,), (1,), (2,), (0, 1, 1, 2)))
            for row in sorted(world.rng.choice(world.ledger[-5:]).rows):
                filled += [row] * world.rng.choice(copies) if route.new.site_of(row) == name else []
        site.claim(epoch, filled)

    def _take(self, name: str, route: Route) -> Actor[Any]:
        take = partial(self._world.sites[name].take, self._epoch)
        try:
            written = yield from self._send("Take", name, take, dict)
        except Error:
            if self._world.bug is not Bug.TAKEN_AGAIN:
                raise
            written = yield from self._send("Take", name, take, dict)
        is_last = self._fenced > len(route.move.groups)
        return {} if is_last and self._world.bug is Bug.NO_LAST_REPAIR else written

    def _read(self, request: Read, route: Route) -> Actor[list[Row] | None]:
        counts, site = self._world.counts, self._world.sites[request.site]
        counts["keys in parts"] += len(request.scope.keys or ()) == rules.KEYS_PER_BATCH
        rows = yield from self._send(
            "Read", site.name, partial(site.leaving, self._epoch, route, request.scope), list
        )
        if request.most_rows is not None and len(rows) > request.most_rows:
            counts["keys with many rows"] += 1
            return None
        return rows

    def _compare(self, request: Compare, route: Route) -> Actor[dict[int, int]]:
        """Return the hash buckets that differ between sources and shadow tables, reading each site at its own time."""
        world, given = self._world, (self._epoch, route, request.scope)
        world.counts["compared by rows" if request.bits == rules.WHOLE_HASH else "compared by buckets"] += 1
        world.counts["compared behind fences"] += self._fenced > 0
        expected: list[Row] = []
        actual: list[Row] = []
        for name in route.move.sources:
            expected += yield from self._send(
                "Compare", name, partial(world.sites[name].leaving, *given), list
            )
        for name in route.move.targets:
            actual += yield from self._send("Compare", name, partial(world.sites[name].arrived, *given), list)
        return _differing(expected, actual, request.bits)

    def _fence(self, name: str) -> Actor[bool]:
        world = self._world
        for _ in range(FENCE_TRIES):
            fence = partial(world.sites[name].fence, self._epoch, world.events.now_s + 2 * FENCE_RETRY_S)
            if (yield from self._send("Fence", name, fence, lambda: True)):
                self._fenced += 1
                return True
            yield FENCE_RETRY_S
        world.counts["fence timed out"] += 1
        return False

    # The metadata group's catalog

    def _request_decision(self, route: Route) -> Actor[None]:
        try:
            yield from self._send("Decide", HOME, partial(self._decide, self._epoch))
        except Error:
            self._world.counts["decision in doubt"] += 1
            for name in route.move.groups if self._world.bug is Bug.UNFENCED_IN_DOUBT else ():
                yield from self._answer(Unfence(name), route)
            raise

    def _decide(self, epoch: int) -> None:
        world, task = self._world, self._world.task
        if world.bug is not Bug.DECIDED_WITHOUT_LOCK:
            world.sites[HOME].check(epoch)
        if task is None or task.stage is not Stage.MOVING or epoch != world.epoch:
            raise OperationalError("the task has gone on without this attempt")
        route, switch = task.route, world.catalog.switch + 1
        switches = {**world.catalog.switches, **dict.fromkeys(route.move.groups, switch)}
        world.catalog = replace(
            world.catalog, layout=route.new, switch=switch, switches=switches, is_closed=True
        )
        task.stage = Stage.DECIDED
        world.sites[HOME].lift_fence()
        ends = ("home" if HOME in layout.owners else "groups" for layout in (route.old, route.new))
        world.counts["switched from {} to {}".format(*ends)] += 1
        world.counts["trimmed"] += any(name in route.move.sources for name in route.kept)

    def _conclude(self, switch: int) -> None:
        world, task = self._world, self._world.task
        if task is None or task.stage is not Stage.DECIDED or switch != world.catalog.switch:
            return
        world.catalog = replace(world.catalog, is_closed=False)
        if task.back is None:
            task.stage = Stage.DROPPING
        else:
            task.route, task.back, task.stage, task.attempts = task.back, None, Stage.FOLLOWING, 0

    # Request delivery

    def _send[Found](
        self, kind: str, name: str, act: Callable[[], Found], alone: Callable[[], Any] = lambda: None
    ) -> Actor[Found]:
        """Deliver a request to a site, subject to injected faults, and return its response. Raises errors.Error.

        `alone` returns the response of a metadata primary that is partitioned off.
        """
        world, profile = self._world, self._fault_profile
        yield world.latency_s()
        fault, roll = None, world.rng.random()
        if roll < (profile.aimed if kind == profile.kind else profile.others) and world.is_faulty:
            fault = world.rng.choice(FAULTS) if roll < profile.others else profile.fault
            yield from self._inject_fault(fault, kind, name, act)
        if world.term != self.term:
            if self._when_deposed == "dies":
                raise DiedError
            world.counts["asked by a deposed coordinator"] += 1
            if name == HOME and self._when_deposed == "is cut off":
                if kind not in _NEEDS_NO_LOG:
                    raise OperationalError("another node is the primary")
                return alone()
        answer = act()
        if kind in ("Fence", "Drop"):
            for arrive in world.delayed_requests.pop(name, ()):
                world.events.after(world.rng.random() * BACKOFF_S, arrive)
        if fault == "answer lost":
            if world.rng.random() < 0.3:
                world.fail_over(name)
            raise _connection_lost_error()
        return answer

    def _inject_fault(self, fault: str, kind: str, name: str, act: Callable[[], object]) -> Actor[None]:
        """Inject a fault before a request arrives. Raises errors.Error if the request is lost or late."""
        world, rng = self._world, self._world.rng
        world.tell(f"attempt {self._epoch}: {kind} at {name!r}: {fault}")
        world.counts[fault] += 1
        if fault == "request late":
            arrive = partial(self._arrive_late, f"{kind} at {name!r}", act)
            if rng.random() < 0.5:
                world.delayed_requests.setdefault(name, []).append(arrive)
            else:
                world.events.after(rng.random() ** 3 * LATE_S, arrive)
        if fault.startswith("request"):
            raise _connection_lost_error()
        if fault == "site lost":
            world.fail_over(rng.choice(list(world.sites)))
        elif fault == "deposed" and world.term == self.term:
            world.fail_over(HOME)
        if fault != "answer lost":
            yield rng.random() ** 2 * (LATE_S if fault == "deposed" else LATE_S / 4)

    def _arrive_late(self, what: str, act: Callable[[], object]) -> None:
        with suppress(Error):
            act()
            self._world.tell(f"{what} has arrived late, and is not refused")


def _connection_lost_error() -> OperationalError:
    return OperationalError("the connection was lost", sqlstate="08006", outcome_known=False)


def _differing(expected: Sequence[Row], actual: Sequence[Row], bits: int) -> dict[int, int]:
    """Return the hash buckets whose rows differ, each with the larger of its two row counts."""
    if sorted(expected) == sorted(actual):
        return {}
    balance = Counter(expected)
    balance.subtract(actual)
    sizes = Counter(bucket_of(row, bits) for row in expected) | Counter(
        bucket_of(row, bits) for row in actual
    )
    return {bucket: sizes[bucket] for bucket in (bucket_of(row, bits) for row in balance if balance[row])}


def _conclude_first(steps: Steps[None]) -> Steps[None]:
    """Yield a protocol's requests with the last one moved to the front."""
    *swaps, conclusion = steps
    for request in (conclusion, *swaps):  # noqa: UP028  (a tuple takes no answers)
        yield request
