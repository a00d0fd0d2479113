"""Free ports are chosen so that a local server can keep them across restarts."""

from __future__ import annotations

import random
import socket
from collections.abc import Container
from contextlib import ExitStack

from duckraft.engine.errors import OperationalError

LOWEST, HIGHEST = 20_000, 32_000
"""This range is below the ephemeral ports.

On an ephemeral port, a client that keeps retrying a stopped server would eventually connect to itself, and the server
could not restart.
"""


def resolve_host(host: str) -> tuple[socket.AddressFamily, str]:
    """Resolve a host to the family and address to listen on, preferring IPv4. Raises OSError."""
    found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    family, *_, socket_address = min(found, key=lambda info: info[0] != socket.AF_INET)
    # An IPv6 literal is returned as given, to keep its zone.
    return family, host if ":" in host else str(socket_address[0])


def free_ports(count: int, host: str = "127.0.0.1", *, but: Container[int] = ()) -> list[int]:
    """Return `count` distinct free ports that are not in `but`. Raises OperationalError or OSError."""
    found: list[int] = []
    family, address = resolve_host(host)
    with ExitStack() as held:
        # The order is random, so that concurrent callers rarely pick the same port.
        for port in random.sample(range(LOWEST, HIGHEST), HIGHEST - LOWEST):
            if len(found) == count:
                return found
            if port in but:
                continue
            probe = held.enter_context(socket.socket(family))
            try:
                probe.bind((address, port))
            except OSError:
                probe.close()
            else:
                found.append(port)
    raise OperationalError(f"could not find {count} free ports on {host}", sqlstate="58030")


def is_free(port: int, host: str) -> bool:
    """Return whether a server could listen on a port. Raises OSError if the host cannot be resolved."""
    family, address = resolve_host(host)
    with socket.socket(family) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((address, port))
        except OSError:
            return False
    return True
