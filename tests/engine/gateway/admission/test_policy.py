"""These tests run the policy in virtual time: fixed workloads for its shares, and random ones for its invariants."""

from __future__ import annotations

import math
import random
from collections import Counter
from dataclasses import dataclass

import pytest

from duckraft.engine.gateway.admission import policy as module
from duckraft.engine.gateway.admission.policy import CHEAP, GRACE_S, MAX_SHAPES, Policy, Quota, Scan, Writes

SLOTS, STEP_S = 2, 0.01
NORMAL = Quota()


@dataclass(eq=False)
class Client:
    """A client repeats one query without a pause."""

    role: str
    shape: object
    duration_s: float
    quota: Quota = NORMAL
    scan: Scan | None = None
    asked_at: float = 0.0
    started_at: float | None = None
    starts: int = 0
    longest_wait_s: float = 0.0


class Model:
    """The model keeps its own record of the clients, and checks the policy against it after every step."""

    def __init__(self, clients):
        self.policy, self.clients, self.now = Policy(), clients, 0.0

    def running(self):
        return [one for one in self.clients if one.started_at is not None]

    def waiting(self):
        return [one for one in self.clients if one.scan is not None and one.started_at is None]

    def run(self, seconds):
        for _ in range(round(seconds / STEP_S)):
            self.now += STEP_S
            for one in self.clients:
                if one.started_at is not None and self.now >= one.started_at + one.duration_s:
                    self.end(one)
                if one.scan is None:
                    self._ask(one)
            self._dispatch()
            self._check()
        return self

    def end(self, one):
        if one.started_at is None:
            self.policy.withdraw(one.scan)
        else:
            self.policy.finish(one.scan, one.duration_s, self.now)
        one.scan = one.started_at = None
        self._dispatch()

    def _ask(self, one):
        one.scan, one.asked_at = Scan(one.role, one.shape, SLOTS, one.quota), self.now
        if self.policy.try_start(one.scan, self.now):
            self._start(one)
        else:
            self.policy.enqueue(one.scan)

    def _dispatch(self):
        for scan in self.policy.dispatch(self.now):
            (one,) = (one for one in self.waiting() if one.scan is scan)
            self._start(one)

    def _start(self, one):
        one.started_at, one.starts = self.now, one.starts + 1
        one.longest_wait_s = max(one.longest_wait_s, self.now - one.asked_at)

    def _check(self):
        running, waiting = self.running(), self.waiting()
        assert self.policy.running == {one.scan for one in running}, "a slot has leaked"
        assert self.policy.queued == Counter(one.role for one in waiting)
        roles = Counter(one.role for one in running)
        assert all(roles[one.role] <= (one.quota.limit or math.inf) for one in running), "a limit is exceeded"
        lanes = Counter(one.scan.lane for one in running if self.now < one.scan.lease_ends_at)
        assert all(count <= SLOTS * (2 + (lane == CHEAP)) for lane, count in lanes.items()), (
            "a lane is overfull"
        )
        roles.update(one.role for one in waiting if not one.scan.is_held)
        assert all(roles[one.role] == one.quota.limit for one in waiting if one.scan.is_held)
        lanes.update(at for at, lane in enumerate(self.policy._lanes) if self.now < lane.gap_ends_at)
        assert all(one.scan.is_held or lanes[one.scan.lane] for one in waiting), "a lane idles"


def clients(count, *arguments):
    return [Client(*arguments) for _ in range(count)]


def simulate(seed):
    chance = random.Random(seed)
    quotas = {role: Quota(chance.choice((1, 4)), chance.choice((None, None, 1, 3))) for role in "abc"}
    durations_s = [chance.choice((0.01, 0.02, 0.06, 0.1)) for _ in range(4)]
    picks = [(chance.choice("abc"), chance.randrange(4)) for _ in range(chance.randrange(2, 24))]
    finite = [Client(role, shape, durations_s[shape], quotas[role]) for role, shape in picks]
    model = Model(clients(chance.randrange(5), "d", "endless", math.inf) + finite)
    for _ in range(10):
        model.run(0.05).end(chance.choice(finite))
    canceled_at = model.now
    while any(one.asked_at <= canceled_at + STEP_S for one in finite):
        assert model.run(0.2).now < 20, "a scan starves"


@pytest.mark.slow
def test_random_workloads_keep_the_invariants():
    for seed in range(30):
        simulate(seed)


@pytest.mark.parametrize(
    ("owner", "name", "fault", "symptom"),
    [
        (Policy, "finish", lambda *_: None, "leaked"),
        (Policy, "_is_below_limit", lambda *_: True, "exceeded"),
        (Policy, "_has_slot", lambda *_: True, "overfull"),
        (Policy, "_has_slot", lambda policy, *_: len(policy.running) < SLOTS, "idles"),
        (module._Lane, "charge", lambda *_: None, "starves"),
    ],
)
def test_the_model_finds_a_planted_fault(monkeypatch, owner, name, fault, symptom):
    monkeypatch.setattr(owner, name, fault)
    with pytest.raises(AssertionError, match=symptom):
        test_random_workloads_keep_the_invariants()


def test_a_flood_runs_as_many_scans_as_there_are_slots():
    model = Model(clients(200, "a", "heavy", 0.1)).run(0.5)
    assert (len(model.running()), len(model.waiting())) == (2, 198)


@pytest.mark.parametrize("late", [("a", "cheap", 0.01), ("b", "heavy", 0.3), ("b", "medium", 0.07)])
def test_a_cheap_scan_or_another_role_passes_a_flood(late):
    model = Model(clients(30, "a", "heavy", 0.3)).run(1)
    model.clients.append(client := Client(*late))
    model.run(2)
    assert client.starts >= 6
    assert client.longest_wait_s == 0


def test_slow_scans_leave_room_while_cheap_ones_arrive():
    model = Model([*clients(9, "a", "heavy", 0.1), Client("a", "cheap", 0.01)]).run(1)
    model.end(model.clients.pop())
    assert len(model.running()) == 1
    assert len(model.run(0.2).running()) == 2


@pytest.mark.parametrize(("role", "weight", "starts"), [("a", 1, 20), ("b", 0.25, 20), ("b", 1, 16)])
def test_a_flood_leaves_gaps_for_another_role_of_no_lower_priority(role, weight, starts):
    flood = clients(5, "a", "heavy", 0.195)
    model = Model([*flood, Client(role, "cheap", 0.01, Quota(weight))]).run(1)
    before = sum(one.starts for one in flood)
    model.run(4)
    assert sum(one.starts for one in flood) - before == starts


def test_roles_share_by_weight_however_many_clients_they_have():
    low, high = clients(20, "low", "q", 0.06, Quota(1)), clients(5, "high", "q", 0.06, Quota(4))
    Model(low + high).run(5)
    assert sum(one.starts for one in high) / sum(one.starts for one in low) == pytest.approx(4, rel=0.15)


def test_endless_scans_are_admitted_with_backoff():
    model = Model([Client("a", shape, math.inf) for shape in range(20)])
    assert [len(model.run(seconds).running()) for seconds in (0.03, 0.1, 0.5, 2)] == [2, 4, 6, 8]


def test_a_paused_scan_lends_its_slot_and_resumes_without_waiting():
    policy, (first, second) = Policy(), (Scan("a", "q", SLOTS, Quota(limit=1)) for _ in range(2))
    assert policy.try_start(first, 0)
    policy.enqueue(second)
    first.paused_at = 0
    assert (policy.dispatch(GRACE_S / 2), policy.dispatch(GRACE_S)) == ([], [second])
    policy.resume(first)
    assert policy.running == {first, second}
    policy.finish(first, 1, 1)
    policy.resume(first)
    assert policy.running == {second}


def test_the_oldest_estimate_is_forgotten():
    policy = Policy()
    for shape in range(MAX_SHAPES + 1):
        policy.finish(Scan("a", shape, SLOTS, NORMAL), 0.001, 0)
    scans = [Scan("a", shape, SLOTS, NORMAL) for shape in (0, 1)]
    assert all(policy.try_start(scan, 0) for scan in scans)
    assert [scan.lane for scan in scans] == [module.UNKNOWN, CHEAP]


@pytest.mark.parametrize(
    ("writes", "running"), [(Writes.NONE, 4), (Writes.BATCHES, 3), (Writes.SINGLE_ROWS, 2)]
)
def test_fewer_cheap_scans_run_beside_writes(writes, running):
    policy = Policy()
    policy.finish(Scan("role", "shape", SLOTS, NORMAL), 0.001, 0)
    started = [policy.try_start(Scan("role", "shape", SLOTS, NORMAL, writes), 0) for _ in range(8)]
    assert sum(started) == running
