"""In the handshake, two nodes identify themselves and prove that they know the cluster secret.

    dialer    HELLO  →               identity, purpose, versions, a nonce
              ←  HELLO   acceptor    the same
              PROOF  →               HMAC-SHA-256 of both greetings as they were sent
              ←  PROOF               the same for the other direction: the connection is up

The module uses no socket or clock. Nothing secret is sent, and a proof is valid for one connection only. Over TLS the
proof covers both certificates, so a man in the middle cannot relay it. Any mismatch raises an actionable
OperationalError.

`handshake_io.py` transports the frames, and `identity.py` detects name conflicts.
"""

from __future__ import annotations

import hashlib
import hmac
import json
import secrets
from enum import StrEnum
from typing import Any

from duckraft.engine.errors import OperationalError
from duckraft.engine.lazy import dataclass
from duckraft.engine.version import __version__

from .frames import violation
from .identity import JOINING, NodeIdentity

OLDEST, NEWEST = 1, 1
"""This program supports this range of protocol versions."""
GREETING_BYTES_MAX = 4096
"""This limits the size of a frame from an unauthenticated peer."""
SELF_CONNECTION = "55006"
"""This SQLSTATE reports that a node has connected to itself or to a copy of itself."""
_NONCE_BYTES = 32
_TEXT_MAX = 200


class Purpose(StrEnum):
    """A `Purpose` says what a connection is used for."""

    MESSAGES = "messages"
    """The connection carries short messages and pings."""
    BULK = "bulk"
    """The connection carries long messages, so that they do not delay short ones."""
    REQUEST = "request"
    SOCKET = "socket"


@dataclass(frozen=True, slots=True)
class Hello:
    """A `Hello` is a node's greeting. `service` names the requested service; `program` is the duckraft version."""

    identity: NodeIdentity
    purpose: Purpose
    service: str
    oldest: int
    newest: int
    program: str

    @classmethod
    def parse(cls, data: bytes) -> Hello:
        """Parse a greeting, ignoring unknown keys, which come from newer versions."""
        try:
            fields = json.loads(data)
            return cls(
                NodeIdentity(
                    _text(fields, "cluster"),
                    _number(fields, "number"),
                    _text(fields, "name"),
                    _text(fields, "id"),
                ),
                Purpose(_text(fields, "purpose")),
                _text(fields, "service"),
                _number(fields, "oldest"),
                _number(fields, "newest"),
                _text(fields, "program"),
            )
        except ValueError, TypeError, KeyError, RecursionError:
            raise violation("malformed greeting") from None


class Handshake:
    """A `Handshake` is one side's state. `binding` is the TLS channel binding, or empty without TLS."""

    def __init__(
        self,
        me: NodeIdentity,
        secret: bytes,
        purpose: Purpose | None = None,
        service: str = "",
        binding: bytes = b"",
    ) -> None:
        """Only the dialer passes `purpose` and `service`; the acceptor echoes the values it receives."""
        self._me = me
        self._secret = secret
        self._is_dialer = purpose is not None
        self._purpose = purpose
        self._service = service
        self._binding = binding
        self._sent_hello = b""
        self._received_hello = b""

    def hello(self) -> bytes:
        """Build, remember and return this node's JSON greeting: its identity, protocol versions and a nonce.

        The acceptor must first have received the peer's greeting.
        """
        me = self._me
        fields = {
            "oldest": OLDEST,
            "newest": NEWEST,
            "program": __version__,
            "cluster": me.cluster,
            "number": me.number,
            "name": me.name,
            "id": me.id,
            "purpose": self._purpose,
            "service": self._service,
            "nonce": secrets.token_hex(_NONCE_BYTES),
        }
        self._sent_hello = json.dumps(fields).encode()
        return self._sent_hello

    def receive_hello(self, data: bytes) -> Hello:
        """Parse and validate the peer's greeting, which is not yet authenticated."""
        hello = Hello.parse(data)
        self._received_hello = data
        if hello.newest < OLDEST or hello.oldest > NEWEST:
            raise OperationalError(
                f"{hello.identity} supports node protocol versions {hello.oldest} to {hello.newest}, but "
                f"this node supports {OLDEST} to {NEWEST}",
                sqlstate="0A000",
                hint=f"Run compatible versions of duckraft on both nodes. They now run {hello.program} and "
                f"{__version__}.",
            )
        if not self._is_dialer:
            self._purpose, self._service = hello.purpose, hello.service
        self._check_identity(hello.identity)
        return hello

    def proof(self) -> bytes:
        """Return the HMAC with which this side proves that it knows the cluster secret."""
        return self._proof_of(is_dialer=self._is_dialer)

    def check(self, proof: bytes) -> None:
        """Verify that the peer knows the secret. Raises OperationalError (28P01)."""
        if not hmac.compare_digest(proof, self._proof_of(is_dialer=not self._is_dialer)):
            between = (
                " If they have it, something between the nodes may be intercepting TLS."
                if self._binding
                else ""
            )
            raise OperationalError(
                "the other node has a different cluster secret",
                sqlstate="28P01",
                hint=f"All nodes of a cluster need the same secret.{between}",
            )

    def _check_identity(self, other: NodeIdentity) -> None:
        """Raise OperationalError if the peer is this node, a copy of it, or a node of another cluster."""
        me = self._me
        if other.id == me.id:
            raise OperationalError(
                "the node has connected to itself, or to a copy of its data directory",
                sqlstate=SELF_CONNECTION,
                hint="Check the addresses of the other nodes. Do not copy a data directory to create a new node.",
            )
        if JOINING not in (me.number, other.number) and other.cluster != me.cluster:
            raise OperationalError(
                f"{other} belongs to another cluster",
                sqlstate="28000",
                detail=f'It belongs to cluster "{other.cluster}", and this node belongs to "{me.cluster}".',
                hint="Check the addresses of the other nodes.",
            )

    def _proof_of(self, *, is_dialer: bool) -> bytes:
        """Return the dialer's or acceptor's HMAC of both greetings and the TLS binding, keyed by the secret."""
        dialer, acceptor = (
            (self._sent_hello, self._received_hello)
            if self._is_dialer
            else (self._received_hello, self._sent_hello)
        )
        proved = b"".join(
            (
                b"duckraft node 1, the dialer\n" if is_dialer else b"duckraft node 1, the acceptor\n",
                hashlib.sha256(dialer).digest(),
                hashlib.sha256(acceptor).digest(),
                self._binding,
            )
        )
        return hmac.digest(self._secret, proved, "sha256")


def _text(fields: Any, name: str) -> str:
    """Return a field of a greeting. Raises ValueError unless it is a short, printable string."""
    value = fields[name]
    if not isinstance(value, str) or len(value) > _TEXT_MAX or not value.isprintable():
        raise ValueError(name)
    return value


def _number(fields: Any, name: str) -> int:
    """Return a field of a greeting. Raises ValueError unless it is a non-negative 31-bit integer."""
    value = fields[name]
    if type(value) is not int or not 0 <= value < 1 << 31:
        raise ValueError(name)
    return value
