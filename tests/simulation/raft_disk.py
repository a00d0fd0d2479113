"""The disk of a simulated Raft server: loses what was not synced when its host crashes, or only the end of it.

Leaves to others: the files of the real one (`engine/consensus/raft/disk_log.py`), which has tests of its own.
"""

from __future__ import annotations

import random
from collections.abc import Sequence

from duckraft.engine.consensus.raft.membership import Membership, decode_membership
from duckraft.engine.consensus.raft.messages import Entry, EntryKind, HardState, Persisted, Snapshot

Write = HardState | Snapshot | Entry


class Disk:
    """What was written, in order, and what of it is durable."""

    def __init__(self, first: Snapshot) -> None:
        self._durable = Persisted(HardState(), first)
        self._unsynced: list[Write] = []

    def write(
        self, hard_state: HardState | None, snapshot: Snapshot | None, entries: Sequence[Entry]
    ) -> None:
        """Hand all this to the operating system."""
        if hard_state is not None:
            self._unsynced.append(hard_state)
        if snapshot is not None:
            self._unsynced.append(snapshot)
        self._unsynced.extend(entries)

    def sync(self) -> None:
        """Make durable what was written."""
        if self._unsynced:
            self._durable = after(self._durable, self._unsynced)
            self._unsynced = []

    def crash(self, rng: random.Random) -> None:
        """Of what was not synced, only a beginning is there later: the write behind it was torn."""
        del self._unsynced[rng.randint(0, len(self._unsynced)) :]
        self.sync()

    @property
    def replaces(self) -> bool:
        """Whether what is not synced would take the place of something that is durable."""
        last = self.last[1]
        return any(isinstance(each, Entry) and each.index <= last for each in self._unsynced)

    @property
    def last(self) -> tuple[int, int]:
        """Term and index of the last entry that is durable."""
        durable = self._durable
        last = durable.entries[-1] if durable.entries else durable.snapshot
        return last.term, last.index

    @property
    def membership(self) -> Membership:
        """The latest one that is durable."""
        for entry in reversed(self._durable.entries):
            if entry.kind is EntryKind.MEMBERSHIP:
                return decode_membership(entry.data)
        return self._durable.snapshot.membership

    def has(self, entry: Entry) -> bool:
        """Whether an entry that is committed is durable, by itself or in a snapshot."""
        at = entry.index - self._durable.snapshot.index - 1
        return at < 0 or (at < len(self._durable.entries) and self._durable.entries[at] == entry)

    def read(self) -> Persisted:
        """What is found when the server starts."""
        return self._durable


def after(before: Persisted, writes: Sequence[Write]) -> Persisted:
    """What a server has that had `before` and then wrote all this."""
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
