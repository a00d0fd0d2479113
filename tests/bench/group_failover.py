"""How long a group takes no writes when its primary fails, and what writers to the other groups notice of it.

Each group has a table of its own, into which clients insert through all nodes, all the time. Each round something
befalls the process of one group's primary, and the time counts from that moment until the first insert there is
acknowledged that was sent afterwards. The next round begins when all groups are whole.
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

from tests.cluster import inserts
from tests.cluster.groups import Groups
from tests.cluster.inserts import Inserts
from tests.cluster.processes import PATIENCE_S, Cluster
from tests.cluster.trouble import Fault, mend, strike
from tests.cluster.workloads import audits

MEDIAN_S_GOAL = 1.0
_PAUSE_S = 0.05
"""Of each client after an insert, so that the machine is not full."""
_CALM_S = 1.0
"""At least, and twice as much at most, before each fault: so it comes at any moment."""


@dataclass(frozen=True, slots=True)
class Round:
    """Its moments, by `time.monotonic`: the beginning, the fault, the next write, and when all groups were whole."""

    group: str
    calm_s: float
    struck_s: float
    written_s: float
    whole_s: float

    @property
    def took_s(self) -> float:
        """For how long the group took no writes."""
        return self.written_s - self.struck_s


def run(rounds: int, fault: Fault, clients: int, mode: str, count: int) -> bool:
    """Print the time of each round. Returns whether nothing was wrong; if something was, the files stay.

    count: of groups, each on all of three nodes.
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
                each.first_acknowledged(each.mark(), urls, PATIENCE_S)
            for group in itertools.islice(itertools.cycle(writers), rounds):
                done.append(_round(cluster, groups, group, writers[group], fault))
                click.echo(f"{len(done):4}  {fault} the primary of {group}  {done[-1].took_s:6.3f} s")
        wrong = _tell(done, writers)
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
    calm_s = time.monotonic()
    time.sleep(random.uniform(_CALM_S, 2 * _CALM_S))
    node = groups.primaries()[group]
    process = groups.process(group, node)
    struck_s = time.monotonic()
    strike(cluster, node, fault, process)
    try:
        written_s = writers.first_acknowledged(writers.mark(), cluster.nodes, PATIENCE_S)
    finally:
        mend(cluster, node, fault, process)
    groups.primaries()
    return Round(group, calm_s, struck_s, written_s, time.monotonic())


def _tell(done: Sequence[Round], writers: Mapping[str, Inserts]) -> list[str]:
    """Print what the rounds came to; what is wrong with that."""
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
