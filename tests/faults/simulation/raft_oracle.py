"""Raft's safety properties (Figure 3 of the paper) and the linearizability of reads are checked by an oracle.

The oracle observes all servers, and remembers every entry that any of them ever committed. Each property is checked
incrementally on the events that could break it, which is equivalent to comparing all logs after every step:
- Election safety: a term has one leader, and each server votes once per term.
- Log matching: entries with the same index and term are equal, and so are their predecessors. This follows by induction
  from checking the preceding entry on each append.
- Leader completeness: a new leader has every entry committed so far.
- Durability: given the disks' contents, no server that lacks a committed entry could be elected. This finds bugs that
  would need several more elections, with the right faults between them, to do harm.
- State machine safety: servers apply the same entry at each index, in index order.
- Linearizability: a read sees all that any server had applied, and any read had seen, when it was requested.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from zlib import crc32

from duckraft.engine.consensus.raft.core import Raft
from duckraft.engine.consensus.raft.messages import Entry, EntryKind, Snapshot, VoteReply

from .events import Violation
from .raft_disk import Disk


def digest(before: int, entry: Entry) -> int:
    """Extend the running checksum of all applied entries by one entry."""
    return crc32(entry.data, before)


class Oracle:
    """An `Oracle` checks one cluster. `committed` lists, in order, all entries that any server has applied."""

    def __init__(self, disks: Mapping[int, Disk]) -> None:
        self._disks = disks
        self.committed: list[Entry] = []
        self._committed_in: list[int] = []
        """This holds, for each entry, the term of the server that applied it first, by which it was committed."""
        self.leaders: dict[int, int] = {}
        self._votes: dict[tuple[int, int], int] = {}
        self._entries: dict[tuple[int, int], tuple[int | None, Entry]] = {}
        self._reads: dict[int, int] = {}
        self._digests = [0]
        self._seen = 0

    def leads(self, raft: Raft) -> None:
        """Record a new leader. Raises Violation if its term has another leader or it lacks a committed entry."""
        other = self.leaders.setdefault(raft.term, raft.id)
        if other != raft.id:
            raise Violation(f"{other} and {raft.id} lead in term {raft.term}")
        # Ignore entries committed in later terms, whatever their own term: a deposed leader need not have them.
        known = zip(reversed(self.committed), reversed(self._committed_in), strict=True)
        last = next((entry for entry, term in known if term < raft.term), None)
        if last is None or last.index < raft.log.first_index:
            return
        if raft.log.term_at(last.index) != last.term:
            raise Violation(
                f"{raft.id} leads in term {raft.term}, but lacks entry {last.index} of term {last.term}"
            )

    def on_vote(self, reply: VoteReply) -> None:
        """Record a granted vote. Raises Violation if the server has voted for another candidate in that term."""
        if reply.granted and not reply.pre:
            voted = self._votes.setdefault((reply.sender, reply.term), reply.to)
            if voted != reply.to:
                raise Violation(f"{reply.sender} votes for {voted} and {reply.to} in term {reply.term}")

    def appends(self, raft: Raft, entries: Sequence[Entry]) -> None:
        """Record entries appended to a server's log, and check the log matching property. Raises Violation."""
        previous = raft.log.term_at(entries[0].index - 1)
        for entry in entries:
            known = self._entries.setdefault((entry.index, entry.term), (previous, entry))
            if known[1] != entry or (previous is not None and known[0] not in (None, previous)):
                raise Violation(
                    f"{raft.id} has {entry} after an entry of term {previous}; "
                    f"another server has {known[1]} after one of term {known[0]}"
                )
            previous = entry.term
            if entry.kind is EntryKind.MEMBERSHIP and self.committed:
                self._check_safe(self.committed[-1])

    def on_apply(self, raft: Raft, after: int, entries: Sequence[Entry]) -> None:
        """Record the entries that a server applies after index `after`. Raises Violation for a gap or a divergence."""
        server = raft.id
        for entry in entries:
            after += 1
            if entry.index != after:
                raise Violation(f"{server} applies {entry.index} where {after} comes next")
            if after > len(self.committed):
                if after > len(self.committed) + 1:
                    raise Violation(f"{server} applies {after}, which nobody has committed")
                self.committed.append(entry)
                self._committed_in.append(raft.term)
                self._check_safe(entry)
                self._digests.append(digest(self._digests[-1], entry))
            elif self.committed[after - 1] != entry:
                raise Violation(
                    f"{server} applies {entry}; {self.committed[after - 1]} was applied there before"
                )

    def _check_safe(self, entry: Entry) -> None:
        """Raise Violation if, after a crash of all hosts, a server that lacks this committed entry could be elected."""
        for number, disk in self._disks.items():
            membership = disk.membership
            if number in membership.voters and not disk.has(entry):
                voters = [
                    voter for voter in sorted(membership.voters) if self._disks[voter].last <= disk.last
                ]
                if membership.is_quorum(voters):
                    raise Violation(
                        f"entry {entry.index} of term {entry.term} is committed, "
                        f"but {number} lacks it, and {voters} would elect it"
                    )

    def on_restore(self, server: int, snapshot: Snapshot, digest_: int) -> None:
        """Raise Violation unless a restored snapshot, whose state has the checksum `digest_`, matches the commits."""
        if snapshot.index > len(self.committed):
            raise Violation(f"{server} restores a snapshot at {snapshot.index}, which nobody has committed")
        if digest_ != self._digests[snapshot.index]:
            raise Violation(f"{server} restores another state at {snapshot.index} than was committed")

    def on_read_start(self, context: int) -> None:
        """Record the start of a read, with the lowest log index that it may observe."""
        self._reads[context] = max(len(self.committed), self._seen)

    def reads(self, server: int, context: int, index: int) -> None:
        """Record a read served at the applied log index `index`. Raises Violation if it is stale."""
        floor = self._reads[context]
        if index < floor:
            raise Violation(
                f"a read on {server} sees {index} entries, and {floor} had been seen before it began"
            )
        self._seen = max(self._seen, index)
