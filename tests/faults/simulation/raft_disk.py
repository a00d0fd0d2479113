"""In a crash, a Raft server's simulated disk loses a suffix of the writes since the last fsync.

The real files (`engine/consensus/raft/disk_log.py`) have their own tests.
"""

from __future__ import annotations

import random
from collections.abc import Sequence

from duckraft.engine.consensus.raft.membership import Membership, decode_membership
from duckraft.engine.consensus.raft.messages import Entry, EntryKind, HardState, Persisted, Snapshot

Write = HardState | Snapshot | Entry


class Disk:
    """A `Disk` holds the durable Raft state, and the later writes in order."""

    def __init__(self, first: Snapshot) -> None:
        self._durable = Persisted(HardState(), first)
        self._unsynced: list[Write] = []

    def write(
        self, hard_state: HardState | None, snapshot: Snapshot | None, entries: Sequence[Entry]
    ) -> None:
        """Buffer a hard state, snapshot and log entries, as a write without fsync does."""
        if hard_state is not None:
            self._unsynced.append(hard_state)
        if snapshot is not None:
            self._unsynced.append(snapshot)
        self._unsynced.extend(entries)

    def sync(self) -> None:
        """Make all buffered writes durable."""
        if self._unsynced:
            self._durable = apply_writes(self._durable, self._unsynced)
            self._unsynced = []

    def crash(self, rng: random.Random) -> None:
        """Simulate a crash with a torn write: keep a random prefix of the unsynced writes, and lose the rest."""
        del self._unsynced[rng.randint(0, len(self._unsynced)) :]
        self.sync()

    @property
    def overwrites_durable(self) -> bool:
        """Return whether an unsynced log entry would overwrite a durable one."""
        last = self.last[1]
        return any(isinstance(each, Entry) and each.index <= last for each in self._unsynced)

    @property
    def last(self) -> tuple[int, int]:
        """Return the term and index of the last durable entry."""
        durable = self._durable
        last = durable.entries[-1] if durable.entries else durable.snapshot
        return last.term, last.index

    @property
    def membership(self) -> Membership:
        """Return the latest durable membership."""
        for entry in reversed(self._durable.entries):
            if entry.kind is EntryKind.MEMBERSHIP:
                return decode_membership(entry.data)
        return self._durable.snapshot.membership

    def has(self, entry: Entry) -> bool:
        """Return whether a committed entry is durable, in the log or in a snapshot."""
        at = entry.index - self._durable.snapshot.index - 1
        return at < 0 or (at < len(self._durable.entries) and self._durable.entries[at] == entry)

    def read(self) -> Persisted:
        """Return the durable Raft state, which a starting server finds."""
        return self._durable


def apply_writes(before: Persisted, writes: Sequence[Write]) -> Persisted:
    """Return the persisted Raft state that results from applying `writes` to `before`."""
    hard_state, snapshot, entries = before.hard_state, before.snapshot, list(before.entries)
    for write in writes:
        match write:
            case HardState():
                hard_state = write
            case Snapshot():
                at = write.index - snapshot.index - 1
                same = snapshot if at < 0 else entries[at] if at < len(entries) else None
                entries = entries[at + 1 :] if same and same.term == write.term else []
                snapshot = write
            case Entry():
                del entries[write.index - snapshot.index - 1 :]
                entries.append(write)
    return Persisted(hard_state, snapshot, tuple(entries))
