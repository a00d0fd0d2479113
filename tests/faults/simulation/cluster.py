"""Distributed protocols are tested on simulated hosts and a simulated network, with fault injection.

A host runs named state machines, and a message goes to the machine of the same name on another host. Hosts crash,
restart and pause, and their clocks drift. Links are cut in one direction or both. Faults occur randomly, at rates drawn
from the seed, until `heal`.

`raft_server.py` implements machines and their disks, and `raft_oracle.py` checks the invariants.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol

from .events import Action, Events, Violation

MESSAGES_MAX = 20_000
"""More messages in one simulation indicate a storm, in which each message causes more than one new message."""


class Machine(Protocol):
    """A `Machine` is a process, or part of one, on a host. Only the state on its disk survives a crash."""

    def start(self) -> None:
        """Start the machine when its host boots or restarts."""
        ...

    def stop(self) -> None:
        """Stop the machine because its host has crashed."""
        ...

    def receive(self, message: Any) -> None:
        """Handle a message from the machine of the same name on another host."""
        ...


@dataclass(frozen=True, slots=True)
class Rates:
    """`Rates` sets the frequency of each fault. The values are probabilities, except for times in seconds.

    - `loss`, `duplication` and `late` apply to messages. `delay_s` is their mean latency, and a late one takes up to 50
      times as long.
    - `nemesis_s` is the mean time between host or link faults.
    - `crash_point` is the chance of a crash before a machine's side effect. `delicate` is the same for rare effects
      that do the most harm if left incomplete.
    - `aim` is the chance that a fault targets the most important host.
    - `skew` is the largest fraction by which a clock runs fast or slow.
    - `slow_disk` is the chance that an fsync takes up to 50 times as long.
    - `contention` is how similar the hosts' randomized timeouts are.
    """

    loss: float = 0.0
    duplication: float = 0.0
    late: float = 0.0
    delay_s: float = 0.005
    nemesis_s: float = 0.0
    crash_point: float = 0.0
    delicate: float = 0.0
    aim: float = 0.0
    skew: float = 0.0
    slow_disk: float = 0.0
    contention: float = 0.0

    @classmethod
    def drawn(cls, events: Events) -> Rates:
        """Return random fault rates, in which each probability is sometimes zero and sometimes high."""
        rng = events.rng

        def some(maximum: float) -> float:
            return maximum * rng.random() if rng.random() < 0.6 else 0.0

        return cls(
            loss=some(0.15),
            duplication=some(0.1),
            late=some(0.1),
            delay_s=rng.choice((0.002, 0.01, 0.03)),
            nemesis_s=rng.choice((0.2, 0.4, 1.0)),
            crash_point=some(0.02),
            delicate=some(1.0),
            aim=some(1.0),
            skew=some(0.3),
            slow_disk=some(0.1),
            contention=some(1.0),
        )


class Host:
    """A `Host` is one simulated computer. `number` starts at 1, and `incarnation` increases with each crash."""

    def __init__(self, cluster: Cluster, number: int) -> None:
        self.cluster = cluster
        self.number = number
        self.name = f"host {number}"
        self.machines: dict[str, Machine] = {}
        self.up = False
        self.incarnation = 0
        self.paused = False
        self._queued: list[Action] = []
        self._clock = 1.0

    def start(self) -> None:
        """Boot the host with a new random clock drift, and start its machines."""
        cluster = self.cluster
        self.up = True
        self.paused = False
        self._queued.clear()
        self._clock = 1 + cluster.rates.skew * (2 * cluster.events.rng.random() - 1)
        for machine in self.machines.values():
            machine.start()

    def crash(self) -> None:
        """Crash the host and stop its machines. Their disks may lose writes that were not fsynced."""
        self.cluster.note(self.name, "crashes")
        self.cluster.counts["crashes"] += 1
        self.up = False
        self.incarnation += 1
        for machine in self.machines.values():
            machine.stop()

    def pause(self) -> None:
        """Suspend the host as SIGSTOP would. Messages and timers queue up while time passes."""
        self.cluster.note(self.name, "pauses")
        self.cluster.counts["pauses"] += 1
        self.paused = True

    def resume(self) -> None:
        """Resume a paused host, and run the timers and deliver the messages that have queued up."""
        self.cluster.note(self.name, "resumes")
        self.paused = False
        missed, self._queued = self._queued, []
        for action in missed:
            self.do(self.incarnation, action)

    def later(self, delay_s: float, action: Action) -> None:
        """Schedule an action after a delay on this host's clock. A crash before then cancels it."""
        self.cluster.events.after(delay_s * self._clock, partial(self.do, self.incarnation, action))

    def do(self, incarnation: int, action: Action) -> None:
        """Run an action now, or on resuming if the host is paused. Drop it if the host has crashed since
        `incarnation`."""
        if not self.up or self.incarnation != incarnation:
            return
        if self.paused:
            self._queued.append(action)
        else:
            action()

    def deliver(self, machine: str, message: Any) -> None:
        """Pass a message to the named machine.

        It is queued if the host is paused, and otherwise dropped if it is down.
        """
        if self.paused:
            self._queued.append(partial(self.deliver, machine, message))
        elif self.up:
            self.machines[machine].receive(message)


class Cluster:
    """A `Cluster` holds all hosts and the network between them. `counts` tallies the events by kind."""

    def __init__(
        self, seed: int, hosts: int, rates: Rates | None, trace: Callable[[str], None] | None
    ) -> None:
        self.events = Events(seed)
        self.rates = rates or Rates.drawn(self.events)
        self.counts: Counter[str] = Counter()
        self.fault_target: Callable[[], int | None] = lambda: None
        """This returns the number of the host whose faults reveal the most, such as the leader."""
        self._trace = trace
        self._cut: set[tuple[int, int]] = set()
        self.hosts = {number: Host(self, number) for number in range(1, hosts + 1)}

    @property
    def traced(self) -> bool:
        """Return whether tracing is enabled."""
        return self._trace is not None

    def note(self, who: str, what: object) -> None:
        """Write a timestamped event to the trace, if tracing is enabled."""
        if self._trace is not None:
            self._trace(f"{self.events.now_s:9.4f} {who}: {what}")

    def start(self) -> None:
        """Start every host, and begin injecting faults."""
        for host in self.hosts.values():
            host.start()
        if self.rates.nemesis_s:
            self._schedule_fault()

    def heal(self) -> None:
        """Stop injecting faults, restore all links, and resume or restart every host."""
        self.note("cluster", "heals")
        self.rates = Rates()
        self._cut.clear()
        for host in self.hosts.values():
            if host.paused:
                host.resume()
            if not host.up:
                host.start()

    def send(self, sender: int, to: int, machine: str, message: Any, delay_s: float | None = None) -> None:
        """Send a message over the simulated network, which may lose, duplicate or delay it.

        `delay_s` overrides the random latency. Raises Violation in a message storm.
        """
        rates, rng = self.rates, self.events.rng
        self.counts["messages"] += 1
        if self.counts["messages"] > MESSAGES_MAX:
            raise Violation(f"a storm: {MESSAGES_MAX} messages, and no end")
        if (sender, to) in self._cut or to not in self.hosts:
            return
        if rates.loss and rng.random() < rates.loss:
            self.note("network", f"loses {message}")
            return
        deliver = partial(self.hosts[to].deliver, machine, message)
        self.events.after(self._delay_s() if delay_s is None else delay_s, deliver)
        if rates.duplication and rng.random() < rates.duplication:
            self.events.after(self._delay_s(), deliver)

    def reaches(self, sender: int, to: int) -> bool:
        """Return whether a heartbeat from host `sender` would currently reach host `to`."""
        return self.hosts[sender].up and not self.hosts[sender].paused and (sender, to) not in self._cut

    def crash_point(self, host: Host, *, delicate: bool = False) -> bool:
        """Crash a host at random between two side effects, and schedule its restart. Return whether it crashed.

        `delicate` marks a rare effect that is harmful if left incomplete, which has a crash rate of its own.
        """
        rates = self.rates
        if (
            self.events.chance(rates.crash_point)
            or (delicate and self.events.chance(rates.delicate))
            or (rates.aim and host.number == self.fault_target() and self.events.chance(0.03 * rates.aim))
        ):
            host.crash()
            self.events.after(self._duration_s(), partial(self._restart, host))
            return True
        return False

    def maybe_isolate(self, host: Host) -> None:
        """At random, cut some or all outgoing links of a host for a while, just as it begins something important."""
        rng = self.events.rng
        if self.events.chance(0.4 * self.rates.aim):
            reached = rng.choice((0.0, 0.5))
            unreachable = [other for other in self.hosts if rng.random() >= reached]
            self._cut_links(((host.number, other) for other in unreachable), 2 * rng.random())

    def disk_delay_s(self) -> float:
        """Return a random fsync latency."""
        rng = self.events.rng
        delay_s = 0.004 * rng.random()
        return delay_s * 50 if self.rates.slow_disk and rng.random() < self.rates.slow_disk else delay_s

    def _delay_s(self) -> float:
        rates, rng = self.rates, self.events.rng
        delay_s = rates.delay_s * (0.5 + rng.random())
        return delay_s * 50 * rng.random() if rates.late and rng.random() < rates.late else delay_s

    def _schedule_fault(self) -> None:
        self.events.after(self.events.rng.expovariate(1 / self.rates.nemesis_s), self._fault)

    def _fault(self) -> None:
        """Inject a temporary fault on a random or the targeted host, and schedule the next one, unless healed."""
        if not self.rates.nemesis_s:
            return
        self._schedule_fault()
        number = self.fault_target() if self.events.chance(self.rates.aim) else None
        self._inject_fault(self.hosts[number or self.events.rng.randint(1, len(self.hosts))])

    def _inject_fault(self, host: Host) -> None:
        """Crash or pause a host, cut its outgoing or incoming links, or partition the network, for a random time."""
        rng, duration_s = self.events.rng, self._duration_s()
        match rng.randrange(6):
            case 0 | 1 if host.up:
                host.crash()
                self.events.after(duration_s, partial(self._restart, host))
            case 2 if host.up and not host.paused:
                host.pause()
                self.events.after(duration_s, partial(self._resume, host))
            case 3:
                self._cut_links(((host.number, other) for other in self.hosts), duration_s)
            case 4:
                self._cut_links(((other, host.number) for other in self.hosts), duration_s)
            case _:
                left = {number for number in self.hosts if rng.random() < 0.5}
                links = ((a, b) for a in self.hosts for b in self.hosts if (a in left) != (b in left))
                self._cut_links(links, duration_s)

    def _duration_s(self) -> float:
        """Return a random fault duration, which is often too short for other hosts to notice."""
        rng = self.events.rng
        return rng.expovariate(1 / rng.choice((0.01, 0.1, 0.5, 2.0)))

    def _cut_links(self, links: Iterable[tuple[int, int]], duration_s: float) -> None:
        """Cut the directed links between these (from, to) pairs, and restore them after `duration_s`."""
        cut = set(links) - self._cut
        self.note("network", f"is cut: {sorted(cut)}")
        self.counts["partitions"] += 1
        self._cut |= cut
        self.events.after(duration_s, partial(self._cut.difference_update, cut))

    def _restart(self, host: Host) -> None:
        if not host.up:
            host.start()

    def _resume(self, host: Host) -> None:
        if host.paused:
            host.resume()
