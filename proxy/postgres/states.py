"""Which message of PostgreSQL's protocol may come when, as a table.

Promises: no socket and no thread; the same messages and events always lead to the same state. After an error in a
series of extended messages, the rest of it is skipped up to `Sync`. Messages are read ahead of being handled, so the
state is looked at when a message is taken, not when it has come.
Leaves to others: bytes (`reader.py`), what the messages do (`backend.py`), the status of transactions (the session).
"""

from __future__ import annotations

from enum import Enum
from typing import TypeAlias, cast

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
"""Version 3.2 differs from 3.0 in the length of the key for cancelling, which this server may choose then."""


class State(Enum):
    """What the server waits for. The text of each is for error messages: "while the server …"."""

    START = "is waiting for a startup packet"
    AUTHENTICATING = "is waiting for authentication"
    READY = "is waiting for a statement"
    EXTENDED = "is waiting for more messages or Sync"
    SKIPPING = "is waiting for Sync after an error"
    COPY_IN = "is waiting for COPY data"
    EXTENDED_COPY_IN = "is waiting for COPY data before Sync"
    CLOSED = "has closed the connection"


class Event(Enum):
    """What the server decides, and no message tells."""

    LOGGED_IN = "logged in"
    COPYING = "COPY begins"
    COPIED = "COPY ends"
    FAILED = "error"


Cause: TypeAlias = type[Message] | Event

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
"""What may come in each state, and which state it leads to. What is in neither table ends the connection."""

SKIPPED: dict[State, frozenset[type[Message]]] = {
    # A client that has not heard yet that its COPY has failed goes on sending data.
    State.READY: frozenset(_COPY_DATA),
    State.EXTENDED: frozenset(_COPY_DATA),
    State.SKIPPING: frozenset({*_SERIES, *_COPY_DATA, Query, FunctionCall}),
    # Libraries send Sync right behind Execute, before they know that data is asked for; they send another in the end.
    State.COPY_IN: frozenset({Flush, Sync}),
    State.EXTENDED_COPY_IN: frozenset({Flush, Sync}),
}
"""What may come in a state as well, and does nothing there."""


class Conversation:
    """The course of one client's connection. Bytes come in one thread, messages are taken in another, one at a time."""

    def __init__(self, max_message_bytes: int = 256 << 20) -> None:
        self.state = State.START
        self.minor_version = 0
        self._reader = Reader(max_message_bytes)
        self.receive = self._reader.feed

    def take(self, message: Message) -> bool:
        """Whether to do what the message asks for; False to pass it over. Called just before it would be done.

        Raises errors.Error if the connection has to end: the message may not come now, or is no message. A message
        whose frame was sound is taken like a good one of its class: doing it is to fail with what is wrong with it.
        """
        kind: type[Message] = type(message)
        if kind is Malformed:
            kind = self._meant(cast("Malformed", message))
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
        """Agree on a version. What to send about it, which is nothing to a client that asks for what there is."""
        unknown = [name for name in message.parameters if name.startswith("_pq_.")]
        # There is no version 3.1: who asks for it means something else than this server.
        self.minor_version = _NEWEST_MINOR if message.minor >= _NEWEST_MINOR else 0
        if message.minor == self.minor_version and not unknown:
            return b""
        return negotiate_protocol_version(self.minor_version, unknown)

    @property
    def cancel_key_bytes(self) -> int:
        """How long the key for cancelling may be in the version agreed on."""
        return 32 if self.minor_version >= _NEWEST_MINOR else 4

    @property
    def is_between_messages(self) -> bool:
        """Whether no message has come in part."""
        return self._reader.is_between_messages

    def started(self) -> None:
        """The client has logged in."""
        self._reader.authenticated()
        self._happened(Event.LOGGED_IN)

    def failed(self) -> None:
        """What a message asked for has failed. In a series of extended messages, those up to Sync are passed over."""
        self._happened(Event.FAILED)

    def copy_in(self) -> None:
        """The client is asked for the data of COPY."""
        self._happened(Event.COPYING)

    def copied(self) -> None:
        """COPY takes no more data, whether it has worked or not."""
        self._happened(Event.COPIED)

    def _happened(self, event: Event) -> None:
        following = ACCEPTED[self.state].get(event)
        if following is None:
            invariant(self.state is State.CLOSED, f"{event} while the server {self.state.value}")
        else:
            self.state = following

    def _meant(self, message: Malformed) -> type[Message]:
        """The class that a malformed message was meant to be of. Raises its error if that is not known."""
        if message.of is None:
            self.state = State.CLOSED
            raise message.error
        return message.of
