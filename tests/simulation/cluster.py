"""Hosts in a simulated cluster, and all that can befall them: what any distributed machine of ours is tried on.

A host runs machines, each under a name; a message goes from the machine of one host to the one of the same name on
another. Hosts crash, come back, stand still for a while, and their clocks run at different speeds. Links are cut in
one direction or both. Faults come by chance, at rates that are drawn from the seed, until `heal`.
Leaves to others: machines and their disks (`raft_server.py`), what must hold (`raft_oracle.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol

from .events import Action, Events, Violation

MESSAGES_MAX = 20_000
"""More in one simulation are a storm: messages that beget more than one message each."""


class Machine(Protocol):
    """A process, or a part of one, on a host. All that it wants to keep when the host crashes is on its disk."""

    def start(self) -> None:
        """The host has started, or started again."""
        ...

    def stop(self) -> None:
        """The host crashes."""
        ...

    def receive(self, message: Any) -> None:
        """A message comes from the machine of the same name on another host."""
        ...


@dataclass(frozen=True, slots=True)
class Rates:
    """What goes wrong, and how often. Probabilities, but for times in seconds.

    loss, duplication, delay_s (the mean), late (a message takes up to 50 times as long): of messages.
    nemesis_s: mean time between two faults of hosts or links. crash_point: a crash before an effect of a machine.
    delicate: the same, before an effect that is rare and would do most harm by halves. aim: of a fault, to befall the
    host that matters most. skew: clocks run up to so much too fast or too slow. slow_disk: a sync takes up to 50 times
    as long. contention: how little the random waits of hosts differ.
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
        """Each is sometimes nothing, sometimes bad."""
        rng = events.rng

        def some(most: float) -> float:
            return most * rng.random() if rng.random() < 0.6 else 0.0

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
    """One computer. number: from 1. life: counts its starts."""

    def __init__(self, cluster: Cluster, number: int) -> None:
        self.cluster = cluster
        self.number = number
        self.name = f"host {number}"
        self.machines: dict[str, Machine] = {}
        self.up = False
        self.life = 0
        self.paused = False
        self._missed: list[Action] = []
        self._clock = 1.0

    def start(self) -> None:
        """Come up, with empty memory."""
        cluster = self.cluster
        self.up = True
        self.paused = False
        self._missed.clear()
        self._clock = 1 + cluster.rates.skew * (2 * cluster.events.rng.random() - 1)
        for machine in self.machines.values():
            machine.start()

    def crash(self) -> None:
        """Go down; what was not synced is at the mercy of the disks."""
        self.cluster.note(self.name, "crashes")
        self.cluster.counts["crashes"] += 1
        self.up = False
        self.life += 1
        for machine in self.machines.values():
            machine.stop()

    def pause(self) -> None:
        """Stand still, as a process that was stopped: nothing is done, but messages gather and time passes."""
        self.cluster.note(self.name, "pauses")
        self.cluster.counts["pauses"] += 1
        self.paused = True

    def resume(self) -> None:
        """Go on."""
        self.cluster.note(self.name, "resumes")
        self.paused = False
        missed, self._missed = self._missed, []
        for action in missed:
            self.do(self.life, action)

    def later(self, delay_s: float, action: Action) -> None:
        """Do something after so much time of this host's clock, if it has not crashed by then."""
        self.cluster.events.after(delay_s * self._clock, partial(self.do, self.life, action))

    def do(self, life: int, action: Action) -> None:
        """Do it now, or when the host no longer pauses; not at all in another life."""
        if not self.up or self.life != life:
            return
        if self.paused:
            self._missed.append(action)
        else:
            action()

    def deliver(self, machine: str, message: Any) -> None:
        """A message arrives."""
        if self.paused:
            self._missed.append(partial(self.deliver, machine, message))
        elif self.up:
            self.machines[machine].receive(message)


class Cluster:
    """All hosts and the network between them. counts: what happened how often."""

    def __init__(
        self, seed: int, hosts: int, rates: Rates | None, trace: Callable[[str], None] | None
    ) -> None:
        self.events = Events(seed)
        self.rates = rates or Rates.drawn(self.events)
        self.counts: Counter[str] = Counter()
        self.favourite: Callable[[], int | None] = lambda: None
        """The number of the host whose faults tell most, such as a leader's."""
        self._trace = trace
        self._cut: set[tuple[int, int]] = set()
        self.hosts = {number: Host(self, number) for number in range(1, hosts + 1)}

    @property
    def traced(self) -> bool:
        """Whether anyone listens to `note`."""
        return self._trace is not None

    def note(self, who: str, what: object) -> None:
        """Say what happens, if anyone listens."""
        if self._trace is not None:
            self._trace(f"{self.events.now_s:9.4f} {who}: {what}")

    def start(self) -> None:
        """Start every host, and let faults begin."""
        for host in self.hosts.values():
            host.start()
        if self.rates.nemesis_s:
            self._plan_fault()

    def heal(self) -> None:
        """No more faults: links work, and every host is up."""
        self.note("cluster", "heals")
        self.rates = Rates()
        self._cut.clear()
        for host in self.hosts.values():
            if host.paused:
                host.resume()
            if not host.up:
                host.start()

    def send(self, sender: int, to: int, machine: str, message: Any, delay_s: float | None = None) -> None:
        """Carry a message: perhaps never, perhaps twice, perhaps late. delay_s: how long it takes, if that is known."""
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
        """Whether a failure detector on one host would hear of another now."""
        return self.hosts[sender].up and not self.hosts[sender].paused and (sender, to) not in self._cut

    def crash_point(self, host: Host, *, delicate: bool = False) -> bool:
        """Perhaps crash the host now, between two of its effects. Returns whether it did.

        delicate: whether it is one of the effects that Rates calls so.
        """
        rates = self.rates
        if (
            self.events.chance(rates.crash_point)
            or (delicate and self.events.chance(rates.delicate))
            or (rates.aim and host.number == self.favourite() and self.events.chance(0.03 * rates.aim))
        ):
            host.crash()
            self.events.after(self._duration_s(), partial(self._start_again, host))
            return True
        return False

    def ambush(self, host: Host) -> None:
        """Something of consequence begins on this host: perhaps nobody, or only some, hear of it for a while."""
        rng = self.events.rng
        if self.events.chance(0.4 * self.rates.aim):
            reached = rng.choice((0.0, 0.5))
            deaf = [other for other in self.hosts if rng.random() >= reached]
            self._cut_links(((host.number, other) for other in deaf), 2 * rng.random())

    def disk_delay_s(self) -> float:
        """How long a sync takes."""
        rng = self.events.rng
        delay_s = 0.004 * rng.random()
        return delay_s * 50 if self.rates.slow_disk and rng.random() < self.rates.slow_disk else delay_s

    def _delay_s(self) -> float:
        rates, rng = self.rates, self.events.rng
        delay_s = rates.delay_s * (0.5 + rng.random())
        return delay_s * 50 * rng.random() if rates.late and rng.random() < rates.late else delay_s

    def _plan_fault(self) -> None:
        self.events.after(self.events.rng.expovariate(1 / self.rates.nemesis_s), self._fault)

    def _fault(self) -> None:
        """Something goes wrong, and is over some time later."""
        if not self.rates.nemesis_s:
            return
        self._plan_fault()
        number = self.favourite() if self.events.chance(self.rates.aim) else None
        self._befall(self.hosts[number or self.events.rng.randint(1, len(self.hosts))])

    def _befall(self, host: Host) -> None:
        rng, duration_s = self.events.rng, self._duration_s()
        match rng.randrange(6):
            case 0 | 1 if host.up:
                host.crash()
                self.events.after(duration_s, partial(self._start_again, host))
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
        """How long a fault lasts: often too short for anyone to notice that it was there."""
        rng = self.events.rng
        return rng.expovariate(1 / rng.choice((0.01, 0.1, 0.5, 2.0)))

    def _cut_links(self, links: Iterable[tuple[int, int]], duration_s: float) -> None:
        """Cut the links of these pairs (from, to)."""
        cut = set(links) - self._cut
        self.note("network", f"is cut: {sorted(cut)}")
        self.counts["partitions"] += 1
        self._cut |= cut
        self.events.after(duration_s, partial(self._cut.difference_update, cut))

    def _start_again(self, host: Host) -> None:
        if not host.up:
            host.start()

    def _resume(self, host: Host) -> None:
        if host.paused:
            host.resume()
