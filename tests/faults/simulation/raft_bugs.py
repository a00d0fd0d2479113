"""Bugs can be injected into the Raft core and its driver, and the simulation must find each.

A bug in the core replaces one of its functions during the run, and a bug in the driver is a switch in `raft_server.py`.
The core has no hooks for them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from enum import Enum, auto
from typing import Any
from unittest import mock

from duckraft.engine.consensus.raft.candidate import Candidate
from duckraft.engine.consensus.raft.core import Raft, Ready
from duckraft.engine.consensus.raft.follower import Follower
from duckraft.engine.consensus.raft.leader import Leader
from duckraft.engine.consensus.raft.log import Log
from duckraft.engine.consensus.raft.membership import Change, Memberships
from duckraft.engine.consensus.raft.messages import Append, AppendReply, Entry, HardState, Message, VoteReply
from duckraft.engine.consensus.raft.state import NextRole, ReadState


class Bug(Enum):
    """These bugs can be injected, and the simulation must detect each."""

    VOTE_NOT_PERSISTED = auto()
    """A restarted server has forgotten its vote."""
    TERM_NOT_PERSISTED = auto()
    """A restarted server has forgotten both its term and its vote."""
    REPLY_BEFORE_SYNC = auto()
    """A server acknowledges entries or grants a vote before that is durable."""
    PRE_VOTE_COUNTED = auto()
    """A candidate counts a late PreVote grant, which carries its current term, as a real vote."""
    LOG_NOT_COMPARED = auto()
    """A server votes for candidates whose log lacks entries that it has."""
    OLDER_TERM_COUNTED = auto()
    """A leader commits entries of earlier terms as soon as a quorum has them (Figure 8 of the paper)."""
    COMMIT_NOT_BOUNDED = auto()
    """A follower adopts the leader's commit index, whether or not its log matches up to there."""
    APPEND_TRUNCATES = auto()
    """A follower truncates its log after an Append's entries, although the Append may be stale."""
    READ_WITHOUT_ROUND = auto()
    """A leader serves reads without confirming that it is still the leader."""
    READ_BEFORE_COMMIT = auto()
    """A leader serves reads before it has committed an entry of its term, when it does not know what is committed."""
    CHANGE_BEFORE_COMMIT = auto()
    """A leader changes the membership before it has committed an entry of its term."""
    CHANGES_TOGETHER = auto()
    """A leader changes the membership while the previous change is uncommitted."""
    CHANGE_IGNORED = auto()
    """A follower keeps its old membership until it restarts."""
    COMMIT_AHEAD_OF_DISK = auto()
    """The persisted commit index covers entries that are written after it and that replace other entries."""
    NO_FLOW_CONTROL = auto()
    """A leader sends many large entries without waiting for acknowledgments, and short messages overtake them."""
    QUIESCES_EARLY = auto()
    """A leader quiesces although a follower lacks entries."""
    DETECTOR_IGNORED = auto()
    """A server stays quiescent when the failure detector no longer reports its peers as live."""


@contextmanager
def inject_bug(bug: Bug | None) -> Iterator[None]:
    """Patch a bug into the Raft core for the duration of the block. A driver bug, or None, patches nothing."""
    patch = _PATCHES.get(bug) if bug is not None else None
    if patch is None:
        yield
        return
    owner, name, replacement = patch
    with mock.patch.object(owner, name, replacement):
        yield


def _any_grant(self: Candidate, message: Message) -> NextRole | None:
    if isinstance(message, VoteReply):
        (self._granted if message.granted else self._rejected).add(message.sender)
        return self.outcome()
    return None


def _read_at_once(self: Leader, requester: int, context: int) -> None:
    if requester == self._state.id:
        self._state.reads.append(ReadState(context, self._state.log.committed))


def _always(_: object) -> bool:
    return True


_change = Leader.change


def _change_too_early(self: Leader, change: Change) -> None:
    with mock.patch.object(Leader, "has_committed", property(_always)):
        _change(self, change)


def _change_concurrently(self: Leader, change: Change) -> None:
    with mock.patch.object(Memberships, "latest_index", property(lambda _: 0)):
        _change(self, change)


def _merge_and_truncate(self: Log, previous_index: int, previous_term: int, entries: Sequence[Entry]) -> bool:
    if self.term_at(previous_index) != previous_term:
        return False
    self._truncate(previous_index + 1)
    self.append(entries)
    return True


_merge = Log.merge


def _merge_without_memberships(
    self: Log, previous_index: int, previous_term: int, entries: Sequence[Entry]
) -> bool:
    with mock.patch.object(Log, "_record_memberships"):
        return _merge(self, previous_index, previous_term, entries)


_append = Follower._append


def _append_and_commit(self: Follower, message: Append) -> AppendReply:
    reply = _append(self, message)
    self._state.log.commit_to(min(message.commit, self._state.log.last_index))
    return reply


_ready = Raft.ready


def _ready_with_latest_commit(self: Raft) -> Ready | None:
    ready = _ready(self)
    if ready is None:
        return None
    return replace(ready, hard_state=HardState(self.term, self._state.vote, self.log.committed))


_PATCHES: dict[Bug, tuple[type, str, Callable[..., Any] | property]] = {
    Bug.PRE_VOTE_COUNTED: (Candidate, "receive", _any_grant),
    Bug.LOG_NOT_COMPARED: (Log, "is_up_to_date", lambda *_: True),
    Bug.OLDER_TERM_COUNTED: (Leader, "_may_count", lambda *_: True),
    Bug.COMMIT_NOT_BOUNDED: (Follower, "_append", _append_and_commit),
    Bug.APPEND_TRUNCATES: (Log, "merge", _merge_and_truncate),
    Bug.READ_WITHOUT_ROUND: (Leader, "read", _read_at_once),
    Bug.READ_BEFORE_COMMIT: (Leader, "has_committed", property(_always)),
    Bug.CHANGE_BEFORE_COMMIT: (Leader, "change", _change_too_early),
    Bug.CHANGES_TOGETHER: (Leader, "change", _change_concurrently),
    Bug.COMMIT_AHEAD_OF_DISK: (Raft, "ready", _ready_with_latest_commit),
    Bug.QUIESCES_EARLY: (Leader, "_is_idle", _always),
    Bug.DETECTOR_IGNORED: (
        Raft,
        "allow_quiescence",
        lambda self, _: setattr(self._state, "may_quiesce", True),
    ),
    Bug.CHANGE_IGNORED: (Log, "merge", _merge_without_memberships),
}
