"""A server's authentication setup is checked before the server starts listening."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address

from ..errors import ProgrammingError


def check_exposure(hosts: Iterable[str], has_users: bool, is_intended: bool) -> None:
    """Raise ProgrammingError if other machines could connect without a password.

    `hosts` are the listen addresses, where a path is a local Unix socket. `is_intended` means that open access is
    intended.
    """
    exposed = [host for host in hosts if not is_loopback(host)]
    if exposed and not has_users and not is_intended:
        raise ProgrammingError(
            f'"{exposed[0]}" is reachable from other machines, but no users are defined: anyone would have '
            "full access",
            sqlstate="28000",
            hint="Set DUCKRAFT_SUPERUSER_PASSWORD, listen on 127.0.0.1, or start with --allow-anyone.",
        )


def is_loopback(host: str) -> bool:
    """Return whether only this machine can reach an address. Host names other than localhost count as remote."""
    if host.startswith("/") or host.lower() == "localhost":
        return True
    try:
        return ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return False
