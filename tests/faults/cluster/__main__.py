"""`python -m tests.faults.cluster` injects node faults while workloads run, and reports what went wrong.

If anything did, the exit code is 1 and the directory with data and logs is kept.
"""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

import click

from .disks import can_mount
from .groups import Groups
from .nemesis import Fault, Nemesis
from .processes import Cluster, alone, node
from .workloads import WORKLOADS, WorkloadContext, run

_MAX_PROBLEMS_SHOWN = 20
_SECONDS, _ROUND_S = 600.0, 60.0
"""These are the default duration of a run, and the time allowed for each round."""


@click.command()
@click.argument("workloads", nargs=-1, required=True, type=click.Choice(sorted(WORKLOADS)))
@click.option("--seconds", type=float, help=f"End after so long.  [default: {_SECONDS:g}, without --rounds]")
@click.option("--rounds", type=click.IntRange(min=1), help="End when so many faults were struck and mended.")
@click.option("--nodes", default=3, show_default=True, type=click.IntRange(min=1))
@click.option(
    "--fault",
    "faults",
    multiple=True,
    type=click.Choice([fault.value for fault in Fault]),
    help="May be given more than once; all if not given.",
)
@click.option(
    "--groups",
    "count",
    default=0,
    type=click.IntRange(min=0),
    help="Spread the tables over so many groups of three nodes.",
)
@click.option("--foreign-keys", is_flag=True, help="Give the tables of bank and lists foreign keys.")
@click.option("--calm", is_flag=True, help="No faults at all.")
@click.option("--alone", "is_alone", is_flag=True, help="One `duckraft serve` instead of a cluster.")
@click.option(
    "--seed", default=0, show_default=True, help="Of the faults; their times are those of the machine."
)
def main(
    workloads: tuple[str, ...],
    seconds: float | None,
    rounds: int | None,
    nodes: int,
    faults: tuple[str, ...],
    count: int,
    foreign_keys: bool,
    calm: bool,
    is_alone: bool,
    seed: int,
) -> None:
    """Run workloads, all at the same time, while nodes fail."""
    if calm and rounds:
        raise click.UsageError("there are no rounds without faults")
    if is_alone:
        nodes = 1
    impossible = {Fault.CUT: nodes == 1, Fault.FILL: not can_mount()}
    possible = [fault for fault in Fault if not impossible.get(fault)]
    chosen = () if calm else tuple(map(Fault, faults or possible))
    folder = Path(tempfile.mkdtemp(prefix="duckraft-cluster-"))
    program, relayed, small_disks = alone if is_alone else node, Fault.CUT in chosen, Fault.FILL in chosen
    with Cluster(folder, nodes, program, relayed=relayed, small_disks=small_disks) as cluster:
        groups = Groups(cluster, count)
        stage = WorkloadContext(
            cluster, groups, seconds or (rounds * _ROUND_S if rounds else _SECONDS), seed, foreign_keys
        )
        trouble = Nemesis(cluster, groups, chosen, seed, rounds, click.echo)
        problems = run(stage, workloads, trouble, click.echo) + cluster.bugs()
    if rounds and trouble.count < rounds and seconds is None:
        problems.append(f"only {trouble.count} of {rounds} rounds")
    for line in problems[:_MAX_PROBLEMS_SHOWN]:
        click.echo(f"  {line}")
    if problems:
        click.echo(f"{len(problems)} things are wrong; see {folder}")
        raise SystemExit(1)
    shutil.rmtree(folder)


if __name__ == "__main__":
    main(prog_name="python -m tests.faults.cluster")
