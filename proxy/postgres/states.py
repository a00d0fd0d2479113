"""The state machine of PostgreSQL's protocol is table-driven.

It is deterministic and uses no socket or thread. After an error in the extended protocol, messages are skipped up to
`Sync`. Messages are read ahead, so the state is checked when a message is handled, not when it arrives.

`reader.py` decodes messages, `backend.py` executes them, and the session tracks the transaction status.
"""

from __future__ import annotations

from enum import Enum
from typing import cast

from duckraft.engine.errors import OperationalError, invariant

from .messages import (
    Bind,
    CancelRequest,
    Close,
    CopyData,
    CopyDone,
    CopyFail,
    Describe,
    Execute,
    Flush,
    FunctionCall,
    GssRequest,
    Malformed,
    Message,
    Parse,
    PasswordMessage,
    Query,
    SslRequest,
    StartupMessage,
    Sync,
    Terminate,
)
from .reader import Reader
from .writer import negotiate_protocol_version

_NEWEST_MINOR = 2
"""Version 3.2 differs from 3.0 in letting the server choose the length of the cancel key."""


class State(Enum):
    """A `State` says what the server is waiting for. Its value completes "while the server …" in errors."""

    START = "is waiting for a startup packet"
    AUTHENTICATING = "is waiting for authentication"
    READY = "is waiting for a statement"
    EXTENDED = "is waiting for more messages or Sync"
    SKIPPING = "is waiting for Sync after an error"
    COPY_IN = "is waiting for COPY data"
    EXTENDED_COPY_IN = "is waiting for COPY data before Sync"
    CLOSED = "has closed the connection"


class Event(Enum):
    """An `Event` is a transition caused by the server rather than by a client message."""

    LOGGED_IN = "logged in"
    COPYING = "COPY begins"
    COPIED = "COPY ends"
    FAILED = "error"


type Cause = type[Message] | Event

_SERIES: tuple[type[Message], ...] = (Parse, Bind, Describe, Execute, Close, Flush)
_COPY_DATA: tuple[type[Message], ...] = (CopyData, CopyDone, CopyFail)

ACCEPTED: dict[State, dict[Cause, State]] = {
    State.START: {
        SslRequest: State.START,
        GssRequest: State.START,
        StartupMessage: State.AUTHENTICATING,
        CancelRequest: State.CLOSED,
    },
    State.AUTHENTICATING: {
        PasswordMessage: State.AUTHENTICATING,
        Event.LOGGED_IN: State.READY,
        Event.FAILED: State.CLOSED,
        Terminate: State.CLOSED,
    },
    State.READY: {
        Query: State.READY,
        FunctionCall: State.READY,
        Sync: State.READY,
        Event.FAILED: State.READY,
        **dict.fromkeys(_SERIES, State.EXTENDED),
        Event.COPYING: State.COPY_IN,
        Terminate: State.CLOSED,
    },
    State.EXTENDED: {
        **dict.fromkeys(_SERIES, State.EXTENDED),
        Sync: State.READY,
        Query: State.READY,
        FunctionCall: State.READY,
        Event.FAILED: State.SKIPPING,
        Event.COPYING: State.EXTENDED_COPY_IN,
        Terminate: State.CLOSED,
    },
    State.SKIPPING: {
        Sync: State.READY,
        Terminate: State.CLOSED,
    },
    State.COPY_IN: {
        **dict.fromkeys(_COPY_DATA, State.COPY_IN),
        Event.COPIED: State.READY,
        Terminate: State.CLOSED,
    },
    State.EXTENDED_COPY_IN: {
        **dict.fromkeys(_COPY_DATA, State.EXTENDED_COPY_IN),
        Event.COPIED: State.EXTENDED,
        Terminate: State.CLOSED,
    },
    State.CLOSED: {},
}
"""This is the transition table. A message that is neither here nor in `SKIPPED` ends the connection."""

SKIPPED: dict[State, frozenset[type[Message]]] = {
    # A client keeps sending data until it learns that its COPY has failed.
    State.READY: frozenset(_COPY_DATA),
    State.EXTENDED: frozenset(_COPY_DATA),
    State.SKIPPING: frozenset({*_SERIES, *_COPY_DATA, Query, FunctionCall}),
    # Drivers send Sync right after Execute, before they know that COPY data is expected, and again at the end.
    State.COPY_IN: frozenset({Flush, Sync}),
    State.EXTENDED_COPY_IN: frozenset({Flush, Sync}),
}
"""These messages are allowed but ignored in each state."""


class ProtocolStateMachine:
    """A `ProtocolStateMachine` tracks one connection's state.

    One thread feeds it bytes, and another handles the messages serially.
    """

    def __init__(self, max_message_bytes: int = 256 << 20) -> None:
        self.state = State.START
        self.minor_version = 0
        self._reader = Reader(max_message_bytes)
        self.receive = self._reader.feed

    def take(self, message: Message) -> bool:
        """Advance the state for a message about to be handled. Return False if the message must be skipped.

        Raises errors.Error if the connection must end, because the message is out of order or its framing is invalid. A
        malformed message with valid framing counts as a message of its class, and handling it raises its error.
        """
        kind: type[Message] = type(message)
        if kind is Malformed:
            kind = self._intended_class(cast("Malformed", message))
        state = self.state
        following = ACCEPTED[state].get(kind)
        if following is not None:
            self.state = following
            return True
        if kind in SKIPPED.get(state, ()):
            return False
        self.state = State.CLOSED
        raise OperationalError(
            f"unexpected {kind.__name__} message while the server {state.value}",
            sqlstate="08P01",
            hint="The client violated the PostgreSQL protocol.",
        )

    def negotiate(self, message: StartupMessage) -> bytes:
        """Choose the protocol version. Return NegotiateProtocolVersion, or no bytes if the request is supported."""
        unknown = [name for name in message.parameters if name.startswith("_pq_.")]
        # There is no version 3.1, so a request for it gets 3.0.
        self.minor_version = _NEWEST_MINOR if message.minor >= _NEWEST_MINOR else 0
        if message.minor == self.minor_version and not unknown:
            return b""
        return negotiate_protocol_version(self.minor_version, unknown)

    @property
    def cancel_key_bytes(self) -> int:
        """Return the length of the cancel key in the negotiated version."""
        return 32 if self.minor_version >= _NEWEST_MINOR else 4

    @property
    def is_between_messages(self) -> bool:
        """Return whether no partial message is buffered."""
        return self._reader.is_between_messages

    def started(self) -> None:
        """Record that the client has logged in."""
        self._reader.authenticated()
        self._transition(Event.LOGGED_IN)

    def failed(self) -> None:
        """Record that a message has failed. In the extended protocol, messages up to Sync are then skipped."""
        self._transition(Event.FAILED)

    def copy_in(self) -> None:
        """Switch the protocol state to COPY FROM STDIN, in which the client sends CopyData."""
        self._transition(Event.COPYING)

    def copied(self) -> None:
        """Leave copy-in mode, whether or not the COPY succeeded."""
        self._transition(Event.COPIED)

    def _transition(self, event: Event) -> None:
        """Advance the protocol state for a server-side event. A closed connection ignores events."""
        following = ACCEPTED[self.state].get(event)
        if following is None:
            invariant(self.state is State.CLOSED, f"{event} while the server {self.state.value}")
        else:
            self.state = following

    def _intended_class(self, message: Malformed) -> type[Message]:
        """Return the intended class of a malformed message, or raise its error if the class is unknown."""
        if message.of is None:
            self.state = State.CLOSED
            raise message.error
        return message.of
