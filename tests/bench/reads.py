"""This benchmark checks that read-only clients see no errors during failovers, only delays."""

from __future__ import annotations

import random
import shutil
import tempfile
import time
from pathlib import Path

import click

from tests.faults.cluster import reads
from tests.faults.cluster.processes import Cluster
from tests.faults.cluster.reads import Reads

_MAX_DELAY_S = 0.5
"""Each round begins with a random delay of up to this long, which varies the timing of the failover."""
_MAX_ERRORS_SHOWN = 10


def run(rounds: int, *, kills: bool) -> bool:
    """Cause failovers while clients read, and return whether there was no error. After errors, the files are kept.

    With `kills`, the primary is killed and restarted. Otherwise the FAILOVER statement is used.
    """
    folder = Path(tempfile.mkdtemp(prefix="duckraft-reads-"))
    with Cluster(folder) as cluster:
        cluster.primary().ask(reads.TABLE)
        cluster.primary().ask(reads.FILL)
        with Reads([node.place for node in cluster.nodes.values()]) as running:
            for number in range(1, rounds + 1):
                name = _round(cluster, running, kills=kills)
                wrong = running.errors().total()
                click.echo(
                    f"{number:4}  {'kill' if kills else 'failover'} {name}  {running.count():7} reads, {wrong} errors"
                )
        bugs = cluster.bugs()
    errors = running.errors()
    click.echo(
        f"\n{running.count()} reads, {errors.total()} errors; the longest took {running.longest_s():.2f} s"
    )
    for line in [*(f"{count} × {what}" for what, count in errors.most_common(_MAX_ERRORS_SHOWN)), *bugs]:
        click.echo(f"  {line}")
    if errors or bugs:
        click.echo(f"data and logs are in {folder}")
    else:
        shutil.rmtree(folder)
    return not errors and not bugs


def _round(cluster: Cluster, running: Reads, *, kills: bool) -> str:
    """Cause one failover, wait until the cluster is healthy, and return the name of the former primary."""
    time.sleep(random.uniform(0, _MAX_DELAY_S))
    primary = cluster.primary()
    if kills:
        running.expect_kill(primary.name)
        primary.kill()
        primary.start()
    else:
        random.choice(list(cluster.nodes.values())).ask("FAILOVER")
    cluster.wait_until_healthy()
    running.all_are_back()
    return primary.name
