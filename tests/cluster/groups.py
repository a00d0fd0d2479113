"""The groups of a cluster of real nodes: which processes they have, which is the primary, and when they are whole.

Promises: where the cluster has relays, one stands before each process of a group once the groups are whole, so that a
node which is cut off is so in its groups, too, as a member and as a guest.
Leaves to others: faults (`trouble.py`).
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import TypeVar

from duckraft.engine.errors import Error

from .children import listeners, opened
from .processes import PATIENCE_S, Cluster, Node

REPLICAS = 3

_T = TypeVar("_T")
_LOOK_S, _ANSWER_S = 0.2, 2.0
_THERE_ALREADY = "42710"
_FOLDER = re.compile(r"/groups/(\w+)/")
_WHOLE = (
    "SELECT group_name, primary_node FROM duckraft.groups"
    " WHERE primary_node IS NOT NULL AND len(present_nodes) = len(nodes)"
)


def places(nodes: Sequence[str], count: int, replicas: int) -> dict[str, list[str]]:
    """The nodes of groups g1, g2, …, whose first ones are evenly apart."""
    return {
        f"g{number + 1}": [nodes[(number * len(nodes) // count + at) % len(nodes)] for at in range(replicas)]
        for number in range(count)
    }


class Groups:
    """Makes so many, perhaps none, in a healthy cluster. nodes: of each, by its name."""

    def __init__(self, cluster: Cluster, count: int = 0) -> None:
        self._cluster = cluster
        self.nodes = places(list(cluster.nodes), count, min(REPLICAS, len(cluster.nodes)))
        self._ids: dict[str, str] = {}
        self._ports: dict[int, int] = {}
        """Of the processes that listen."""
        self._relayed: set[int] = set()
        for name, nodes in self.nodes.items():
            self._create(name, nodes)
        self.primaries()

    def spread(self, definition: str) -> str:
        """A CREATE TABLE, for a table that is over all groups."""
        return f"{definition} ON GROUPS ({', '.join(self.nodes)})" if self.nodes else definition

    def process(self, group: str, node: Node) -> int:
        """The process of a group beside a node. The groups must be whole."""
        return _processes(node)[self._ids[group]]

    def primaries(self) -> dict[str, Node]:
        """Beside which node the primary of each group runs, as soon as all are whole. Raises TimeoutError."""
        return self._until(self._primaries)

    def _create(self, name: str, nodes: Sequence[str]) -> None:
        first = self._cluster[nodes[0]]
        with ThreadPoolExecutor(1) as beside:  # The statement waits for processes that wait for their relays.
            made = beside.submit(first.ask, f"CREATE REPLICATION GROUP {name} ON NODES ({', '.join(nodes)})")
            self._until(lambda: made.done() or None)
            try:
                made.result()
            except Error as error:
                if (
                    error.sqlstate != _THERE_ALREADY
                ):  # It was sent again, since the group took long to be complete.
                    raise
        (self._ids[name],) = self._until(lambda: _processes(first).keys() - self._ids.values() or None)

    def _until(self, found: Callable[[], _T | None]) -> _T:
        ends_at = time.monotonic() + PATIENCE_S
        while True:
            if self.nodes:
                self._look()
            if (result := found()) is not None:
                return result
            if time.monotonic() > ends_at:
                raise TimeoutError(f"groups are not whole: {self._cluster.primary().ask('SHOW GROUPS')}")
            time.sleep(_LOOK_S)

    def _look(self) -> None:
        """Find new processes. Each tells others the host of its node's relay, with a port of its own."""
        beside = {
            one: name
            for name, node in self._cluster.nodes.items()
            for one in node.group_processes()
            if any(opened(one))
        }
        self._ports = {one: port for one, port in self._ports.items() if one in beside}
        if new := beside.keys() - self._ports.keys():
            self._ports |= listeners(new)
        for process, port in self._ports.items():
            if port not in self._relayed:
                self._cluster.relay(beside[process], f"127.0.0.1:{port}", port)
                self._relayed.add(port)

    def _primaries(self) -> dict[str, Node] | None:
        if not self.nodes:
            return {}
        if len(self._ports) < sum(map(len, self.nodes.values())):
            return None  # One that was killed a moment ago still counts as present.
        with suppress(Error):
            whole = dict(self._cluster["n1"].ask(_WHOLE, _ANSWER_S))
            if whole.keys() == self.nodes.keys():
                return {group: self._cluster[whole[group]] for group in self.nodes}
        return None


def _processes(node: Node) -> dict[str, int]:
    """Those of a node's groups that have opened their files, by the ids of the groups."""
    return {
        found[1]: process
        for process in node.group_processes()
        for path in opened(process)
        if (found := _FOLDER.search(path))
    }
