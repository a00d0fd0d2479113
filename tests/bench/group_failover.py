"""This benchmark measures a group's write downtime when its primary fails, and the effect on other groups.

Each replication group has its own table, into which clients insert continuously through all nodes. Each round injects a
fault into the process of one group's primary. The downtime lasts from then until the group acknowledges an insert that
was sent after the fault. The next round begins when all groups have recovered.
"""

from __future__ import annotations

import itertools
import random
import shutil
import statistics
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import click

from tests.faults.cluster import inserts
from tests.faults.cluster.groups import Groups
from tests.faults.cluster.inserts import Inserts
from tests.faults.cluster.nemesis import Fault, heal_fault, inject_fault
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster
from tests.faults.cluster.workloads import audits

MEDIAN_S_GOAL = 1.0
_PAUSE_S = 0.05
"""Each client pauses this long after an insert, so that the machine is not saturated."""
_MIN_DELAY_S = 1.0
"""A random delay of one to two times this long precedes each fault, so that it can come at any moment."""


@dataclass(frozen=True, slots=True)
class Round:
    """These are a round's monotonic times: its start, the fault, the next write, and all groups' recovery."""

    group: str
    calm_s: float
    struck_s: float
    written_s: float
    whole_s: float

    @property
    def took_s(self) -> float:
        """Return how many seconds the group accepted no writes."""
        return self.written_s - self.struck_s


def run(rounds: int, fault: Fault, clients: int, mode: str, count: int) -> bool:
    """Print each failover's write downtime, and return whether all checks passed. If not, the files are kept.

    `count` is the number of replication groups, each of which is on all three nodes.
    """
    folder = Path(tempfile.mkdtemp(prefix="duckraft-failover-"))
    with Cluster(folder) as cluster:
        cluster["n1"].ask(f"SET CLUSTER replication_mode = '{mode}'")
        groups = Groups(cluster, count)
        urls = {name: node.place.url for name, node in cluster.nodes.items()}
        writers = {group: Inserts(urls, clients, _PAUSE_S, f"of_{group}") for group in groups.nodes}
        for group in writers:
            cluster["n1"].ask(f"{inserts.DEFINITION.format(f'of_{group}')} ON GROUPS ({group})")
        done: list[Round] = []
        with ExitStack() as running:
            for each in writers.values():
                running.enter_context(each)
            for each in writers.values():
                each.first_acknowledged(each.mark(), urls, WAIT_TIMEOUT_S)
            for group in itertools.islice(itertools.cycle(writers), rounds):
                done.append(_round(cluster, groups, group, writers[group], fault))
                click.echo(f"{len(done):4}  {fault} the primary of {group}  {done[-1].took_s:6.3f} s")
        wrong = _print_summary(done, writers)
        for group, each in writers.items():
            found = audits(cluster, each)
            click.echo(f"inserts into {group}: {each}; lost {max(one.lost for one in found.values())}")
            wrong += [f"{group} at {name}: {line}" for name, one in found.items() for line in one.wrong]
        wrong += cluster.bugs()
    for line in wrong:
        click.echo(f"  {line}")
    if wrong:
        click.echo(f"data and logs are in {folder}")
    else:
        shutil.rmtree(folder)
    return not wrong


def _round(cluster: Cluster, groups: Groups, group: str, writers: Inserts, fault: Fault) -> Round:
    """Inject a fault into a group's primary, heal it once writes resume, and return the round's times."""
    started_s = time.monotonic()
    time.sleep(random.uniform(_MIN_DELAY_S, 2 * _MIN_DELAY_S))
    node = groups.primaries()[group]
    process = groups.process(group, node)
    fault_s = time.monotonic()
    inject_fault(cluster, node, fault, process)
    try:
        written_s = writers.first_acknowledged(writers.mark(), cluster.nodes, WAIT_TIMEOUT_S)
    finally:
        heal_fault(cluster, node, fault, process)
    groups.primaries()
    return Round(group, started_s, fault_s, written_s, time.monotonic())


def _print_summary(done: Sequence[Round], writers: Mapping[str, Inserts]) -> list[str]:
    """Print a summary of the downtimes, and return a problem report if writers to other groups had errors."""
    times = [one.took_s for one in done]
    others = [(one, each) for one in done for group, each in writers.items() if group != one.group]
    during_s = max((each.longest_wait_s(one.struck_s, one.written_s) for one, each in others), default=0.0)
    before_s = max((each.longest_wait_s(one.calm_s, one.struck_s) for one, each in others), default=0.0)
    errors = sum(each.errors(one.struck_s, one.whole_s) for one, each in others)
    click.echo(
        f"\nno writes in the group for: median {statistics.median(times):.2f} s (goal {MEDIAN_S_GOAL:g}),"
        f" max {max(times):.2f} s\nwriters to the other groups meanwhile: {errors} errors, longest wait"
        f" {during_s:.2f} s; before the faults {before_s:.2f} s"
    )
    return [f"writers to other groups have had {errors} errors"] if errors else []
