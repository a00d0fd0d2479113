"""`Operator` runs routine operations on a real cluster, for tests and benchmarks of their impact on clients."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

from duckraft.engine import crashpoints
from duckraft.engine.errors import Error
from duckraft.engine.retry import until

from .processes import WAIT_TIMEOUT_S, Cluster, node

IN_SHARDS = ("ddl-noted", "ddl-applied")
DDL_STEPS = ("ddl-recorded", *IN_SHARDS, "ddl-forwarded", "ddl-concluding")
"""These are the crash points of DDL. Those that are not in `IN_SHARDS` are reached only for distributed tables."""
_COMPLETE = "SELECT primary_node IS NOT NULL AND len(present_nodes) = len(nodes) FROM duckraft.groups"


def wait_for(holds, step_s=0.2):
    """Poll a condition until it holds, or fail on timeout. Polling is slow, since a check may connect and query."""
    assert until(holds, WAIT_TIMEOUT_S, step_s), "waited in vain"


class Operator:
    """An `Operator` administers a running cluster. `armed` is the directory whose files enable its crash points."""

    def __init__(self, cluster, armed):
        self.cluster = cluster
        self._armed = armed
        self._changes = 0

    def ask(self, sql):
        return self.cluster["n1"].ask(sql)

    def form_groups(self, replicas=3):
        """Set the number of replicas, and wait until the nodes have formed healthy replication groups."""
        self.ask(f"SET CLUSTER replicas = {replicas}")
        wait_for(lambda: self.ask(_COMPLETE))
        self.wait_until_complete()

    def wait_until_complete(self):
        """Wait until all nodes are up, and every replication group has a primary and all its replicas."""
        self.cluster.wait_until_healthy()
        wait_for(lambda: (False,) not in self.ask(_COMPLETE))

    def fail_over(self, turn):
        """Force a planned failover. `turn` selects the metadata group or one of the other groups, in rotation."""
        primaries = self.ask("SELECT primary_node FROM duckraft.groups ORDER BY group_name")
        if not (at := turn % (len(primaries) + 1)):
            self.ask("FAILOVER")
            return
        (name,) = primaries[at - 1]
        self.ask(f"DRAIN NODE {name}")
        self.ask(f"RESUME NODE {name}")

    def restart(self):
        """Run a rolling restart, wait until it is complete, and return the nodes in restart order."""
        log = self.cluster["n1"].place.log
        starts = log.read_text().count("postgres")
        order = [name for (name,) in self.ask("RESTART CLUSTER")]
        wait_for(lambda: log.read_text().count("postgres") > starts)
        self.wait_until_complete()
        return order

    def terms(self):
        """Return how many times a node has become a primary in any group, according to the logs."""
        lines = (
            line for one in self.cluster.nodes.values() for line in one.place.log.read_text().splitlines()
        )
        return len(
            {
                line.partition(" logger=")[0].partition(" group=")[2] + line.partition(" event=")[2]
                for line in lines
                if "is the primary, in term" in line
            }
        )

    def kill_during_ddl(self, step, bank):
        """Run DDL that kills the process which reaches a crash point, and then restore the cluster.

        Return the seconds until all nodes but the former primary accepted transfers again.
        """
        self._changes += 1
        name = f"i{self._changes}"
        create, drop = (
            f"CREATE INDEX IF NOT EXISTS {name} ON transfer (source)",
            f"DROP INDEX IF EXISTS {name}",
        )
        if step in IN_SHARDS:  # An index changes no shard.
            create = f"ALTER TABLE transfer ADD COLUMN IF NOT EXISTS {name} INT"
            drop = f"ALTER TABLE transfer DROP COLUMN IF EXISTS {name}"
        primary, armed = self.cluster.primary(), self._armed / step
        client = next(one for one in self.cluster.nodes.values() if one is not primary)
        armed.touch()
        with ThreadPoolExecutor(1) as pool:
            ddl = pool.submit(client.ask, create)
            wait_for(lambda: not armed.exists(), 0.005)
            killed_s = time.monotonic()
            bank.wait_for_transfers(self.cluster.nodes.keys() - {primary.name})
            took_s = time.monotonic() - killed_s
            with suppress(Error):  # Its outcome may be unknown.
                ddl.result()
        if primary.has_ended:
            primary.kill()
            primary.start()
        self.wait_until_complete()
        self.ask(drop)
        return took_s

    def kill_primary(self, bank):
        """Kill and later restart the primary. Return the seconds until all other nodes accepted transfers again."""
        primary = self.cluster.primary()
        killed_s = time.monotonic()
        primary.kill()
        bank.wait_for_transfers(self.cluster.nodes.keys() - {primary.name})
        took_s = time.monotonic() - killed_s
        primary.start()
        self.wait_until_complete()
        return took_s


@contextmanager
def operated_cluster(folder, nodes, program=node, *, crashes=True, detached=False, **options):
    """Start a cluster and yield its `Operator`.

    A cluster of more than three nodes forms replication groups. `crashes` enables crash points.
    """
    armed = folder / "armed"
    armed.mkdir()
    cluster = Cluster(folder, nodes, program, **options)
    for one in cluster.nodes.values() if crashes else ():
        one.environment[crashpoints.VARIABLE] = f"@{armed}"
    for one in cluster.nodes.values():
        one.is_detached = detached
    with cluster:
        operator = Operator(cluster, armed)
        if nodes > 3:
            operator.form_groups()
        yield operator
