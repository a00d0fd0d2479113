"""What must always hold in a cluster of Raft servers (Figure 3 of the paper, and linearizable reads).

It sees every server from above, and remembers what was ever committed, by whomever and for however short a time.
Each rule is checked when something happens that could break it, and only for what happened, which says as much as
comparing all logs after every step:

- one leader in a term; one vote of each server in a term;
- log matching: entries of one index and term are the same, and so are those before them. That follows by induction from
  their having the same entry before them, which is looked at when an entry enters a log;
- leader completeness: who becomes leader has every entry that was committed by then;
- what is committed is so for good: by what is on the disks, nobody without it could be elected from now on. This finds
  what would need several more elections, with the right faults between them, to do harm;
- state machine safety: servers apply the same entry at an index, one index after the other;
- a read sees all that any server had applied, and all that any read had seen, when it was asked for.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from zlib import crc32

from duckraft.engine.consensus.raft.core import Raft
from duckraft.engine.consensus.raft.messages import Entry, EntryKind, Snapshot, VoteReply

from .events import Violation
from .raft_disk import Disk


def digest(before: int, entry: Entry) -> int:
    """What stands for all that was applied, with one more entry."""
    return crc32(entry.data, before)


class Oracle:
    """What is known of one cluster. committed: all entries that any server has applied, in order."""

    def __init__(self, disks: Mapping[int, Disk]) -> None:
        self._disks = disks
        self.committed: list[Entry] = []
        self._committed_in: list[int] = []
        """For each of them, the term of the server that applied it first: it was committed by then."""
        self.leaders: dict[int, int] = {}
        self._votes: dict[tuple[int, int], int] = {}
        self._entries: dict[tuple[int, int], tuple[int | None, Entry]] = {}
        self._reads: dict[int, int] = {}
        self._digests = [0]
        self._seen = 0

    def leads(self, raft: Raft) -> None:
        """A server has become leader."""
        other = self.leaders.setdefault(raft.term, raft.id)
        if other != raft.id:
            raise Violation(f"{other} and {raft.id} lead in term {raft.term}")
        # What is committed in later terms says nothing, whatever term the entry is of: a deposed leader need not
        # know it.
        known = zip(reversed(self.committed), reversed(self._committed_in), strict=True)
        last = next((entry for entry, term in known if term < raft.term), None)
        if last is None or last.index < raft.log.first_index:
            return
        if raft.log.term_at(last.index) != last.term:
            raise Violation(
                f"{raft.id} leads in term {raft.term}, but lacks entry {last.index} of term {last.term}"
            )

    def votes(self, reply: VoteReply) -> None:
        """A server answers a request for its vote."""
        if reply.granted and not reply.pre:
            voted = self._votes.setdefault((reply.sender, reply.term), reply.to)
            if voted != reply.to:
                raise Violation(f"{reply.sender} votes for {voted} and {reply.to} in term {reply.term}")

    def appends(self, raft: Raft, entries: Sequence[Entry]) -> None:
        """Entries have entered a log."""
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

    def applies(self, raft: Raft, after: int, entries: Sequence[Entry]) -> None:
        """A server applies entries. after: the index of the one it applied before."""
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
        """If every host crashed now, nobody could be elected who lacks this committed entry."""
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

    def restores(self, server: int, snapshot: Snapshot, digest_: int) -> None:
        """A server restores a snapshot. digest_: of the state that it holds."""
        if snapshot.index > len(self.committed):
            raise Violation(f"{server} restores a snapshot at {snapshot.index}, which nobody has committed")
        if digest_ != self._digests[snapshot.index]:
            raise Violation(f"{server} restores another state at {snapshot.index} than was committed")

    def begins_read(self, context: int) -> None:
        """A client asks to read."""
        self._reads[context] = max(len(self.committed), self._seen)

    def reads(self, server: int, context: int, index: int) -> None:
        """A server serves a read at this index, which it has applied."""
        floor = self._reads[context]
        if index < floor:
            raise Violation(
                f"a read on {server} sees {index} entries, and {floor} had been seen before it began"
            )
        self._seen = max(self._seen, index)
