"""Test nodes can be started with the web dashboard enabled."""

from __future__ import annotations

from collections.abc import Sequence

from duckraft.proxy.node.ports import free_ports

from .processes import NodeConfig, node


class Dashboards:
    """This `Program` starts each node of a cluster with a dashboard on its own port."""

    def __init__(self) -> None:
        self._ports: dict[str, int] = {}

    def __call__(self, place: NodeConfig) -> Sequence[str]:
        (self._ports[place.name],) = free_ports(1)
        return [*node(place), "--http", f"127.0.0.1:{self._ports[place.name]}"]

    def url(self, name: str) -> str:
        """Return the URL of a node's dashboard."""
        return f"http://127.0.0.1:{self._ports[name]}"
