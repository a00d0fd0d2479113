"""Who belongs to a cluster: voters and learners, how one change makes of it the next, and what a quorum is.

Only one server is changed at a time, so that any quorum before a change and any after it have a server in common
(Ongaro's dissertation, section 4.1). New servers begin as learners, which get the log but have no vote (4.2.1).
Leaves to others: when a change may be made (`leader.py`), and which entry of the log says what (`log.py`).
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
    """Bytes that none of our encoders made. The text says what is wrong."""


@dataclass(frozen=True, slots=True)
class Membership:
    """The members at one point of the log. voters, learners: ids of servers, from 1; none is in both."""

    voters: frozenset[int] = frozenset()
    learners: frozenset[int] = frozenset()

    @property
    def members(self) -> frozenset[int]:
        """Voters and learners."""
        return self.voters | self.learners

    @property
    def quorum(self) -> int:
        """How many voters make a majority."""
        return len(self.voters) // 2 + 1

    def is_quorum(self, ids: Collection[int]) -> bool:
        """Whether a majority of the voters is among these servers."""
        return bool(self.voters) and len(self.voters.intersection(ids)) >= self.quorum

    def encoded(self) -> bytes:
        """Bytes from which `decode_membership` makes an equal one."""
        ids = (*sorted(self.voters), *sorted(self.learners))
        return _COUNTS.pack(len(self.voters), len(self.learners)) + b"".join(map(_ID.pack, ids))


def decode_membership(data: bytes) -> Membership:
    """The membership that these bytes stand for. Raises Malformed."""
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
    """What a change does with one server. The numbers are part of the format."""

    ADD_LEARNER = auto()
    PROMOTE = auto()
    REMOVE = auto()


@dataclass(frozen=True, slots=True)
class Change:
    """A change of one server: make it a learner, make a voter of a learner, or remove it."""

    kind: ChangeKind
    server: int

    def applied_to(self, before: Membership) -> Membership | None:
        """The membership after the change; None if it changes nothing, or would leave no voter."""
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
    """The memberships that a log knows: one before its first entry, then one for each entry that changes it.

    A server goes by the latest one in its log, committed or not (section 4.1).
    """

    def __init__(self, index: int, membership: Membership) -> None:
        self._history = [(index, membership)]
        self.latest = membership

    @property
    def latest_index(self) -> int:
        """The index of the entry that made the latest one."""
        return self._history[-1][0]

    def at(self, index: int) -> Membership:
        """The membership that is in force at an index, which is not before the first one that is known."""
        return next(membership for begin, membership in reversed(self._history) if begin <= index)

    def extend(self, entries: Iterable[tuple[int, Membership]]) -> None:
        """Entries (index, membership) were appended."""
        self._history.extend(entries)
        self.latest = self._history[-1][1]

    def truncate(self, first: int) -> None:
        """The entries from this index on were removed."""
        while self._history[-1][0] >= first:
            self._history.pop()
        self.latest = self._history[-1][1]

    def compact(self, index: int) -> None:
        """Nobody will ask for a membership before this index."""
        kept = [each for each in self._history if each[0] > index]
        self._history = [(index, self.at(index)), *kept]
