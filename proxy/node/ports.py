"""Free ports that a server of this machine can keep."""

from __future__ import annotations

import random
import socket
from collections.abc import Container
from contextlib import ExitStack

from duckraft.engine.errors import OperationalError

LOWEST, HIGHEST = 20_000, 32_000
"""Below those that systems give to connections. In one of these a client that tries again and again to reach a server
that is down would at some time be connected with itself, and the server could not come back."""


def resolved(host: str) -> tuple[socket.AddressFamily, str]:
    """The family and the address at which to listen for an address or a name; IPv4 if it has both. Raises OSError."""
    found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    family, *_, place = min(found, key=lambda one: one[0] != socket.AF_INET)
    return family, host if ":" in host else str(place[0])  # As it was given, an address keeps its zone.


def free_ports(count: int, host: str = "127.0.0.1", *, but: Container[int] = ()) -> list[int]:
    """So many different ports on which nobody listens. but: those that somebody will. Raises OSError, too."""
    found: list[int] = []
    family, address = resolved(host)
    with ExitStack() as held:
        # From anywhere, so that those who look at the same time seldom find the same.
        for port in random.sample(range(LOWEST, HIGHEST), HIGHEST - LOWEST):
            if len(found) == count:
                return found
            if port in but:
                continue
            one = held.enter_context(socket.socket(family))
            try:
                one.bind((address, port))
            except OSError:
                one.close()
            else:
                found.append(port)
    raise OperationalError(f"could not find {count} free ports on {host}", sqlstate="58030")


def is_free(port: int, host: str) -> bool:
    """Whether nobody listens there, so that a server could. Raises OSError for a name without an address."""
    family, address = resolved(host)
    with socket.socket(family) as one:
        one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            one.bind((address, port))
        except OSError:
            return False
    return True
