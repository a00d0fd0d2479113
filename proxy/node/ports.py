"""Free ports are chosen so that a local server can keep them across restarts."""

from __future__ import annotations

import random
import socket
from collections.abc import Container
from contextlib import suppress

from duckraft.engine.errors import OperationalError

LOWEST, HIGHEST = 20_000, 32_000
"""This range is below the ephemeral ports.

On an ephemeral port, a client that keeps retrying a stopped server would eventually connect to itself, and the server
could not restart.
"""
_CONNECT_TIMEOUT_S = 0.1


def resolve_host(host: str) -> tuple[socket.AddressFamily, str]:
    """Resolve a host to the family and address to listen on, preferring IPv4. Raises OSError."""
    found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    family, *_, socket_address = min(found, key=lambda info: info[0] != socket.AF_INET)
    # An IPv6 literal is returned as given, to keep its zone.
    return family, host if ":" in host else str(socket_address[0])


def free_ports(count: int, host: str = "127.0.0.1", *, but: Container[int] = ()) -> list[int]:
    """Return `count` distinct free ports that are not in `but`. Raises OperationalError or OSError.

    No call in any process returns them again for about a minute, which gives their servers time to start.
    """
    found: list[int] = []
    family, address = resolve_host(host)
    for port in random.sample(range(LOWEST, HIGHEST), HIGHEST - LOWEST):
        if len(found) < count and port not in but and _reserve(family, address, port):
            found.append(port)
        if len(found) == count:
            return found
    raise OperationalError(f"could not find {count} free ports on {host}", sqlstate="58030")


def _reserve(family: socket.AddressFamily, address: str, port: int) -> bool:
    """Leave an unused port in the state TIME_WAIT, and return whether it was unused.

    Only a socket with SO_REUSEADDR can then bind it. Servers have that option, and this probe binds without it.
    """
    with socket.socket(family) as probe:
        try:
            probe.bind((address, port))
        except OSError:
            return False
        with suppress(OSError), socket.socket(family) as client:  # A firewall may forbid this.
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.listen()
            probe.settimeout(_CONNECT_TIMEOUT_S)
            client.settimeout(_CONNECT_TIMEOUT_S)
            client.connect(probe.getsockname())
            probe.accept()[0].close()  # The side that closes first has to wait.
    return True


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
