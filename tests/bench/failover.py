"""This benchmark measures write downtime when the primary fails, and checks for lost acknowledged writes.

Clients insert continuously through all nodes. Each round injects a fault into the primary. The downtime lasts from then
until a surviving node acknowledges an insert that was sent after the fault. The node is then restored, and the next
round begins when all are healthy.
"""

from __future__ import annotations

import random
import shutil
import statistics
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import click

from tests.engine.consensus.coordination.etcd_members import EtcdMember, etcd_cluster
from tests.faults.cluster import inserts
from tests.faults.cluster.inserts import Inserts
from tests.faults.cluster.nemesis import Fault, heal_fault, inject_fault
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster, node
from tests.faults.cluster.processes import with_etcd as node_over_etcd
from tests.faults.cluster.workloads import audits

from .measure import percentile

MEDIAN_S_GOAL, P95_S_GOAL = 1.5, 3.0
_PAUSE_S = 0.002
"""Each client pauses this long after an insert, to keep the nodes busy without saturating the machine."""
_MAX_DELAY_S = 0.5
"""A random delay of up to this long precedes each fault, so that it can come at any moment."""


def run(rounds: int, fault: Fault, clients: int, mode: str, *, over_etcd: bool = False) -> bool:
    """Print each failover's write downtime, and return whether all checks passed. If not, the files are kept.

    With `with_etcd`, the coordination store is an etcd, which is killed together with the primary.
    """
    folder = Path(tempfile.mkdtemp(prefix="duckraft-failover-"))
    with ExitStack() as resources:
        etcd = resources.enter_context(etcd_cluster(folder, 1))[0] if over_etcd else None
        program = node if etcd is None else node_over_etcd(etcd.url)
        cluster = resources.enter_context(Cluster(folder, program=program, relayed=fault is Fault.CUT))
        primary = cluster.primary()
        primary.ask(f"SET CLUSTER replication_mode = '{mode}'")
        primary.ask(inserts.TABLE)
        urls = {name: node.place.url for name, node in cluster.nodes.items()}
        times = []
        with Inserts(urls, clients, _PAUSE_S) as running:
            for number in range(1, rounds + 1):
                name, took_s = _round(cluster, running, fault, etcd)
                times.append(took_s)
                click.echo(f"{number:4}  {fault} {name}  {took_s:6.3f} s")
        found = audits(cluster, running)
        bugs = cluster.bugs()
    click.echo(
        f"\nno writes for: median {statistics.median(times):.2f} s (goal {MEDIAN_S_GOAL:g}),"
        f" p95 {percentile(times, 95):.2f} s (goal {P95_S_GOAL:g}), max {max(times):.2f} s\n"
        f"inserts: {running}; lost {max(each.lost for each in found.values())}"
    )
    wrong = [f"{name}: {line}" for name, each in found.items() for line in each.wrong] + bugs
    for line in wrong:
        click.echo(f"  {line}")
    if wrong:
        click.echo(f"data and logs are in {folder}")
    else:
        shutil.rmtree(folder)
    return not wrong


def _round(cluster: Cluster, running: Inserts, fault: Fault, etcd: EtcdMember | None) -> tuple[str, float]:
    """Inject a fault into the primary and heal it, and return that node's name and the write downtime in seconds."""
    time.sleep(random.uniform(0, _MAX_DELAY_S))
    primary = cluster.primary()
    others = cluster.nodes.keys() - {primary.name}
    if etcd is not None:
        etcd.kill()
    begun = time.monotonic()
    inject_fault(cluster, primary, fault)
    try:
        ended = running.first_acknowledged(running.mark(), others, WAIT_TIMEOUT_S)
    finally:
        heal_fault(cluster, primary, fault)
        if etcd is not None:
            etcd.start()
    cluster.wait_until_healthy()
    return primary.name, ended - begun
