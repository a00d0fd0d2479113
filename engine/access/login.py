"""What a server must hold about log-ins before it listens."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address

from ..errors import ProgrammingError


def check_exposure(hosts: Iterable[str], has_users: bool, told: bool) -> None:
    """Raise ProgrammingError if others than this machine could come in without a password.

    hosts: where the server is to listen; a path is a unix socket, which belongs to this machine. told: that this is
    wanted.
    """
    exposed = [host for host in hosts if not is_loopback(host)]
    if exposed and not has_users and not told:
        raise ProgrammingError(
            f'"{exposed[0]}" is reachable from other machines, but no users are defined: anyone would have '
            "full access",
            sqlstate="28000",
            hint="Run CREATE USER … PASSWORD '…' first, listen on 127.0.0.1, or start with --allow-anyone.",
        )


def is_loopback(host: str) -> bool:
    """Whether only this machine can reach what listens there. A name other than localhost may be anything."""
    if host.startswith("/") or host.lower() == "localhost":
        return True
    try:
        return ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return False
