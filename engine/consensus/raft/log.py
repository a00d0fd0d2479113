"""The log of one server, in memory: its entries since the last snapshot, and how far they are durable and committed.

A coordination store is small, so all entries that were not compacted stay in memory; the disk has them for the next
start only.
Promises: entries have consecutive indexes; a committed entry is never removed or replaced (InternalError).
Leaves to others: when to commit (`leader.py`, `follower.py`), making entries durable (`disk_log.py`).
"""

from __future__ import annotations

from collections.abc import Sequence

from ...errors import invariant
from .membership import Memberships, decode_membership
from .messages import Entry, EntryKind, Persisted, Snapshot


class Log:
    """The log. Indexes: snapshot.index ≤ applied ≤ committed ≤ last_index, and stable ≤ last_index.

    snapshot: the latest one. stable: entries up to it are durable here. committed: known to be committed.
    applied: handed to the state machine. memberships: what the entries say of it.
    """

    def __init__(self, persisted: Persisted) -> None:
        self.snapshot = snapshot = persisted.snapshot
        self._base_index = snapshot.index
        self._base_term = snapshot.term
        self._entries = list(persisted.entries)
        self.memberships = Memberships(snapshot.index, snapshot.membership)
        self._note_memberships(self._entries)
        self.last_index = snapshot.index + len(self._entries)
        self.last_term = self._entries[-1].term if self._entries else snapshot.term
        self.stable = self.last_index
        # `Raft.ready` keeps no commit index beyond what is durable; duckraft once did, and the rest may be missing.
        self.committed = min(max(persisted.hard_state.commit, snapshot.index), self.last_index)
        self.applied = snapshot.index

    @property
    def first_index(self) -> int:
        """The index of the first entry that is still there, or would be."""
        return self._base_index + 1

    def term_at(self, index: int) -> int | None:
        """The term of an entry; None if it was compacted or is not there yet."""
        if self._base_index < index <= self.last_index:
            return self._entries[index - self._base_index - 1].term
        return self._base_term if index == self._base_index else None

    def entries(self, first: int, last: int) -> Sequence[Entry]:
        """The entries from `first` to `last`, which are there."""
        return self._entries[first - self._base_index - 1 : last - self._base_index]

    def batch(self, first: int, bytes_max: int) -> tuple[Entry, ...]:
        """Entries from `first` on, as many as have so many bytes of data together, but at least one if it is there."""
        start = stop = first - self._base_index - 1
        total_bytes = 0
        while stop < len(self._entries):
            total_bytes += len(self._entries[stop].data)
            if stop > start and total_bytes > bytes_max:
                break
            stop += 1
        return tuple(self._entries[start:stop])

    def is_up_to_date(self, last_index: int, last_term: int) -> bool:
        """Whether a log that ends so has everything that is committed here (section 3.6.1)."""
        return (last_term, last_index) >= (self.last_term, self.last_index)

    def append(self, entries: Sequence[Entry]) -> None:
        """Add entries behind the last one."""
        if entries:
            self._entries.extend(entries)
            self.last_index, self.last_term = entries[-1].index, entries[-1].term
            self._note_memberships(entries)

    def merge(self, previous_index: int, previous_term: int, entries: Sequence[Entry]) -> bool:
        """Take entries of the leader over; what contradicts them is removed (section 3.5).

        Returns whether the log has the entry before them; if not, nothing is changed.
        """
        if self.term_at(previous_index) != previous_term:
            return False
        for at, entry in enumerate(entries):
            if self.term_at(entry.index) != entry.term:
                self._truncate(entry.index)
                self.append(entries[at:])
                break
        return True

    def last_agreeing(self, index: int, term: int) -> tuple[int, int]:
        """The last entry up to `index` whose term is at most `term`, as (index, term): nothing behind it can agree
        with a log that has `term` at `index` (section 5.3 of the paper). Term 0 if it was compacted."""
        index = min(index, self.last_index)
        while (found := self.term_at(index)) is not None and found > term:
            index -= 1
        return index, found or 0

    def commit_to(self, index: int) -> None:
        """Entries up to this index are committed."""
        if index > self.committed:
            invariant(index <= self.last_index, "only what is in the log is committed")
            self.committed = index

    def restore(self, snapshot: Snapshot) -> None:
        """Take the leader's snapshot in place of all entries."""
        invariant(snapshot.index > self.committed, "a snapshot never goes back")
        self.snapshot = snapshot
        self._base_index, self._base_term = snapshot.index, snapshot.term
        self._entries.clear()
        self.memberships = Memberships(snapshot.index, snapshot.membership)
        self.last_index, self.last_term = snapshot.index, snapshot.term
        self.stable = self.committed = self.applied = snapshot.index

    def compact(self, index: int, data: bytes, trailing: int, trailing_bytes: int) -> Snapshot:
        """Make a snapshot of the state after `index`, which was applied, and drop entries that it covers.

        trailing, trailing_bytes: how many of them, and of how much data, to keep for followers a little behind.
        """
        term = self.term_at(index)
        invariant(term is not None and index <= self.applied, "a snapshot is made of what was applied last")
        self.snapshot = Snapshot(index, term or 0, self.memberships.at(index), data)
        base = index
        while base > max(self._base_index, index - trailing):
            trailing_bytes -= len(self._entries[base - self._base_index - 1].data)
            if trailing_bytes < 0:
                break
            base -= 1
        base_term = self.term_at(base) or 0
        del self._entries[: base - self._base_index]
        self._base_index, self._base_term = base, base_term
        self.memberships.compact(index)
        return self.snapshot

    def _truncate(self, first: int) -> None:
        """Remove the entries from `first` on."""
        invariant(first > self.committed, "a committed entry is never replaced")
        del self._entries[first - self._base_index - 1 :]
        self.last_index = min(self.last_index, first - 1)
        self.last_term = self.term_at(self.last_index) or 0
        self.stable = min(self.stable, self.last_index)
        self.memberships.truncate(first)

    def _note_memberships(self, entries: Sequence[Entry]) -> None:
        changes = [
            (each.index, decode_membership(each.data))
            for each in entries
            if each.kind is EntryKind.MEMBERSHIP
        ]
        if changes:
            self.memberships.extend(changes)
