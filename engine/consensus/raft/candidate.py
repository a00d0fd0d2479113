"""A candidate runs an election in two rounds: PreVote (section 9.6), and then the real vote (3.4).

PreVote changes no terms, so a partitioned server does not depose the leader when it returns. `core.py` updates the term
and vote before it creates a candidate, and handles the next role change.
"""

from __future__ import annotations

from .messages import Message, VoteReply, VoteRequest
from .state import NextRole, State


class Candidate:
    """A `Candidate` campaigns in the current term, or with `pre` for the next one.

    `transfer` means that the leader requested the election, so servers vote even though they hear from the leader.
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

    def tick(self) -> NextRole | None:
        """Count down the election timeout. Return PRE_CANDIDATE to campaign again once it expires, else None."""
        self._ticks_left -= 1
        return NextRole.PRE_CANDIDATE if self._ticks_left <= 0 else None

    def wake(self) -> None:
        """Do nothing, because a candidate never quiesces."""

    def hears_leader(self) -> bool:
        """Return False, because a candidate has no leader."""
        return False

    def receive(self, message: Message) -> NextRole | None:
        """Count a vote of this round, and return the next role if that decides the election, or else None."""
        if isinstance(message, VoteReply) and message.pre == self._pre:
            (self._granted if message.granted else self._rejected).add(message.sender)
            return self.outcome()
        return None

    def outcome(self) -> NextRole | None:
        """Return the next role if the votes so far decide the election, and otherwise None."""
        membership = self._state.log.memberships.latest
        if membership.is_quorum(self._granted):
            return NextRole.CANDIDATE if self._pre else NextRole.LEADER
        # The election is lost once the voters that have not rejected cannot form a majority.
        not_rejected = membership.voters - self._rejected
        return None if membership.is_quorum(not_rejected) else NextRole.FOLLOWER
