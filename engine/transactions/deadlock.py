"""Deadlock detection finds cycles in the lock table's wait-for graph, and chooses the victim.

An edge leads from a waiting request to every session that currently blocks it. A cycle can form only when a request
starts to wait, so searching from each new request finds all cycles.

A request is chosen as the victim only while every edge of its cycle exists. The victim is the youngest transaction,
by globally unique ID, among those that are cheapest to retry. `lock_manager.py` raises the victim's error, and the
transaction's owner rolls it back.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import pairwise

from ..lazy import dataclass
from .locks import LockTable, Mode, Request, Resource


@dataclass(frozen=True, slots=True)
class Wait:
    """A `Wait` is one edge of a deadlock: `transaction`, running `statement`, waited for the transaction `blocker`."""

    transaction: str
    statement: str
    resource: Resource
    mode: Mode
    blocker: str


@dataclass(frozen=True, slots=True)
class Deadlock:
    """A `Deadlock` records a cycle that was resolved at Unix time `at` by aborting the transaction `victim`."""

    at: float
    victim: str
    waits: tuple[Wait, ...]


def find_cycle(table: LockTable, start: Request) -> list[Request] | None:
    """Return a shortest cycle of waits from a request back to its own session, or None.

    Each request in the result waits for the next one's session, and the last waits for the first one's.
    """
    came_from: dict[Request, Request] = {}
    seen = {start.session}
    requests = [start]
    for request in requests:
        if not table.is_waiting(request):
            continue
        for other in table.blockers(request):
            if other.session == start.session:
                return _path(came_from, request)
            if other.session not in seen:
                seen.add(other.session)
                for wait in table.waits_of(other.session):
                    came_from[wait] = request
                    requests.append(wait)
    return None


def _path(came_from: dict[Request, Request], last: Request) -> list[Request]:
    """Return the chain of waiting requests from the start of the search to `last`."""
    path = [last]
    while (before := came_from.get(path[-1])) is not None:
        path.append(before)
    return path[::-1]


def still_exists(table: LockTable, cycle: list[Request]) -> bool:
    """Return whether each request of a cycle still waits for the next one's session."""
    return all(
        table.is_waiting(request) and any(other.session == next_.session for other in table.blockers(request))
        for request, next_ in pairwise([*cycle, cycle[0]])
    )


def youngest(cycle: list[Request]) -> Request:
    """Return the request of the youngest transaction."""
    return max(cycle, key=lambda request: request.transaction)


def victim_of(cycle: list[Request], retry_cost: Callable[[str], int]) -> Request:
    """Return the request to fail. `retry_cost` ranks sessions by name."""
    return max(cycle, key=lambda request: (-retry_cost(request.session), request.transaction))


def record(cycle: list[Request], victim: Request, statement: Callable[[str], str], at: float) -> Deadlock:
    """Build the record of a deadlock at Unix time `at`. `statement` maps a transaction ID to its running SQL."""
    waits = tuple(
        Wait(
            request.transaction,
            statement(request.transaction),
            request.resource,
            request.mode,
            next_.transaction,
        )
        for request, next_ in pairwise([*cycle, cycle[0]])
    )
    return Deadlock(at, victim.transaction, waits)
