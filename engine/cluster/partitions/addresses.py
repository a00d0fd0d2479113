"""The address at which a session's client can reach each node's line protocol is estimated."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from typing import TYPE_CHECKING

from ...errors import Error

if TYPE_CHECKING:
    from ...executor.context import Context

_REQUEST_TIMEOUT_S = 1.0


def addresses(context: Context) -> dict[str, str]:
    """Return `HOST:PORT` by node name, omitting nodes that listen only on addresses that the client cannot reach."""
    cluster, server = context.gateway.cluster, context.gateway.server
    if cluster is None or server is None:
        return {}
    listeners = {
        node: [(row[0], row[1]) for row in rows]
        for node, rows in cluster.peer_system_rows("stats", _REQUEST_TIMEOUT_S).items()
        if not isinstance(rows, Error)
    }
    listeners[cluster.node] = [(listener.protocol, listener.address) for listener in server.listeners()]
    hosts = {node.name: _host(node.address) for node in cluster.nodes()}
    is_local = is_local_client(context)
    found = {}
    for node in listeners.keys() & hosts.keys():
        is_same_host = is_local and hosts[node] == hosts.get(cluster.node)
        lines = (address for protocol, address in listeners[node] if protocol == "lines")
        if address := reachable(lines, hosts[node], is_same_host=is_same_host):
            found[node] = address
    return found


def is_local_client(context: Context) -> bool:
    """Return whether the session's client has connected from a loopback address."""
    return _is_loopback(_host(context.client.address))


def reachable(listened: Iterable[str], host: str, *, is_same_host: bool) -> str | None:
    """Return the first address at which a client can reach a node, or None.

    `host` is the name by which other nodes know it. Loopback addresses count only with `is_same_host`, which means that
    the client is on the same machine.
    """
    for address in listened:
        if address.startswith("unix:"):
            continue
        listen_host, _, port = address.rpartition(":")
        chosen = host if _is_wildcard(listen_host) else listen_host
        if is_same_host or not _is_loopback(chosen):
            return f"{chosen}:{port}"
    return None


def _host(address: str) -> str:
    """Return the host of a `HOST:PORT` address."""
    return address.rpartition(":")[0]


def _parsed(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Parse a host as an IP address, or return None if it is a name."""
    try:
        return ipaddress.ip_address(host.strip("[]"))
    except ValueError:
        return None


def _is_wildcard(host: str) -> bool:
    """Return whether a listen host means all interfaces: empty, 0.0.0.0 or ::."""
    parsed = _parsed(host)
    return not host if parsed is None else parsed.is_unspecified


def _is_loopback(host: str) -> bool:
    """Return whether a host is `localhost` or a loopback IP address."""
    parsed = _parsed(host)
    return host == "localhost" if parsed is None else parsed.is_loopback
