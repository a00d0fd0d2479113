"""The nodes of one cluster can accept clients on the same TCP port of a Linux machine.

With SO_REUSEPORT, the kernel spreads new connections over the listeners. It would also admit a node of any other
cluster of the same user, whose database would then get some of the clients. Each listener therefore holds a *claim*,
and a node joins a port that is in use only if its own cluster has one. Claims are abstract Unix socket names, which
vanish with their process.
"""

from __future__ import annotations

import errno
import hashlib
import os
import socket
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from duckraft.engine.errors import NotSupportedError
from duckraft.engine.retry import attempts

from .address import Address

_MAX_NODES = 128
_LOCK_TIMEOUT_S, _POLL_S = 10.0, 0.01


@contextmanager
def shared_listener(address: Address, cluster: str) -> Iterator[socket.socket]:
    """Yield a socket that listens on a port together with the other nodes of the cluster that has this ID.

    Raises OSError if anything else listens there, and NotSupportedError on other systems.
    """
    if sys.platform != "linux":
        raise NotSupportedError("--shared-postgres requires Linux", hint="Use a TCP load balancer instead.")
    found = socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)
    family, *_, place = min(found, key=lambda info: info[0] != socket.AF_INET)
    with ExitStack() as held:
        with _lock(address.port):
            claim, is_first = _claim(f"{cluster} {place}")
            held.enter_context(claim)
            if is_first:
                with socket.socket(family) as probe:  # Without SO_REUSEPORT, any listener makes this fail.
                    probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    try:
                        probe.bind(place)
                    except OSError:
                        claim.close()  # The next node must not see this claim once the lock is free.
                        raise
            listener = held.enter_context(socket.create_server(place, family=family, reuse_port=True))
        yield listener


def _lock(port: int) -> socket.socket:
    """Wait until no other process is about to listen on a port, and return a socket that keeps it so."""
    for _ in attempts(_LOCK_TIMEOUT_S, _POLL_S):
        if (lock := _take_name(str(port))) is not None:
            return lock
    raise _in_use_error()


def _claim(owner: str) -> tuple[socket.socket, bool]:
    """Take one of an owner's claims, and return it and whether it is the only one."""
    free = [claim for number in range(_MAX_NODES) if (claim := _take_name(f"{owner} {number}")) is not None]
    if not free:
        raise _in_use_error()
    for spare in free[1:]:
        spare.close()
    return free[0], len(free) == _MAX_NODES


def _take_name(name: str) -> socket.socket | None:
    """Return a socket that is bound to a name, or None if another socket has that name."""
    holder = socket.socket(socket.AF_UNIX)
    try:
        holder.bind(f"\0duckraft-{hashlib.sha256(name.encode()).hexdigest()}")
    except OSError as error:
        holder.close()
        if error.errno != errno.EADDRINUSE:
            raise
        return None
    return holder


def _in_use_error() -> OSError:
    """Return the error that the system gives for a port that is taken."""
    return OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
