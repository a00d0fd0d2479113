"""A server's in-memory Raft log tracks how far it is durable and committed.

A coordination store is small, so all uncompacted entries stay in memory. The disk is read only at startup.

Entries have consecutive indexes, and a committed entry is never removed or replaced (InternalError). `leader.py` and
`follower.py` decide when to commit, and `disk_log.py` makes entries durable.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...errors import invariant
from .membership import Memberships, decode_membership
from .messages import Entry, EntryKind, Persisted, Snapshot


class Log:
    """A `Log` maintains snapshot.index ≤ applied ≤ committed ≤ last_index, and stable ≤ last_index.

    Entries are durable locally up to `stable`, known to be committed up to `committed`, and handed to the state machine
    up to `applied`. `snapshot` is the latest snapshot, and `memberships` tracks the membership entries.
    """

    def __init__(self, persisted: Persisted) -> None:
        self.snapshot = snapshot = persisted.snapshot
        self._base_index = snapshot.index
        self._base_term = snapshot.term
        self._entries = list(persisted.entries)
        self.memberships = Memberships(snapshot.index, snapshot.membership)
        self._record_memberships(self._entries)
        self.last_index = snapshot.index + len(self._entries)
        self.last_term = self._entries[-1].term if self._entries else snapshot.term
        self.stable = self.last_index
        # `Raft.ready` persists no commit index beyond the durable log, but files of older versions may have one.
        self.committed = min(max(persisted.hard_state.commit, snapshot.index), self.last_index)
        self.applied = snapshot.index

    @property
    def first_index(self) -> int:
        """Return the first index that has not been compacted, even if it has no entry yet."""
        return self._base_index + 1

    def term_at(self, index: int) -> int | None:
        """Return the term of an entry, or None if it was compacted or does not exist yet."""
        if self._base_index < index <= self.last_index:
            return self._entries[index - self._base_index - 1].term
        return self._base_term if index == self._base_index else None

    def entries(self, first: int, last: int) -> Sequence[Entry]:
        """Return the entries from `first` through `last`, which must exist."""
        return self._entries[first - self._base_index - 1 : last - self._base_index]

    def batch(self, first: int, bytes_max: int) -> tuple[Entry, ...]:
        """Return entries from `first` on with up to `bytes_max` of data, but at least one if any exists."""
        start = stop = first - self._base_index - 1
        total_bytes = 0
        while stop < len(self._entries):
            total_bytes += len(self._entries[stop].data)
            if stop > start and total_bytes > bytes_max:
                break
            stop += 1
        return tuple(self._entries[start:stop])

    def is_up_to_date(self, last_index: int, last_term: int) -> bool:
        """Return whether a log with this last entry is at least as up to date as this log (section 3.6.1)."""
        return (last_term, last_index) >= (self.last_term, self.last_index)

    def append(self, entries: Sequence[Entry]) -> None:
        """Add entries at the end of the log."""
        if entries:
            self._entries.extend(entries)
            self.last_index, self.last_term = entries[-1].index, entries[-1].term
            self._record_memberships(entries)

    def merge(self, previous_index: int, previous_term: int, entries: Sequence[Entry]) -> bool:
        """Merge the leader's entries into the log, removing conflicting ones (section 3.5).

        Return False, changing nothing, if the log lacks the preceding entry.
        """
        if self.term_at(previous_index) != previous_term:
            return False
        for at, entry in enumerate(entries):
            if self.term_at(entry.index) != entry.term:
                self._truncate(entry.index)
                self.append(entries[at:])
                break
        return True

    def last_possible_match(self, index: int, term: int) -> tuple[int, int]:
        """Return (index, term) of the last entry up to `index` whose term is at most `term`.

        No later entry can match a log that has `term` at `index` (section 5.3 of the paper). The term is 0 if the entry
        was compacted.
        """
        index = min(index, self.last_index)
        while (found := self.term_at(index)) is not None and found > term:
            index -= 1
        return index, found or 0

    def commit_to(self, index: int) -> None:
        """Mark the entries up to `index` as committed."""
        if index > self.committed:
            invariant(index <= self.last_index, "only what is in the log is committed")
            self.committed = index

    def restore(self, snapshot: Snapshot) -> None:
        """Replace all entries with the leader's snapshot."""
        invariant(snapshot.index > self.committed, "a snapshot never goes back")
        self.snapshot = snapshot
        self._base_index, self._base_term = snapshot.index, snapshot.term
        self._entries.clear()
        self.memberships = Memberships(snapshot.index, snapshot.membership)
        self.last_index, self.last_term = snapshot.index, snapshot.term
        self.stable = self.committed = self.applied = snapshot.index

    def compact(self, index: int, data: bytes, trailing: int, trailing_bytes: int) -> Snapshot:
        """Make a snapshot of the state after the applied `index`, and drop the entries that it covers.

        Up to `trailing` entries, with up to `trailing_bytes` of data, are retained for slightly lagging followers.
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

    def _record_memberships(self, entries: Sequence[Entry]) -> None:
        """Add the membership changes among these entries to the log's membership history."""
        changes = [
            (each.index, decode_membership(each.data))
            for each in entries
            if each.kind is EntryKind.MEMBERSHIP
        ]
        if changes:
            self.memberships.extend(changes)
