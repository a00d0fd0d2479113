"""This seeded simulation archives the log of three nodes, using `relay.py`, `sources.py` and the archive's readers.

The Raft log is modeled as a list, of which each node knows a part. Primaries are deposed without noticing, nodes crash,
stop and compact their logs, disks fill up, and the store is unavailable or loses its responses. Other steps run during
a store request. Occasionally all nodes are restored from an older copy of their disks.

Violation is raised unless these invariants hold:

- The archive reads without a gap as a prefix of one history, with each commit complete and present once.
- It contains every commit acknowledged before the time that it claims to have reached.
- Once the faults end, it receives all commits, or the nodes detect that they were restored. They never detect a restore
  that did not happen.
"""

from __future__ import annotations

import copy
import logging
import random
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from enum import Enum, auto
from unittest.mock import patch

from duckraft.engine.archive.changes import Changes
from duckraft.engine.archive.objects import Objects
from duckraft.engine.archive.timeline import Timeline
from duckraft.engine.backup import relay
from duckraft.engine.backup.relay import Relay
from duckraft.engine.backup.sources import JournalSource
from duckraft.engine.cluster.replication import records
from duckraft.engine.cluster.replication.records import Kind, Record
from duckraft.engine.consensus.raft.messages import EntryKind
from duckraft.engine.errors import LogDamagedError, OperationalError

from .archive_fakes import Cluster, Disk, Journal, Store
from .events import Violation

NODES = 3
STEPS = 400


class Bug(Enum):
    """These bugs can be injected to check that the simulation detects them."""

    RELEASED_BEFORE_SPOOLED = auto()
    """The log may be compacted as soon as it is read."""
    FAILED_PUT_COUNTS = auto()
    """A segment leaves the spool although its upload has failed."""
    OTHERS_TRUST_THE_PRIMARY = auto()
    """Only the primary keeps its log for the archive."""
    UNCOMMITTED_IS_SENT = auto()
    """A primary archives entries that are appended but not yet committed."""
    DEPOSED_VOUCHES = auto()
    """A node that believes it is the primary declares the archive complete up to now, without asking the others."""
    NO_LOOK_FOR_FORKS = auto()
    """A cluster restored from older disks keeps writing to the same timeline."""


class Node:
    """This class simulates one node's process on its disk."""

    def __init__(self, cluster: Cluster, number: int, disk: Disk) -> None:
        self.journal = Journal(cluster, number, disk)
        self.source = JournalSource(self.journal)
        self.relay = Relay(self.source, disk, lambda: cluster.now_us / 1e6)
        self.is_sending = False


class Simulation:
    """This class simulates one seeded run of a cluster that archives its log."""

    def __init__(self, seed: int, bug: Bug | None = None, trace: Callable[[str], None] | None = None) -> None:
        self.counts: Counter[str] = Counter()
        self._random = random.Random(seed)
        self._bug = bug
        self._trace = trace
        self._cluster = Cluster(self._random)
        self._store = Store(self._random, self._interleave)
        self._timeline = Timeline(Objects(self._store), "1")
        self._nodes = [Node(self._cluster, number, Disk()) for number in range(NODES)]
        self._open: dict[str, list[bytes]] = {}
        self._histories = [self._cluster.commits]
        self._copy: tuple[list, list, list[Disk]] | None = None
        self._faults_ended = False

    def run(self) -> None:
        """Run random steps with faults, then let the cluster recover. Raises Violation if an invariant fails."""
        with (
            self._inject_bug(),
            patch.object(records, "PART_BYTES", 24),
            patch.object(relay, "SEGMENT_BYTES", 60),
        ):
            self._elect()
            for _ in range(STEPS):
                self._step()
            self._check()
            self._heal_and_verify()

    def _step(self) -> None:
        self._cluster.now_us += self._random.choice((1, 1000, 300_000, 2_000_000))
        node = self._random.choice(self._nodes)
        actions = {
            self._write: 20,
            self._commit: 15,
            node.journal.catch_up: 15,
            node.journal.compact: 8,
            lambda: self._cut(node): 20,
            lambda: self._send(node): 15,
            self._elect: 2,
            lambda: self._restart(node): 2,
            self._store.toggle: 2,
            node.relay.spool.toggle: 1,
            self._check: 1,
            self._save_or_restore_disks: 0.3,
        }
        self._random.choices(list(actions), list(actions.values()))[0]()

    def _interleave(self) -> None:
        """Occasionally run another simulation step in the middle of a store request."""
        if not self._faults_ended and self._random.random() < 0.2:
            self._step()

    def _write(self) -> None:
        journal = self._nodes[self._cluster.leader].journal
        name = self._random.choice([*self._open, f"t{self._cluster.now_us}"])
        kind = self._random.choice((Kind.COMMIT, Kind.COMMIT, Kind.OPERATIONS, Kind.ABORT))
        data = self._random.randbytes(self._random.choice((3, 40)))
        parts = [*self._open.pop(name, ()), data]
        if kind is Kind.OPERATIONS:
            self._open[name] = parts
        record = Record(kind, name, None if kind is Kind.ABORT else {0: data})
        *earlier, last = records.encode(record, journal.clock.next_us())
        for part in earlier:
            self._cluster.append(EntryKind.COMMAND, part)
            if self._random.random() < 0.1:
                self._cluster.append(EntryKind.MEMBERSHIP)
        self._cluster.append(EntryKind.COMMAND, last, (name, parts) if kind is Kind.COMMIT else None)

    def _commit(self) -> None:
        self._cluster.commit(self._random.randint(1, 6))
        self._nodes[self._cluster.leader].journal.catch_up(whole=True)

    def _elect(self) -> None:
        self._open.clear()
        self._cluster.elect(self._random.randrange(NODES))
        self._nodes[self._cluster.leader].journal.become_leader()
        self._note("failover")

    def _cut(self, node: Node) -> None:
        with suppress(OperationalError):
            node.relay.cut(even_empty=node.source.sends and self._random.random() < 0.3)

    def _send(self, node: Node) -> None:
        if not node.is_sending:
            node.is_sending = True
            try:
                node.relay.send(self._timeline)
            except OperationalError:
                self._note("failed send")
            node.is_sending = False

    def _restart(self, node: Node) -> None:
        if node.is_sending:
            return
        if self._random.random() < 0.5:
            node.relay.is_leaving = True
            self._cut(node)
            self._send(node)
        self._start(node.journal.number, node.journal.disk)
        self._note("restart")
        if node.journal.number == self._cluster.leader:
            self._elect()

    def _start(self, number: int, disk: Disk) -> None:
        self._nodes[number].relay.end()
        disk.open()
        self._nodes[number] = Node(self._cluster, number, disk)

    def _save_or_restore_disks(self) -> None:
        """Restart all nodes, copying their disks the first time and restoring those copies the second time."""
        if any(node.is_sending for node in self._nodes) or len(self._histories) > 1:
            return
        cluster, disks = self._cluster, [node.journal.disk for node in self._nodes]
        if self._copy is None:
            self._copy = list(cluster.log), list(cluster.commits), copy.deepcopy(disks)
        else:
            cluster.log, cluster.commits, disks = self._copy
            cluster.pending.clear()
            self._histories.append(cluster.commits)
            self._note("step back")
        for number, disk in enumerate(disks):
            self._start(number, disk)
        self._elect()

    def _heal_and_verify(self) -> None:
        """End all faults, let the nodes catch up, and check that all commits are archived or a fork is detected."""
        self._faults_ended = True
        self._store.is_down, self._store.is_flaky = False, False
        self._cluster.commit(len(self._cluster.pending))
        for _ in range(3):
            self._cluster.now_us += 61_000_000
            for node in self._nodes:
                node.relay.spool.is_full = False
                node.journal.catch_up(whole=True)
                self._cut(node)
                self._send(node)
        found = self._check()
        if self._nodes[self._cluster.leader].relay.has_diverged:
            self._note("fork")
        elif found != len(self._cluster.commits) or not _starts_with(self._cluster.commits, self._read()[0]):
            raise Violation(f"in the end the archive has {found} commits of {len(self._cluster.commits)}")
        self.counts["commit"] += found

    def _read(self) -> tuple[list[tuple[str, list[bytes]]], int]:
        with self._store.calm(), Changes(self._timeline, 0) as changes:
            try:
                found = [(one.transaction, [data for _, data in one.parts]) for one in changes.read()]
            except LogDamagedError as error:
                raise Violation(error.message) from None
        return found, changes.until_us

    def _check(self) -> int:
        """Check the archive's invariants, and return its number of commits. Raises Violation."""
        found, until_us = self._read()
        if not any(_starts_with(history, found) for history in self._histories):
            raise Violation("the archive has commits that are the beginning of no history")
        if len(self._histories) == 1:
            if any(node.relay.has_diverged for node in self._nodes):
                raise Violation("a node takes its own archive for another's")
            due = sum(acknowledged_us < until_us for _, _, acknowledged_us in self._cluster.commits)
            if len(found) < due and not self._cluster.has_skew:
                raise Violation(f"the archive has {len(found)} commits, and says that it has {due}")
        return len(found)

    def _note(self, what: str) -> None:
        self.counts[what] += 1
        if self._trace is not None:
            self._trace(f"{self._cluster.now_us:16} {what}; node {self._cluster.leader} leads")

    @contextmanager
    def _inject_bug(self) -> Iterator[None]:
        stretch, put, compact = JournalSource.stretch, Relay._put, Journal.compact

        def releasing(source: JournalSource, after: int) -> object:
            found = stretch(source, after)
            source.release(found.last)
            return found

        def putting(*arguments: object) -> None:
            with suppress(OperationalError):
                put(*arguments)

        def compacting(journal: Journal) -> None:
            journal.archived = journal.archived if journal.leads else journal.committed
            compact(journal)

        planted = {
            None: (Journal, "compact", compact),
            Bug.RELEASED_BEFORE_SPOOLED: (JournalSource, "stretch", releasing),
            Bug.FAILED_PUT_COUNTS: (Relay, "_put", putting),
            Bug.OTHERS_TRUST_THE_PRIMARY: (Journal, "compact", compacting),
            Bug.UNCOMMITTED_IS_SENT: (Journal, "committed", property(lambda one: one.last_index)),
            Bug.DEPOSED_VOUCHES: (Journal, "index", lambda one, _: one.committed),
            Bug.NO_LOOK_FOR_FORKS: (Relay, "_is_own", lambda *_: True),
        }
        with (
            patch.object(*planted[self._bug]),
            patch.object(logging.getLogger("duckraft.archive"), "disabled", True),
        ):
            yield


def _starts_with(history: Sequence[tuple], found: list) -> bool:
    return [(name, parts) for name, parts, _ in history[: len(found)]] == found
