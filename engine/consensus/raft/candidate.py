"""A candidate asks for votes: first whether it would get them (PreVote, section 9.6), then for them (3.4).

The first round changes no terms, so that a server which was cut off does not depose a leader when it is back.
Leaves to others: its own term and vote, which are changed before it is made, and what it becomes (`core.py`).
"""

from __future__ import annotations

from .messages import Message, VoteReply, VoteRequest
from .state import Next, State


class Candidate:
    """A server that campaigns, in the present term, or with `pre` for the next one.

    transfer: the leader has asked it to, so that others give their vote although they hear the leader.
    """

    def __init__(self, state: State, *, pre: bool, transfer: bool = False) -> None:
        self._state = state
        self._pre = pre
        self._ticks_left = state.election_timeout()
        self._granted = {state.id}
        self._rejected: set[int] = set()
        log = state.log
        for voter in sorted(log.memberships.latest.voters - {state.id}):
            state.replies.append(
                VoteRequest(state.id, voter, state.term + pre, log.last_index, log.last_term, pre, transfer)
            )

    def tick(self) -> Next | None:
        self._ticks_left -= 1
        return Next.PRE_CANDIDATE if self._ticks_left <= 0 else None

    def wake(self) -> None:
        """A candidate never quiesces."""

    def hears_leader(self) -> bool:
        return False

    def receive(self, message: Message) -> Next | None:
        if isinstance(message, VoteReply) and message.pre == self._pre:
            (self._granted if message.granted else self._rejected).add(message.sender)
            return self.outcome()
        return None

    def outcome(self) -> Next | None:
        """What the votes so far decide, if they do."""
        membership = self._state.log.memberships.latest
        if membership.is_quorum(self._granted):
            return Next.CANDIDATE if self._pre else Next.LEADER
        # A majority has said no, or enough that no majority can say yes.
        hopeful = membership.voters - self._rejected
        return None if membership.is_quorum(hopeful) else Next.FOLLOWER
