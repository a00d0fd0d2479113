"""This simulation runs a seeded Raft cluster with clients and faults, and then checks that it recovers.

    Simulation(7).run()         # raises Violation if anything that must hold does not

Clients propose commands, read, change the membership and transfer the leadership on any server. `raft_oracle.py` checks
the safety invariants. Within a bounded time after the faults end, there must be a leader whose members all apply new
proposals, whatever happened before.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial

from duckraft.engine.consensus.raft.core import Raft
from duckraft.engine.consensus.raft.leader import Leader
from duckraft.engine.consensus.raft.membership import Change, ChangeKind, Membership
from duckraft.engine.consensus.raft.messages import Append, Message, Snapshot
from duckraft.engine.consensus.raft.state import Settings
from duckraft.engine.errors import InternalError, LogDamagedError

from .cluster import Cluster, Rates
from .events import Violation
from .raft_bugs import Bug, inject_bug
from .raft_disk import Disk
from .raft_load import ENTRY_BYTES, UNCOMMITTED_BYTES_MAX, WINDOW_BYTES, Links, encoding_s, flood
from .raft_oracle import Oracle
from .raft_server import NAME, Server

HOSTS = 6
FAULTS_S = 5.0
"""Faults are injected for this many virtual seconds."""

RECOVERY_TIMEOUT_S = 20.0
"""The cluster must recover within this many virtual seconds without faults."""

SLOW_EVERY = 4
"""One in this many clusters has bandwidth-limited links."""

QUIESCING = 3
"""In clusters whose seed leaves this remainder by 5, clients pause for long enough that servers quiesce."""
_CLIENT_S, _PAUSE_S = 0.06, 2.0

MIXES = ((50, 40, 3, 2), (40, 20, 30, 10), (20, 75, 5, 5), (10, 5, 75, 10))
"""Each mix weights proposals, reads, membership changes and leadership transfers."""


Request = partial[None]
"""A request is one of the functions below, with all arguments bound except the server."""


def _propose(commands: Sequence[bytes], raft: Raft) -> None:
    for command in commands:
        raft.propose(command)


def _read(context: int, raft: Raft) -> None:
    raft.read_index(context)


def _change(change: Change, raft: Raft) -> None:
    raft.propose_change(change)


def _transfer(to: int, raft: Raft) -> None:
    raft.transfer_leadership(to)


class Simulation:
    """A `Simulation` has up to five voters, and other servers that may join them."""

    def __init__(
        self,
        seed: int,
        bug: Bug | None = None,
        rates: Rates | None = None,
        trace: Callable[[str], None] | None = None,
    ) -> None:
        self.seed = seed
        self.bug = bug
        self.quiesces = seed % 5 == QUIESCING
        self.cluster = Cluster(seed, HOSTS, rates, trace)
        self.cluster.fault_target = self._leader_id
        self._contexts = 0
        self._commands = 0
        rng = self.cluster.events.rng
        self._mix = rng.choice(MIXES)
        self.settings = Settings(
            heartbeat_ticks=1,
            election_ticks=5,
            append_bytes_max=rng.choice((1, 8, 64)),
            inflight_max=rng.choice((1, 4)),
            snapshot_chunk_bytes=24,
            trailing_entries=rng.choice((0, 4)),
        )
        voters = rng.choice((2, 3, 3, 4, 4, 5, 5, 5))
        first = Membership(frozenset(range(1, voters + 1)))
        self._links: Links | None = None
        if seed % SLOW_EVERY == 0:
            self._links = Links(overtaking=bug is Bug.NO_FLOW_CONTROL)
            self.settings = Settings(
                heartbeat_ticks=1,
                election_ticks=5,
                append_bytes_max=ENTRY_BYTES,
                inflight_bytes_max=1 << 30 if bug is Bug.NO_FLOW_CONTROL else WINDOW_BYTES,
                uncommitted_bytes_max=UNCOMMITTED_BYTES_MAX,
            )
        self.servers: list[Server] = []
        disks: dict[int, Disk] = {}
        self.oracle = Oracle(disks)
        for host in self.cluster.hosts.values():
            membership = first if host.number <= voters else Membership()
            disks[host.number] = Disk(Snapshot(0, 0, membership, b""))
            server = Server(self, host, disks[host.number])
            host.machines[NAME] = server
            self.servers.append(server)

    @property
    def counts(self) -> Counter[str]:
        return self.cluster.counts

    def run(self) -> None:
        """Run the fault and recovery phases. Raises Violation, also if an internal check of the Raft core fails."""
        events = self.cluster.events
        with inject_bug(self.bug):
            try:
                self.cluster.start()
                self._client()
                events.run(FAULTS_S)
                self.cluster.heal()
                self._recover()
                if self._links is not None:
                    flood(self)
                if self.quiesces:
                    self._lose_quiescent_leader()
            except (InternalError, LogDamagedError) as error:
                raise Violation(error.message) from error
        self.counts["committed"] += len(self.oracle.committed)

    def send(self, message: Message) -> None:
        """Send a Raft message over the simulated network, subject to any bandwidth limit."""
        delay_s = None
        if self._links is not None and isinstance(message, Append):
            delay_s = self._links.delay_s(message, self.cluster.events.now_s, self.cluster.rates.delay_s)
            if delay_s is None:
                return
        self.cluster.send(message.sender, message.to, NAME, self.packed(message), delay_s)

    def sending_s(self, messages: Sequence[Message]) -> float:
        """Return how long sending these messages keeps a server busy."""
        return 0.0 if self._links is None else sum(map(encoding_s, messages))

    def packed(self, message: Message) -> Message | bytes:
        """Return a message in the form that crosses the network, which by default is the message itself."""
        return message

    def unpacked(self, message: Message | bytes) -> Message:
        """Return the message for a network payload, which by default is the payload itself."""
        assert not isinstance(message, bytes)
        return message

    def _client(self) -> None:
        """Issue a random client request and schedule the next, until the fault phase ends."""
        events = self.cluster.events
        if events.now_s > FAULTS_S:
            return
        pause_s = _PAUSE_S if self.quiesces and events.chance(0.15) else 0.0
        events.after(pause_s + events.rng.expovariate(1 / _CLIENT_S), self._client)
        (ask,) = events.rng.choices((self._propose, self._read, self._change, self._transfer), self._mix)
        self._submit(ask())

    def _submit(self, request: Request) -> None:
        """Submit a request to a random server, favoring apparent leaders.

        Retry soon if it is unavailable or refuses.
        """
        events = self.cluster.events
        leaders = [server for server in self.servers if server.raft.is_leader]
        asked = leaders if leaders and events.rng.random() < 0.5 else self.servers
        server = asked[int(events.rng.random() * len(asked))]
        if server.host.up and not server.host.paused:
            ask = server.ask if request.func in (_propose, _read) else server.do
            ask(partial(request, server.raft), partial(self._retry_later, request))
        else:
            self._retry_later(request)

    def _retry_later(self, request: Request) -> None:
        if self.cluster.events.now_s <= FAULTS_S:
            self.cluster.events.after(0.1, partial(self._submit, request))

    def _propose(self) -> Request:
        count = self.cluster.events.rng.choice((1, 1, 2, 5))
        self._commands += count
        size = 0 if self._links is None else ENTRY_BYTES
        return partial(_propose, [(b"c%d" % (self._commands - each)).ljust(size) for each in range(count)])

    def _read(self) -> Request:
        self._contexts += 1
        self.oracle.on_read_start(self._contexts)
        return partial(_read, self._contexts)

    def _change(self) -> Request:
        rng = self.cluster.events.rng
        return partial(_change, Change(rng.choice(tuple(ChangeKind)), rng.randint(1, len(self.servers))))

    def _transfer(self) -> Request:
        return partial(_transfer, self.cluster.events.rng.randint(1, len(self.servers)))

    def _recover(self) -> None:
        """Wait until a leader is elected and all members catch up, and then until a proposal from each is committed."""
        self._wait_for("there is a leader, and all members have applied all it has", self._has_converged)
        self._wait_for("what each member proposes is committed", self._commit_from_each_member)

    def _lose_quiescent_leader(self) -> None:
        """Check that an idle cluster quiesces, and still replaces a leader that crashes."""
        voters = self.leader().raft.log.memberships.latest.voters
        if len(voters) < 3 or self.leader().raft.log.memberships.latest.learners:
            return
        members = [self.servers[number - 1] for number in voters]
        self._wait_for("all members are quiescent", lambda: all(one.raft.is_quiescent for one in members))
        lost = self.leader()
        lost.host.crash()
        self._wait_for("another server leads", lambda: self.leader().raft.term > lost.raft.term)
        self.counts["quiescent leaders lost"] += 1

    def _commit_from_each_member(self) -> bool:
        """Return whether a command from every member is committed and applied, and propose the missing ones again.

        Earlier client requests may still change the membership.
        """
        members = sorted(self.leader().raft.log.memberships.latest.members)
        committed = {entry.data for entry in self.oracle.committed}
        missing = [member for member in members if b"from %d" % member not in committed]
        for member in missing:
            server = self.servers[member - 1]
            server.do(partial(server.raft.propose, b"from %d" % member))
        return not missing and self._has_converged()

    def _wait_for(self, what: str, holds: Callable[[], bool]) -> None:
        """Advance virtual time until a condition holds. Raises Violation after `RECOVERY_TIMEOUT_S`."""
        events = self.cluster.events
        end_s = events.now_s + RECOVERY_TIMEOUT_S
        while events.now_s < end_s:
            if holds():
                return
            events.run(events.now_s + 0.5)
        state = ", ".join(
            f"{each.raft.id} is a {type(each.raft.role).__name__} in term {each.raft.term}, applied {each.applied}"
            for each in self.servers
        )
        raise Violation(f"{RECOVERY_TIMEOUT_S} s after the faults it is not so that {what}: {state}")

    def _leader_id(self) -> int | None:
        leader = self.leader().raft
        return leader.id if leader.is_leader else None

    def leader(self) -> Server:
        """Return the leader with the highest term, or an arbitrary server if there is no leader."""
        return max(self.servers, key=lambda each: each.raft.term if each.raft.is_leader else 0)

    def _has_converged(self) -> bool:
        leader = self.leader().raft
        if not (isinstance(leader.role, Leader) and leader.role.has_committed):
            return False
        members = [self.servers[member - 1] for member in leader.log.memberships.latest.members]
        return all((each.raft.term, each.applied) == (leader.term, leader.log.last_index) for each in members)
