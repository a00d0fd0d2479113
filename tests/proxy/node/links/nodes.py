"""Test nodes are linked on free loopback ports, and tests can wait for their background threads."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from duckraft.proxy.address import Address
from duckraft.proxy.node.links.identity import Credentials, NodeIdentity
from duckraft.proxy.node.links.links import Links
from tests.support.waiting import until

CREDENTIALS = Credentials(b"a secret of the tests")
ANY_PORT = Address("127.0.0.1", 0)
TIMEOUT_S = 30.0


def identity(number: int, cluster: str = "c") -> NodeIdentity:
    """Return a test node's identity: node 1 has the name n1 and the ID d1. Node 0 has no cluster yet."""
    return NodeIdentity(cluster if number else "", number, f"n{number}", f"d{number}")


@contextmanager
def connected_nodes(
    count: int = 2, credentials: Credentials = CREDENTIALS, **options: Any
) -> Iterator[list[Links]]:
    """Yield the links of nodes 1 to `count`, once all are connected to each other."""
    with ExitStack() as stack:
        nodes = [
            stack.enter_context(Links(identity(number), credentials, **options))
            for number in range(1, count + 1)
        ]
        addresses = [str(node.listen(ANY_PORT)) for node in nodes]
        for node in nodes:
            for number, address in enumerate(addresses, start=1):
                node.learn(number, address)
        until(lambda: all(state.is_connected for node in nodes for state in node.states()), "connecting")
        yield nodes
