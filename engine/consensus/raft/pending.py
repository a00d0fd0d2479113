"""Callers that wait for a node: for the answer to a proposal, or until a read may be served.

Promises: each future ends, once, with an answer or with StoreUnavailableError.
Leaves to others: when there is something to tell (`node.py`). Used by the node's thread only.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable
from concurrent.futures import Future

from ...errors import StoreUnavailableError
from ...lazy import dataclass


@dataclass(slots=True)
class Caller:
    """Somebody who waits. term: of the server when it was asked. index: for a read, what has to be applied first."""

    future: Future[bytes]
    term: int
    deadline_s: float
    index: int | None = None


class Pending:
    """Those who wait for the same kind of thing. outcome_known: whether nothing comes of a request that is given up."""

    def __init__(self, *, outcome_known: bool) -> None:
        # Random, so that an answer to a question from before a restart is not taken for one to a question of today.
        self._number = secrets.randbits(63)
        self._outcome_known = outcome_known
        self._callers: dict[int, Caller] = {}

    def next_number(self) -> int:
        """The number of the next request. No other request of this server ever has the same."""
        self._number += 1
        return self._number

    def add(self, number: int, caller: Caller) -> None:
        """Somebody waits for the request of this number."""
        self._callers[number] = caller

    def may_be_served_at(self, number: int, index: int) -> None:
        """A read needs this index to be applied. Nothing happens if nobody waits for it any more."""
        if number in self._callers:
            self._callers[number].index = index

    def answer(self, number: int, answer: bytes) -> None:
        """Tell the caller, if it still waits."""
        if (caller := self._callers.pop(number, None)) is not None:
            caller.future.set_result(answer)

    def serve(self, applied: int) -> None:
        """Tell those whose index is applied."""
        if self._callers:
            due = [
                number
                for number, caller in self._callers.items()
                if caller.index is not None and caller.index <= applied
            ]
            for number in due:
                self.answer(number, b"")

    def give_up(self, why: str, hopeless: Callable[[Caller], bool] = lambda _: True) -> None:
        """Tell those who wait in vain."""
        for number in [number for number, caller in self._callers.items() if hopeless(caller)]:
            future = self._callers.pop(number).future
            future.set_exception(unavailable(why, outcome_known=self._outcome_known))


def unavailable(why: str, *, outcome_known: bool = True) -> StoreUnavailableError:
    """The error for a request that the cluster does not serve."""
    return StoreUnavailableError(
        f"the coordination store is not available: {why}",
        hint="Check that a majority of its members are running and can reach each other.",
        outcome_known=outcome_known,
    )
