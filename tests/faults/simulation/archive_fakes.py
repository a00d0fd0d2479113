"""The WAL archivers in `archive.py` run in a simulated environment.

It has a Raft log, each node's view of that log, the nodes' disks and an object store.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from types import SimpleNamespace

from duckraft.engine.archive.timeline import Segment
from duckraft.engine.consensus.raft.messages import Entry, EntryKind
from duckraft.engine.errors import OperationalError
from duckraft.engine.wal.log_clock import LogClock

_BEGINS_US = 1_800_000_000_000_000
_SKEWS_US = (0, 0, 3_000_000, -40_000_000)


class Cluster:
    """A `Cluster` models the Raft log that all nodes agree on.

    `log` holds the committed entries. `pending` holds the leader's uncommitted entries, each with the commit that it
    completes, if any. `commits` lists the name, parts and acknowledgment time of each commit.
    """

    def __init__(self, chance: random.Random) -> None:
        self.chance = chance
        self.now_us = _BEGINS_US + chance.randrange(3_600_000_000)
        self.has_skew = chance.random() < 0.3
        self.leader, self.term = 0, 0
        self.log: list[Entry] = []
        self.pending: list[tuple[Entry, tuple | None]] = []
        self.commits: list[tuple] = []

    def append(self, kind: EntryKind, data: bytes = b"", commit: tuple | None = None) -> None:
        index = len(self.log) + len(self.pending) + 1
        self.pending.append((Entry(index=index, term=self.term, kind=kind, data=data), commit))

    def commit(self, count: int) -> None:
        for entry, commit in self.pending[:count]:
            self.log.append(entry)
            if commit is not None:
                self.commits.append((*commit, self.now_us))
        del self.pending[:count]

    def elect(self, number: int) -> None:
        """Make a node the leader of a new term.

        A random prefix of the pending entries commits, and the rest is lost.
        """
        self.commit(self.chance.randint(0, len(self.pending)))
        self.pending.clear()
        self.leader, self.term = number, self.term + 1
        self.append(EntryKind.EMPTY)
        self.commit(1)


class Disk:
    """A `Disk` simulates a node's archive spool, and records the index up to which its Raft log is compacted."""

    path = Path("spool")
    is_too_large = False

    def __init__(self) -> None:
        self.compacted = 0
        self.is_full = False
        self.newest: Segment | None = None
        self._files: dict[Segment, bytes] = {}
        self._sent: set[Segment] = set()

    @property
    def waiting(self) -> list[Segment]:
        return [segment for segment in self._files if segment not in self._sent]

    def toggle(self) -> None:
        self.is_full = not self.is_full

    def open(self) -> None:
        self._sent.discard(self.newest)

    def add(self, segment: Segment, packed: bytes) -> None:
        if self.is_full:
            raise OperationalError("no space is left", sqlstate="53100")
        self._files[segment], self.newest = packed, segment
        self._sent.discard(segment)

    def read(self, segment: Segment) -> bytes:
        return self._files[segment]

    def remove(self, segment: Segment) -> None:
        self._sent.add(segment)


class Journal:
    """A `Journal` fakes the parts of a Raft log, its driver and its read barriers that a `JournalSource` uses.

    `leads` says whether the node believes that it is the leader.
    """

    appending = nullcontext()

    def __init__(self, cluster: Cluster, number: int, disk: Disk) -> None:
        self.number, self.disk = number, disk
        self.driver = self.barriers = self
        self.leads, self.term, self.archived = False, 0, 0
        skew_us = cluster.chance.choice(_SKEWS_US) if cluster.has_skew else 0
        self.clock = LogClock(lambda: cluster.now_us + skew_us)
        self._cluster = cluster
        self._delivered = disk.compacted

    @property
    def committed(self) -> int:
        return self._delivered

    @property
    def last_index(self) -> int:
        return self._delivered + len(self._uncommitted())

    def become_leader(self) -> None:
        self.catch_up(whole=True)
        self.leads, self.term = True, self._cluster.term

    def catch_up(self, *, whole: bool = False) -> None:
        known = len(self._cluster.log)
        self._delivered = (
            known if whole or self._is_leader() else self._cluster.chance.randint(self._delivered, known)
        )
        self.leads = self._is_leader()

    def compact(self) -> None:
        self.disk.compacted = max(
            self.disk.compacted, min(self.archived, self._delivered) if self._has_archived_entries() else 0
        )

    def status(self) -> Journal:
        return self

    def is_open(self, term: int) -> bool:
        return self.leads

    def index(self, timeout_s: float) -> int:
        """Return the cluster's commit index as a read barrier does, failing one call in ten with OperationalError."""
        if self._cluster.chance.random() < 0.1:
            raise OperationalError("most nodes cannot be reached", sqlstate="57P03")
        return len(self._cluster.log)

    def snapshot(self) -> SimpleNamespace:
        return SimpleNamespace(index=self.disk.compacted)

    def entries_after(self, index: int) -> list[Entry]:
        entries = self._cluster.log[self.disk.compacted : self._delivered] + self._uncommitted()
        return [entry for entry in entries if entry.index > index]

    def bytes_after(self, index: int) -> int:
        return sum(len(entry.data) for entry in self.entries_after(index))

    def _has_archived_entries(self) -> bool:
        """Return whether the node has all archived entries. A real log is compacted only at a record boundary."""
        return self.archived <= self._delivered

    def _is_leader(self) -> bool:
        return self.leads and (self._cluster.leader, self._cluster.term) == (self.number, self.term)

    def _uncommitted(self) -> list[Entry]:
        is_current = self._is_leader() and self._delivered == len(self._cluster.log)
        return [entry for entry, _ in self._cluster.pending] if is_current else []


class Store:
    """A `Store` simulates an unreliable object store. `meanwhile` lets other actors run during each request."""

    location = "store"

    def __init__(self, chance: random.Random, meanwhile: Callable[[], None]) -> None:
        self.is_down, self.is_flaky = False, True
        self._chance = chance
        self._meanwhile = meanwhile
        self._objects: dict[str, bytes] = {}
        self._faults_disabled = False

    def toggle(self) -> None:
        self.is_down = not self.is_down

    @contextmanager
    def calm(self) -> Iterator[None]:
        """Disable failures and interleaving within the block."""
        self._faults_disabled = True
        try:
            yield
        finally:
            self._faults_disabled = False

    def write(self, key: str, content: bytes) -> None:
        self._network_trip()
        self._objects[key] = content
        self._network_trip()

    def read(self, key: str) -> bytes | None:
        self._network_trip()
        return self._objects.get(key)

    def names(self, folder: str, after: str, *, readable: bool = False) -> list[str]:
        self._network_trip()
        inside = (key.removeprefix(f"{folder}/") for key in self._objects if key.startswith(f"{folder}/"))
        found = [name for key in inside if (name := key.partition("/")[0]) > after]
        self._network_trip()
        return found

    def _network_trip(self) -> None:
        """Simulate one network trip: let other actors run, and fail during an outage or at random."""
        if not self._faults_disabled:
            self._meanwhile()
            if self.is_down or (self.is_flaky and self._chance.random() < 0.03):
                raise OperationalError("the store does not answer", sqlstate="58030")
