"""The state of a line protocol connection determines which requests it allows.

A connection starts as GUARDED if a login is required, and as OPEN otherwise.
"""

from __future__ import annotations

from enum import Enum

from . import requests


class State(Enum):
    """A `State` is the login state of a connection."""

    OPEN = "no login is needed, and nothing was run yet"
    GUARDED = "the client must log in"
    CHALLENGED = "the server waits for the response to its challenge"
    READY = "statements are run"


type Kind = type[requests.Request]

TRANSITIONS: dict[tuple[State, type], State] = {
    (State.OPEN, requests.StartTls): State.OPEN,
    (State.OPEN, requests.Login): State.READY,
    (State.OPEN, requests.Statements): State.READY,
    (State.OPEN, requests.Rows): State.READY,
    (State.OPEN, requests.Undefined): State.READY,
    (State.GUARDED, requests.StartTls): State.GUARDED,
    (State.GUARDED, requests.Login): State.CHALLENGED,  # A cleartext password leads directly to READY.
    (State.CHALLENGED, requests.Response): State.READY,
    (State.READY, requests.Statements): State.READY,
    (State.READY, requests.Fetch): State.READY,
    (State.READY, requests.Rows): State.READY,
    (State.READY, requests.Undefined): State.READY,
}
"""This maps each allowed (state, request type) pair to the next state.

Pings, cancels and malformed lines are allowed in every state, and do not change it. Any other request ends a connection
that still has to log in.
"""


def next_state(state: State, request: requests.Request) -> State | None:
    """Return a connection's login state after a request, or None if its current state forbids the request."""
    if isinstance(request, requests.Ping | requests.Cancel | requests.Malformed):
        return state
    return TRANSITIONS.get((state, type(request)))
