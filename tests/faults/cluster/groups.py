"""`Groups` creates a test cluster's replication groups, and finds their processes and primaries.

If the cluster has relays, every group process has one by the time the groups are healthy. A partitioned node is
therefore also cut off from the groups, both as a member and as a client. `nemesis.py` injects the faults.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from duckraft.engine.errors import Error

from .children import listeners, open_files
from .processes import WAIT_TIMEOUT_S, Cluster, Node

REPLICAS = 3

_POLL_S, _QUERY_TIMEOUT_S = 0.2, 2.0
_DUPLICATE_OBJECT = "42710"
_FOLDER = re.compile(r"/groups/(\w+)/")
_HEALTHY_GROUPS_SQL = (
    "SELECT group_name, primary_node FROM duckraft.groups"
    " WHERE primary_node IS NOT NULL AND len(present_nodes) = len(nodes)"
)


def group_layout(nodes: Sequence[str], count: int, replicas: int) -> dict[str, list[str]]:
    """Map the groups g1, g2, … to their nodes, spacing the groups' first nodes evenly."""
    return {
        f"g{number + 1}": [nodes[(number * len(nodes) // count + at) % len(nodes)] for at in range(replicas)]
        for number in range(count)
    }


class Groups:
    """This creates `count` replication groups, possibly none, in a healthy cluster. `nodes` maps each to its nodes."""

    def __init__(self, cluster: Cluster, count: int = 0) -> None:
        self._cluster = cluster
        self.nodes = group_layout(list(cluster.nodes), count, min(REPLICAS, len(cluster.nodes)))
        self._ids: dict[str, str] = {}
        self._ports: dict[int, int] = {}
        """This maps the PID of each listening group process to its port."""
        self._relayed: set[int] = set()
        for name, nodes in self.nodes.items():
            self._create(name, nodes)
        self.primaries()

    def spread(self, definition: str) -> str:
        """Return a CREATE TABLE with a clause that distributes the table over all groups, if there are any."""
        return f"{definition} ON GROUPS ({', '.join(self.nodes)})" if self.nodes else definition

    def process(self, group: str, node: Node) -> int:
        """Return the PID of a group's process on a node. The groups must be healthy."""
        return _processes(node)[self._ids[group]]

    def primaries(self) -> dict[str, Node]:
        """Wait until each group has a primary and all its replicas, and map it to that primary's node.

        Raises TimeoutError.
        """
        return self._until(self._primaries)

    def _create(self, name: str, nodes: Sequence[str]) -> None:
        first = self._cluster[nodes[0]]
        with ThreadPoolExecutor(1) as beside:  # The statement waits for processes that need their relays.
            made = beside.submit(first.ask, f"CREATE REPLICATION GROUP {name} ON NODES ({', '.join(nodes)})")
            self._until(lambda: made.done() or None)
            try:
                made.result()
            except Error as error:
                if (
                    error.sqlstate != _DUPLICATE_OBJECT
                ):  # The statement was retried, because the group was slow to form.
                    raise
        (self._ids[name],) = self._until(lambda: _processes(first).keys() - self._ids.values() or None)

    def _until[T](self, found: Callable[[], T | None]) -> T:
        ends_at = time.monotonic() + WAIT_TIMEOUT_S
        while True:
            if self.nodes:
                self._discover_processes()
            if (result := found()) is not None:
                return result
            if time.monotonic() > ends_at:
                raise TimeoutError(f"groups are not whole: {self._cluster.primary().ask('SHOW GROUPS')}")
            time.sleep(_POLL_S)

    def _discover_processes(self) -> None:
        """Find new group processes and give each a relay. Each advertises its node's relay host with its own port."""
        beside = {
            one: name
            for name, node in self._cluster.nodes.items()
            for one in node.group_processes()
            if any(open_files(one))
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
            return None  # A process that was just killed still counts as present.
        with suppress(Error):
            healthy = dict(self._cluster["n1"].ask(_HEALTHY_GROUPS_SQL, _QUERY_TIMEOUT_S))
            if healthy.keys() == self.nodes.keys():
                return {group: self._cluster[healthy[group]] for group in self.nodes}
        return None


def _processes(node: Node) -> dict[str, int]:
    """Map group IDs to the PIDs of a node's group processes that have opened their files."""
    return {
        found[1]: process
        for process in node.group_processes()
        for path in open_files(process)
        if (found := _FOLDER.search(path))
    }
