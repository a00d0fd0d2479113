"""The handshake accepts or rejects peers, and is tested without a network."""

from __future__ import annotations

import json
from typing import Any

import pytest

from duckraft.engine.errors import Error, OperationalError
from duckraft.proxy.node.links.handshake import Handshake, Hello, Purpose

from .nodes import identity

SECRET = b"the secret of the cluster"


def greet(dialer: Handshake, acceptor: Handshake) -> tuple[Hello, Hello]:
    """Run the handshake, and return what the acceptor and the dialer received."""
    heard = acceptor.receive_hello(dialer.hello())
    told = dialer.receive_hello(acceptor.hello())
    acceptor.check(dialer.proof())
    dialer.check(acceptor.proof())
    return heard, told


def dialer(secret: bytes = SECRET, binding: bytes = b"") -> Handshake:
    return Handshake(identity(1), secret, Purpose.REQUEST, "join", binding)


def acceptor(secret: bytes = SECRET, binding: bytes = b"") -> Handshake:
    return Handshake(identity(2), secret, binding=binding)


def test_both_sides_learn_the_peer_identity_and_purpose() -> None:
    heard, told = greet(dialer(), acceptor())
    assert (heard.identity, heard.purpose, heard.service) == (identity(1), Purpose.REQUEST, "join")
    assert (told.identity, told.purpose, told.service) == (identity(2), Purpose.REQUEST, "join")


@pytest.mark.parametrize(
    "other", [acceptor(b"another secret than this"), acceptor(binding=b"another certificate")]
)
def test_another_secret_or_another_channel_fails(other: Handshake) -> None:
    with pytest.raises(OperationalError, match="different cluster secret") as raised:
        greet(dialer(), other)
    assert raised.value.sqlstate == "28P01"


def test_the_dialer_notices_an_acceptor_without_the_secret() -> None:
    one, other = dialer(), acceptor(b"another secret than this")
    other.receive_hello(one.hello())
    one.receive_hello(other.hello())
    with pytest.raises(OperationalError, match="different cluster secret"):
        one.check(other.proof())


def test_a_replayed_handshake_fails() -> None:
    one, other = dialer(), acceptor()
    hello = one.hello()
    other.receive_hello(hello)
    one.receive_hello(other.hello())
    proof = one.proof()
    other.check(proof)

    again = acceptor()
    again.receive_hello(hello)
    again.hello()
    with pytest.raises(OperationalError, match="different cluster secret"):
        again.check(proof)
    with pytest.raises(OperationalError, match="different cluster secret"):
        one.check(proof)  # One's own proof, sent back.


def test_a_tampered_greeting_fails() -> None:
    one, other = dialer(), acceptor()
    changed = json.loads(one.hello()) | {"service": "remove"}
    other.receive_hello(json.dumps(changed).encode())
    one.receive_hello(other.hello())
    with pytest.raises(OperationalError, match="different cluster secret"):
        other.check(one.proof())


def greeting(**changes: Any) -> bytes:
    return json.dumps(json.loads(dialer().hello()) | changes).encode()


def test_versions_must_overlap_and_unknown_additions_are_ignored() -> None:
    assert acceptor().receive_hello(greeting(newest=7, colour="green")).newest == 7
    with pytest.raises(OperationalError, match="supports node protocol versions 2 to 3") as raised:
        acceptor().receive_hello(greeting(oldest=2, newest=3))
    assert raised.value.sqlstate == "0A000"


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"\xff\xfe",
        b"[]",
        b"null",
        b"{}",
        b"[" * 4000,
        greeting(number="1"),
        greeting(number=-1),
        greeting(number=True),
        greeting(number=1 << 40),
        greeting(name=None),
        greeting(name="n\n1"),
        greeting(name="\ud800"),
        greeting(name="n" * 201),
        greeting(purpose="mischief"),
    ],
)
def test_a_malformed_greeting_is_refused(data: bytes) -> None:
    with pytest.raises(Error, match="malformed greeting") as raised:
        acceptor().receive_hello(data)
    assert raised.value.sqlstate == "08P01"
