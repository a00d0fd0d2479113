"""`Server` drives the Raft core on a simulated host, in virtual time, as the core's documentation requires."""

from __future__ import annotations

import random
import struct
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from duckraft.engine.consensus.raft.core import Raft, Ready
from duckraft.engine.consensus.raft.messages import Entry, EntryKind, Message, Snapshot, VoteReply
from duckraft.engine.consensus.raft.state import ReadState, Refused

from .cluster import Cluster, Host
from .raft_bugs import Bug
from .raft_disk import Disk
from .raft_oracle import digest

if TYPE_CHECKING:
    from .raft import Simulation

Call = Callable[[], None]

NAME = "raft"
TICK_S = 0.1
COMPACT_EVERY = 15
_STATE = struct.Struct("<Q50x")


class Server:
    """A `Server` is a host's Raft server, with a state machine that holds a checksum of the applied entries."""

    def __init__(self, world: Simulation, host: Host, disk: Disk) -> None:
        self.world = world
        self.cluster = host.cluster
        self.host = host
        self.disk = disk
        self._load()

    def _load(self) -> None:
        """Rebuild the server's in-memory state from its disk, as at startup."""
        persisted = self.disk.read()
        self.chance = TimeoutRandom(self.cluster)
        self.raft = Raft(self.host.number, self.world.settings, self.chance, persisted)
        self.applied = 0
        self.digest = 0
        self._restore(persisted.snapshot)
        self._last_led_term = 0
        self._busy = False
        self._calls: deque[tuple[Call, Call]] = deque()
        self._reads: list[ReadState] = []

    def start(self) -> None:
        self._load()
        self.host.later(TICK_S * self.chance.random(), self._tick)

    def stop(self) -> None:
        self.disk.crash(self.cluster.events.rng)

    def receive(self, message: Message | bytes) -> None:
        unpacked = self.world.unpacked(message)
        if self._busy and self.raft.step_during_write(unpacked):
            self.cluster.counts["heard while busy"] += 1
            self._send(self.raft.messages_during_write())
        else:
            self.do(partial(self.raft.step, unpacked))

    def do(self, call: Call, refused: Call = lambda: None) -> None:
        """Call the Raft core, now or after the pending fsync, and process its output. `refused` handles a refusal."""
        self._calls.append((call, refused))
        if not self._busy:
            self._process_ready()

    def ask(self, call: Call, refused: Call) -> None:
        """Submit a client's proposal or read. A leader takes it at once, even while its disk is busy."""
        if self._busy and self.raft.is_leader:
            self.cluster.counts["asked while busy"] += 1
            self._make(call, refused)
        else:
            self.do(call, refused)

    def _tick(self) -> None:
        self.host.later(TICK_S, self._tick)
        if self.world.quiesces and self.cluster.events.chance(0.3):
            self.do(self._detect_failures)
        if self._busy:
            self.raft.tick_during_write()
            self._send(self.raft.messages_during_write())
        else:
            self.do(self.raft.tick)

    def _detect_failures(self) -> None:
        """Allow quiescence only if all members can reach this server.

        This runs sporadically, so it misses short faults.
        """
        members = self.raft.log.memberships.latest.members
        self.cluster.counts["quiescent"] += self.raft.is_quiescent
        self.raft.allow_quiescence(all(self.cluster.reaches(one, self.raft.id) for one in members))

    def _process_ready(self) -> None:
        """Run the queued calls of the Raft core and process its output, until it is idle or must wait for an fsync."""
        raft, incarnation = self.raft, self.host.incarnation
        while self._calls:
            self._make(*self._calls.popleft())
        if raft.is_leader and raft.term != self._last_led_term:
            self._last_led_term = raft.term
            self.cluster.note(f"server {raft.id}", f"leads in term {raft.term}")
            self.cluster.counts["leaders"] += 1
            self.world.oracle.leads(raft)
            self.cluster.maybe_isolate(self.host)
        ready = self._next_ready()
        while ready is not None:
            if ready.entries:
                self.world.oracle.appends(raft, ready.entries)
                if raft.is_leader and any(each.kind is EntryKind.MEMBERSHIP for each in ready.entries):
                    self.cluster.maybe_isolate(self.host)
            if self.world.bug is Bug.REPLY_BEFORE_SYNC:
                self._send(ready.replies)
            # Sending and writing may happen in either order.
            steps = (partial(self._send, ready.messages), partial(self._write, ready))
            first = self.cluster.events.rng.random() < 0.5
            steps[first]()
            if self.cluster.crash_point(self.host):
                return
            steps[not first]()
            sending_s = self.world.sending_s(ready.messages)
            if ready.sync or sending_s:
                self._busy = True
                self.host.later(self.cluster.disk_delay_s() + sending_s, partial(self._synced, ready))
                return
            self._finish(ready)
            if self.host.incarnation != incarnation:
                return
            ready = self._next_ready()

    def _next_ready(self) -> Ready | None:
        if self.world.seed % 2:  # Half of the clusters announce commits late, as the database's does.
            self.raft.shows(self.applied)
        return self.raft.ready()

    def _make(self, call: Call, refused: Call) -> None:
        if self.cluster.traced:
            self.cluster.note(f"server {self.raft.id}", describe_call(call))
        try:
            call()
        except Refused:
            self.cluster.counts["refused"] += 1
            refused()

    def _write(self, ready: Ready) -> None:
        hard_state = ready.hard_state
        if hard_state is not None:
            match self.world.bug:
                case Bug.VOTE_NOT_PERSISTED:
                    hard_state = replace(hard_state, vote=None)
                case Bug.TERM_NOT_PERSISTED:
                    hard_state = None
                case _:
                    pass
        self.disk.write(hard_state, ready.snapshot, ready.entries)

    def _synced(self, ready: Ready) -> None:
        # A torn write that replaces entries, or the whole log, must not be mistaken for what it replaces.
        if self.cluster.crash_point(self.host, delicate=self.disk.overwrites_durable):
            return
        self.disk.sync()
        incarnation = self.host.incarnation
        self._finish(ready)
        if self.host.incarnation == incarnation:
            self._busy = False
            self._process_ready()

    def _finish(self, ready: Ready) -> None:
        """Finish a batch of Raft output that is now durable: send replies, apply entries, serve reads and compact."""
        if self.cluster.crash_point(self.host):
            return
        if self.world.bug is not Bug.REPLY_BEFORE_SYNC:
            self._send(ready.replies)
            if self.cluster.crash_point(self.host):
                return
        if ready.snapshot is not None:
            self._restore(ready.snapshot)
        if ready.committed:
            self._apply(ready.committed)
        self._reads += ready.reads
        for read in [each for each in self._reads if each.index <= self.applied]:
            self._reads.remove(read)
            self.cluster.counts["reads"] += 1
            self.world.oracle.reads(self.raft.id, read.context, self.applied)
        self.raft.advance()
        if self.applied - self.raft.log.snapshot.index >= COMPACT_EVERY:
            self.disk.write(None, self.raft.compact(self.applied, _STATE.pack(self.digest)), ())

    def _send(self, messages: Sequence[Message]) -> None:
        for message in messages:
            if isinstance(message, VoteReply):
                self.world.oracle.on_vote(message)
            self.world.send(message)

    def _apply(self, entries: Sequence[Entry]) -> None:
        self.world.oracle.on_apply(self.raft, self.applied, entries)
        for entry in entries:
            self.digest = digest(self.digest, entry)
        self.applied = entries[-1].index

    def _restore(self, snapshot: Snapshot) -> None:
        self.applied = snapshot.index
        self.digest = _STATE.unpack(snapshot.data)[0] if snapshot.data else 0
        self.world.oracle.on_restore(self.host.number, snapshot, self.digest)


class TimeoutRandom(random.Random):
    """This generates a server's random timeouts, which vary less under contention, so that many campaign at once."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster.events.rng.getrandbits(32))
        self._cluster = cluster

    def random(self) -> float:
        return super().random() * (1 - self._cluster.rates.contention)


def describe_call(call: Call) -> str:
    """Format a call of the Raft core for the trace."""
    if isinstance(call, partial):
        arguments = [str(argument) for argument in call.args if not isinstance(argument, Raft)]
        return f"{call.func.__name__.strip('_')} {', '.join(arguments)}"
    return getattr(call, "__name__", str(call))
