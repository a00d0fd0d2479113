"""Which requests of the line protocol are taken when, as a table.

A connection begins OPEN where nobody must log in, and GUARDED where somebody must.
"""

from __future__ import annotations

from enum import Enum
from typing import TypeAlias

from . import requests


class State(Enum):
    """Where a connection stands."""

    OPEN = "nobody must log in, and nothing was run yet"
    GUARDED = "somebody must log in"
    CHALLENGED = "the server waits for the response to its challenge"
    READY = "statements are run"


Kind: TypeAlias = type[requests.Request]

TRANSITIONS: dict[tuple[State, type], State] = {
    (State.OPEN, requests.StartTls): State.OPEN,
    (State.OPEN, requests.Login): State.READY,
    (State.OPEN, requests.Statements): State.READY,
    (State.OPEN, requests.Rows): State.READY,
    (State.OPEN, requests.Undefined): State.READY,
    (State.GUARDED, requests.StartTls): State.GUARDED,
    (State.GUARDED, requests.Login): State.CHALLENGED,  # READY at once if the password itself is sent.
    (State.CHALLENGED, requests.Response): State.READY,
    (State.READY, requests.Statements): State.READY,
    (State.READY, requests.Fetch): State.READY,
    (State.READY, requests.Rows): State.READY,
    (State.READY, requests.Undefined): State.READY,
}
"""What is taken in which state, and the state behind it. Pings, cancels and malformed lines are taken in each, and
change nothing. Anything else ends a connection that is not READY."""


def after(state: State, request: requests.Request) -> State | None:
    """The state behind a request; None if it is not taken."""
    if isinstance(request, requests.Ping | requests.Cancel | requests.Malformed):
        return state
    return TRANSITIONS.get((state, type(request)))
