"""Raft membership covers voters, learners, quorums and membership changes.

Only one server is changed at a time, so that any quorum before a change overlaps any quorum after it (Ongaro's
dissertation, section 4.1). New servers begin as learners, which get the log but have no vote (4.2.1). `leader.py`
decides when a change is allowed, and `log.py` tracks the membership entries.
"""

from __future__ import annotations

import struct
from collections.abc import Collection, Iterable
from enum import IntEnum, auto

from ...lazy import dataclass

MEMBERS_MAX = 1024

_COUNTS = struct.Struct("<HH")
_ID = struct.Struct("<Q")


class Malformed(ValueError):  # noqa: N818  (a statement about bytes from elsewhere, no failure of this program)
    """`Malformed` is raised for bytes that are not a valid encoding."""


@dataclass(frozen=True, slots=True)
class Membership:
    """A `Membership` has the voters and learners at one log position, as disjoint sets of server IDs (from 1)."""

    voters: frozenset[int] = frozenset()
    learners: frozenset[int] = frozenset()

    @property
    def members(self) -> frozenset[int]:
        """Return the voters and learners."""
        return self.voters | self.learners

    @property
    def quorum(self) -> int:
        """Return the number of voters that form a majority."""
        return len(self.voters) // 2 + 1

    def is_quorum(self, ids: Collection[int]) -> bool:
        """Return whether `ids` includes a majority of the voters."""
        return bool(self.voters) and len(self.voters.intersection(ids)) >= self.quorum

    def encoded(self) -> bytes:
        """Serialize the membership for `decode_membership`."""
        ids = (*sorted(self.voters), *sorted(self.learners))
        return _COUNTS.pack(len(self.voters), len(self.learners)) + b"".join(map(_ID.pack, ids))


def decode_membership(data: bytes) -> Membership:
    """Parse a membership. Raises Malformed."""
    if len(data) < _COUNTS.size:
        raise Malformed("truncated membership record")
    voters, learners = _COUNTS.unpack_from(data)
    if voters + learners > MEMBERS_MAX or len(data) != _COUNTS.size + _ID.size * (voters + learners):
        raise Malformed("invalid membership record length")
    ids = [int(id_) for (id_,) in _ID.iter_unpack(data[_COUNTS.size :])]
    if len(set(ids)) != len(ids) or 0 in ids:
        raise Malformed("membership record contains a duplicate server or server 0")
    return Membership(frozenset(ids[:voters]), frozenset(ids[voters:]))


class ChangeKind(IntEnum):
    """A `ChangeKind` says what happens to a server. The numbers are part of the format."""

    ADD_LEARNER = auto()
    PROMOTE = auto()
    REMOVE = auto()


@dataclass(frozen=True, slots=True)
class Change:
    """A `Change` adds one server as a learner, promotes it to a voter, or removes it."""

    kind: ChangeKind
    server: int

    def applied_to(self, before: Membership) -> Membership | None:
        """Return the membership after the change, or None if it changes nothing or would leave no voter."""
        only = frozenset({self.server})
        match self.kind:
            case ChangeKind.ADD_LEARNER:
                if self.server in before.members or len(before.members) >= MEMBERS_MAX:
                    return None
                return Membership(before.voters, before.learners | only)
            case ChangeKind.PROMOTE:
                if self.server not in before.learners:
                    return None
                return Membership(before.voters | only, before.learners - only)
            case ChangeKind.REMOVE:
                if self.server not in before.members or before.voters == only:
                    return None
                return Membership(before.voters - only, before.learners - only)


class Memberships:
    """`Memberships` is a log's membership history: the initial membership, then one per entry that changes it.

    A server uses the latest one in its log, committed or not (section 4.1).
    """

    def __init__(self, index: int, membership: Membership) -> None:
        self._history = [(index, membership)]
        self.latest = membership

    @property
    def latest_index(self) -> int:
        """Return the index of the entry that established the latest membership."""
        return self._history[-1][0]

    def at(self, index: int) -> Membership:
        """Return the membership in force at `index`, which must not precede the history."""
        return next(membership for begin, membership in reversed(self._history) if begin <= index)

    def extend(self, entries: Iterable[tuple[int, Membership]]) -> None:
        """Add the (index, membership) pairs of appended entries."""
        self._history.extend(entries)
        self.latest = self._history[-1][1]

    def truncate(self, first: int) -> None:
        """Drop the memberships from index `first` on."""
        while self._history[-1][0] >= first:
            self._history.pop()
        self.latest = self._history[-1][1]

    def compact(self, index: int) -> None:
        """Drop the history before `index`."""
        kept = [each for each in self._history if each[0] > index]
        self._history = [(index, self.at(index)), *kept]
