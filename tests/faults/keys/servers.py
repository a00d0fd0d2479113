"""The workload uses a server or cluster whose nodes can be killed and restarted."""

from __future__ import annotations

from contextlib import contextmanager

from tests.faults.cluster.deployments import wait_for_groups
from tests.faults.cluster.processes import Cluster, alone, node

NODES = {"server": 1, "replicas": 3, "groups": 2}
_FAILURE_TIMEOUT_S = 3
_OPTIONS = ("--shards", "2", "--allow-files")


class Servers:
    """This class controls the nodes of a layout. With `groups`, each node has a replication group of its own."""

    def __init__(self, cluster, layout):
        self._cluster, self._layout = cluster, layout
        self._groups = {f"on_{name}": name for name in cluster.nodes} if layout == "groups" else {}
        for group, name in self._groups.items():
            cluster["n1"].ask(f"CREATE REPLICATION GROUP {group} ON NODES ({name})")
        self.restart()

    def describe(self):
        """Return the nodes' addresses and the ON GROUPS clause for the workload, as values that JSON can hold."""
        places = [each.place for each in self._cluster.nodes.values()]
        return {
            "urls": [place.url_for(30) for place in places],
            "postgres": [place.postgres for place in places],
            "on": f" ON GROUPS ({', '.join(self._groups)})" if self._groups else "",
        }

    def kill(self, rng):
        """Kill one node or all, and return for how many seconds the workload should go on with the survivors."""
        nodes = list(self._cluster.nodes.values())
        victims = rng.choice((nodes, [rng.choice(nodes)], [self._cluster.primary()]))
        for victim in victims:
            victim.kill()
        if victims == nodes:
            return 0.0
        return rng.uniform(0, 3 * _FAILURE_TIMEOUT_S if self._layout == "replicas" else 1)

    def restart(self):
        """Start the killed nodes, and wait until all nodes and groups are healthy."""
        for each in self._cluster.nodes.values():
            if each.process_id is None:
                each.start()
        self._cluster.wait_until_healthy()
        if self._groups:
            wait_for_groups(self._cluster)

    def bugs(self):
        """Return the tracebacks and internal errors in the nodes' logs, and the failures that a base backup hides."""
        logs = (each.place.log.read_text(errors="replace") for each in self._cluster.nodes.values())
        failures = [line for log in logs for line in log.splitlines() if "could not apply Raft log" in line]
        return self._cluster.bugs() + failures


@contextmanager
def running(folder, layout):
    """Run the nodes of a layout in a directory, which is left behind, and yield their `Servers`."""
    size = NODES[layout]
    program, timeout = (alone, None) if size == 1 else (node, f"{_FAILURE_TIMEOUT_S}s")
    with Cluster(
        folder, size, lambda place: [*program(place), *_OPTIONS], failure_timeout=timeout
    ) as cluster:
        yield Servers(cluster, layout)
