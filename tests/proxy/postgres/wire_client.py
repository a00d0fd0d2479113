"""A test client drives a PostgreSQL protocol backend without a socket."""

from __future__ import annotations

from collections import deque

from duckraft.engine.session import Session
from duckraft.proxy.address import Address
from duckraft.proxy.client_connection import ListenerState
from duckraft.proxy.postgres import messages as m
from duckraft.proxy.postgres.backend import Backend
from duckraft.proxy.postgres.state import ClientState


class Client:
    """This fake connection passes messages to a backend and buffers its responses."""

    def __init__(self, session: Session) -> None:
        self.inbox: deque[m.Message] = deque()
        self.skipping = False
        self.waited = 0
        self._sent = bytearray()
        self.session, self.database = session, session.database
        state = ClientState(session.database, lambda: session, {})
        self.backend = Backend(self, state, ListenerState("postgres", Address()))

    def send(self, data: bytes) -> None:
        self._sent += data

    def flush(self) -> None: ...

    def receive(self) -> m.Message:
        return self.inbox.popleft()

    def put_first(self, messages) -> None:
        self.inbox.extendleft(reversed(messages))

    def peek(self, ahead: int = 0) -> m.Message | None:
        return self.inbox[ahead] if ahead < len(self.inbox) else None

    def read_ahead(self) -> bool:
        return False

    def wait_while_paused(self) -> None:
        self.waited += 1

    def failed(self) -> None:
        self.skipping = True

    def copy_in(self) -> None: ...

    def copied(self) -> None: ...

    def say(self, *messages: m.Message) -> str:
        """Send messages, and return the response types, such as `T D C Z`, with tags, SQLSTATEs and status."""
        self.inbox.extend(messages)
        while self.inbox:
            message = self.inbox.popleft()
            if isinstance(message, m.Sync | m.Query):
                self.skipping = False
            if not self.skipping:
                self.backend.handle(message)
        return self.answer()

    def row_description(self) -> bytes:
        """Clear the buffered responses, and return the body of the first RowDescription among them."""
        data, self._sent = bytes(self._sent), bytearray()
        while data[:1] != b"T":
            data = data[int.from_bytes(data[1:5], "big") + 1 :]
        return data[5 : int.from_bytes(data[1:5], "big") + 1]

    def answer(self) -> str:
        """Clear the buffered responses, and return a one-line summary of their types and main contents."""
        data, self._sent = bytes(self._sent), bytearray()
        words = []
        while data:
            kind, length = chr(data[0]), int.from_bytes(data[1:5], "big")
            body, data = data[5 : length + 1], data[length + 1 :]
            words.append(kind + _summarize_body(kind, body))
        return " ".join(words)


def _summarize_body(kind: str, body: bytes) -> str:
    """Summarize a backend message's body by its tag, SQLSTATE, transaction status or first value."""
    if kind == "C":
        return f"({body[:-1].decode()})"
    if kind in "EN":
        return "(" + next(part[1:].decode() for part in body.split(b"\0") if part[:1] == b"C") + ")"
    if kind == "Z":
        return body.decode()
    if kind == "D":
        size = int.from_bytes(body[2:6], "big", signed=True)
        return "(NULL)" if size < 0 else f"({body[6 : 6 + size].decode()})"
    return ""
