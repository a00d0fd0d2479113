"""This benchmark measures write downtime when the primary is killed, and checks for lost acknowledged writes.

Clients insert continuously through three nodes. The downtime lasts from the kill until a surviving node acknowledges
an insert that was sent after it. The node is then restarted, and the next round begins when all are healthy.
"""

from __future__ import annotations

import random
import time

import click

from tests.bench.harness.bench import SMALL_NODES, benchmark
from tests.bench.harness.contestants import REPLICAS
from tests.bench.harness.meters import percentile
from tests.faults.cluster import inserts
from tests.faults.cluster.processes import WAIT_TIMEOUT_S
from tests.faults.cluster.workloads import audits

_PAUSE_S = 0.002
"""Each client pauses this long after an insert, to keep the nodes busy without saturating the machine."""
_MAX_DELAY_S = 0.5
"""A random delay of up to this long precedes each kill, so that it can come at any moment."""


@benchmark(runs=1)
@click.option("--rounds", default=100, type=click.IntRange(min=1), help="Kills of each run.")
@click.option("--clients", default=2, type=click.IntRange(min=1), help="At each node.")
def failover(bench, rounds, clients):
    """Kill the primary of three nodes repeatedly. Each round is a sample."""
    for one in bench.turns(bench.contestants(REPLICAS)):
        with bench.serve(one, failure_timeout=None, **SMALL_NODES) as deployment:
            cluster, times_s = deployment.cluster, []
            cluster.primary().ask("SET CLUSTER replication_mode = 'semi sync (1)'")
            cluster.primary().ask(inserts.TABLE)
            urls = {name: node.place.url for name, node in cluster.nodes.items()}
            with inserts.Inserts(urls, clients, _PAUSE_S) as running:
                for _ in range(rounds):
                    times_s.append(_downtime_s(cluster, running))
                    bench.record("write downtime", one, times_s[-1], "s")
            bench.record("write downtime: p95", one, percentile(times_s, 95), "s")
            for name, audit in audits(cluster, running).items():
                bench.fail(one, [f"{name}: {line}" for line in audit.wrong])


def _downtime_s(cluster, running):
    time.sleep(random.uniform(0, _MAX_DELAY_S))
    primary = cluster.primary()
    killed_s = time.monotonic()
    primary.kill()
    resumed_s = running.first_acknowledged(
        running.mark(), cluster.nodes.keys() - {primary.name}, WAIT_TIMEOUT_S
    )
    primary.start()
    cluster.wait_until_healthy()
    return resumed_s - killed_s
