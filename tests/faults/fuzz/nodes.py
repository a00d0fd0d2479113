"""A test node is fuzzed with generated inter-node conversations that are valid except for authentication.

`python -m tests.faults.fuzz.nodes` runs the node until it is terminated.
"""

from __future__ import annotations

import json
import logging
import signal
import struct
from random import Random

from duckraft.proxy.address import Address
from duckraft.proxy.node.links.frames import HEADER_BYTES, Kind, frame, message_frames
from duckraft.proxy.node.links.handshake import Handshake, Purpose
from duckraft.proxy.node.links.identity import Credentials, NodeIdentity
from duckraft.proxy.node.links.links import Links

from .cases import Dialect

_SECRET = b"the secret of the fuzzed node"
_TIMEOUT_S = 30.0


def conversation(random: Random) -> list[bytes]:
    """Return all frames of a random node connection, whose handshake has a wrong proof of the cluster secret."""
    node = NodeIdentity("fuzz", random.randrange(1, 5), f"n{random.randrange(5)}", random.randbytes(4).hex())
    hello = Handshake(node, _SECRET, random.choice(list(Purpose)), "echo").hello()
    fields = json.loads(hello) | {"nonce": random.randbytes(32).hex()}
    return [
        frame(Kind.HELLO, json.dumps(fields).encode()),
        frame(Kind.PROOF, random.randbytes(32)),
        *messages(random),
    ]


def messages(random: Random) -> list[bytes]:
    """Return random pings and message frames, as an authenticated node would send them."""
    sent: list[bytes] = []
    for _ in range(random.randrange(1, 7)):
        if random.random() < 0.3:
            sent.append(frame(Kind.PING, random.randbytes(8)))
        else:
            size = random.choice((0, 10, 1000, 300_000))
            sent += message_frames(random.randbytes(size), random.randrange(4))
    return sent


def noise(random: Random) -> bytes:
    """Return a frame with a random kind, payload and channel."""
    return frame(
        random.choice(list(Kind)), random.randbytes(random.choice((0, 8, 32, 5000))), random.randrange(256)
    )


def corrupted(random: Random, message: bytes) -> bytes:
    """Return a frame with one header field corrupted: its length, kind, channel, flags or checksum."""
    if len(message) < HEADER_BYTES:
        return message
    fields = list(struct.unpack("<IBBHI", message[:HEADER_BYTES]))
    which = random.randrange(len(fields))
    maximum = (0xFFFFFFFF, 0xFF, 0xFF, 0xFFFF, 0xFFFFFFFF)[which]
    fields[which] = random.choice((0, 1, maximum, fields[which] + 1 & maximum, random.randrange(maximum)))
    return struct.pack("<IBBHI", *fields) + message[HEADER_BYTES:]


class NodesWitness:
    """This well-behaved node of the same cluster sends echo requests."""

    def __init__(self, host: str, port: int, _password: str) -> None:
        self._address = f"{host}:{port}"
        self._links = Links(NodeIdentity("fuzz", 100, "witness", "witness"), Credentials(_SECRET))

    def check(self, random: Random) -> None:
        """Send an echo request, and raise AssertionError if the response differs."""
        payload = random.randbytes(random.choice((1, 1000, 300_000)))
        assert b"".join(self._links.ask(self._address, "echo", payload, _TIMEOUT_S)) == payload

    def close(self) -> None:
        """Close the connections."""
        self._links.close()


NODES = Dialect("nodes", conversation, frame(Kind.PING, bytes(8)), noise, corrupted, NodesWitness)


def main() -> None:
    """Run a node that echoes requests until SIGTERM, and print its address."""
    logging.basicConfig(level=logging.ERROR)
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    with Links(NodeIdentity("fuzz", 99, "fuzzed", "fuzzed"), Credentials(_SECRET)) as links:
        links.serve("echo", lambda _, request: [request])
        print(f"nodes {links.listen(Address('127.0.0.1', 0))}", flush=True)
        signal.sigwait({signal.SIGTERM})


if __name__ == "__main__":
    main()
