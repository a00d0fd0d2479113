"""A Raft server's state is durable on disk."""

from __future__ import annotations

import os
from pathlib import Path
from random import Random

import pytest

from duckraft.engine.consensus.raft.disk_log import DiskLog
from duckraft.engine.consensus.raft.membership import Membership
from duckraft.engine.consensus.raft.messages import Entry, EntryKind, HardState, Persisted, Snapshot
from duckraft.engine.errors import OperationalError
from duckraft.engine.wal import log as shard_log
from tests.engine.crashing_disk import CrashingDisk
from tests.faults.simulation.raft_disk import apply_writes

MEMBERS = Membership(frozenset({1}))
NEW = Persisted(HardState(), Snapshot(0, 0, MEMBERS, b""))


def opened(path: Path, segment_bytes: int = 1) -> DiskLog:
    """Open the log, with one or a few records per segment."""
    return DiskLog.open(
        path,
        cluster="test",
        server=1,
        first=MEMBERS,
        sync=lambda descriptor: os.fdatasync(descriptor),  # As it is by then: tests replace it.
        segment_bytes=segment_bytes,
    )


def entries(first: int, last: int, term: int = 1) -> tuple[Entry, ...]:
    """Return entries of one term."""
    return tuple(Entry(index, term, EntryKind.COMMAND, b"%d" % index) for index in range(first, last + 1))


def test_entries_after_a_snapshot_are_found_wherever_a_segment_begins(tmp_path: Path) -> None:
    log = opened(tmp_path / "log")
    log.save(HardState(1, 1, 0), None, entries(1, 5), sync=True)
    log.save(None, Snapshot(3, 1, MEMBERS, b""), (), sync=True)
    log.save(None, None, entries(6, 6), sync=True)
    log.close()
    log = opened(tmp_path / "log")
    assert log.read().entries == entries(4, 6)
    log.close()


def test_entries_after_two_snapshots_are_found(tmp_path: Path) -> None:
    log = opened(tmp_path / "log")
    log.save(HardState(1, 1, 0), None, entries(1, 8), sync=True)
    for index in (3, 6):
        log.save(None, Snapshot(index, 1, MEMBERS, b""), (), sync=True)
    log.close()
    log = opened(tmp_path / "log")
    assert log.read().entries == entries(7, 8)
    log.close()


class Server:
    """This model makes random writes like a Raft server, and checks the log after each crash."""

    def __init__(self, path: Path, seed: int, share: float) -> None:
        self.rng = Random(seed)
        self.path = path
        self.segment_bytes = self.rng.choice((1, 200, 500))
        self.expected = [NEW]
        """What may be found: all that is durable, and perhaps more of what was written behind it."""
        self.term, self.committed = 1, 0
        self.crashes = 0
        self.disk = CrashingDisk(path, self.rng, self.look, share)

    def run(self, count: int) -> None:
        often = (self.append, self.compact)
        steps = (*often, *often, self.replace, self.commit, self.install, self.start_again)
        with self.disk.watched():
            self.log = opened(self.path, self.segment_bytes)
            for _ in range(count):
                step = self.rng.choice(steps)
                step()
            self.start_again()
            self.log.close()

    def look(self, copy: Path) -> None:
        """Simulate a crash, and assert that no durable data is missing and that the log is still usable."""
        self.crashes += 1
        log = opened(copy, self.segment_bytes)
        found = log.read()
        assert found in self.expected
        if self.rng.random() > 0.2:
            log.close()
            return
        last = (found.entries[-1] if found.entries else found.snapshot).index
        log.save(None, None, entries(last + 1, last + 1, self.term), sync=True)
        log.close()
        log = opened(copy, self.segment_bytes)
        assert log.read() == apply_writes(found, entries(last + 1, last + 1, self.term))
        log.close()

    @property
    def last_index(self) -> int:
        present = self.expected[-1]
        return present.snapshot.index + len(present.entries)

    def save(
        self, state: HardState | None, snapshot: Snapshot | None, new: tuple[Entry, ...], *, sync: bool = True
    ) -> None:
        """Save this state, retrying while the disk is full."""
        writes = [write for write in (state, snapshot, *new) if write is not None]
        full = self.rng.choice((0.0, 0.0, 0.3))
        self.disk.is_full = lambda: self.rng.random() < full
        while True:
            for write in writes:
                self.expected.append(apply_writes(self.expected[-1], [write]))
            try:
                self.log.save(state, snapshot, new, sync=sync)
            except OperationalError as error:
                if error.sqlstate != "53100":
                    raise
                if sync and not new and state is None:  # A snapshot of this server's own can be done without.
                    self.expected.append(self.log.read())
                    return
            else:
                break
        if sync:
            del self.expected[:-1]
        assert self.log.read() == self.expected[-1]

    def append(self) -> None:
        self.save(
            None, None, entries(self.last_index + 1, self.last_index + self.rng.randint(1, 4), self.term)
        )

    def replace(self) -> None:
        """Replace entries with those of another leader."""
        self.term += 1
        first = self.rng.randint(self.committed + 1, self.last_index + 1)
        state = HardState(self.term, self.rng.choice((None, 1)), self.committed)
        self.save(state, None, entries(first, first + self.rng.randint(0, 3), self.term))

    def commit(self) -> None:
        self.committed = self.rng.randint(self.committed, self.last_index)
        self.save(HardState(self.term, 1, self.committed), None, (), sync=False)

    def compact(self) -> None:
        present = self.expected[-1]
        if self.committed > present.snapshot.index:
            index = self.rng.randint(present.snapshot.index + 1, self.committed)
            term = present.entries[index - present.snapshot.index - 1].term
            self.save(None, Snapshot(index, term, MEMBERS, b"%d" % index), ())

    def install(self) -> None:
        """Install a snapshot, as if the leader had compacted the entries that this server lacks."""
        self.term += 1
        index = self.committed + self.rng.randint(1, 8)
        state = HardState(self.term, None, self.committed)
        new = entries(index + 1, index + self.rng.randint(0, 2), self.term)
        self.save(state, Snapshot(index, self.term, MEMBERS, b"another's"), new)
        self.committed = index

    def start_again(self) -> None:
        self.disk.is_full = lambda: False
        self.log.close()
        del self.expected[:-1]
        self.log = opened(self.path, self.segment_bytes)
        assert self.log.read() == self.expected[0]


# Each seed is another life of a server, and of its crashes.
@pytest.mark.parametrize("seed", [0, 3, 13])
def test_no_crash_loses_durable_data(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    monkeypatch.setattr(shard_log, "_PREALLOCATED_BYTES", 100)
    Server(tmp_path / "log", seed, share=0.03).run(50)
