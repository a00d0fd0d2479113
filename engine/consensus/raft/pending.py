"""Callers wait on futures for a proposal's result or for a read barrier.

Each future completes exactly once, with a result or StoreUnavailableError. Only the thread of `node.py` uses this
module.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable
from concurrent.futures import Future

from ...errors import StoreUnavailableError
from ...lazy import dataclass


@dataclass(slots=True)
class Caller:
    """A `Caller` waits for a request made in `term`. A read also waits until `index` is applied."""

    future: Future[bytes]
    term: int
    deadline_s: float
    index: int | None = None


class Pending:
    """`Pending` holds requests of one kind. `outcome_known` says that an abandoned request has no effect."""

    def __init__(self, *, outcome_known: bool) -> None:
        # Start at random, so that a reply from before a restart is not matched to a new request.
        self._number = secrets.randbits(63)
        self._outcome_known = outcome_known
        self._callers: dict[int, Caller] = {}

    def next_number(self) -> int:
        """Return a request number that this server has never used."""
        self._number += 1
        return self._number

    def add(self, number: int, caller: Caller) -> None:
        """Register the caller that waits for a request."""
        self._callers[number] = caller

    def set_read_index(self, number: int, index: int) -> None:
        """Record the index that a read needs applied, if its caller still waits."""
        if number in self._callers:
            self._callers[number].index = index

    def answer(self, number: int, answer: bytes) -> None:
        """Set the result of a pending request's future and forget the request, if its caller still waits."""
        if (caller := self._callers.pop(number, None)) is not None:
            caller.future.set_result(answer)

    def serve(self, applied: int) -> None:
        """Complete the reads whose index has been applied."""
        if self._callers:
            due = [
                number
                for number, caller in self._callers.items()
                if caller.index is not None and caller.index <= applied
            ]
            for number in due:
                self.answer(number, b"")

    def give_up(self, reason: str, should_fail: Callable[[Caller], bool] = lambda _: True) -> None:
        """Fail the requests for which `should_fail` is true, by default all."""
        for number in [number for number, caller in self._callers.items() if should_fail(caller)]:
            future = self._callers.pop(number).future
            future.set_exception(unavailable(reason, outcome_known=self._outcome_known))


def unavailable(reason: str, *, outcome_known: bool = True) -> StoreUnavailableError:
    """Return the error for a request that the cluster cannot serve."""
    return StoreUnavailableError(
        f"the coordination store is not available: {reason}",
        hint="Check that a majority of its members are running and can reach each other.",
        outcome_known=outcome_known,
    )
