"""`python -m tests.faults.simulation NAME --seeds N` runs simulations. A seed reproduces its simulation exactly."""

from __future__ import annotations

import sys
from collections.abc import Callable
from enum import Enum
from functools import partial

import click

from . import (
    archive,
    groups,
    keys,
    memtable,
    prepared,
    raft,
    raft_bugs,
    resharding,
    resharding_faults,
    restoring,
    wal,
)
from .sweep import Simulated, run_seed, sweep

SECONDS = 10.0
"""Simulations run for this long if neither --seeds nor --seconds is given."""


@click.group()
def main() -> None:
    """Run protocols through faults, in virtual time."""


def _add_command(name: str, help_: str, simulated: Callable[..., Simulated], bugs: type[Enum]) -> None:
    """Register the subcommand for one simulation. `simulated` takes a seed, a bug and the keyword `trace`."""

    @main.command(name, help=help_)
    @click.option("--seed", default=1, show_default=True, help="The first one; the next have the next.")
    @click.option("--seeds", type=click.IntRange(1), help="How many simulations.")
    @click.option("--seconds", type=float, help=f"How long to go on. [default: {SECONDS:g}, without --seeds]")
    @click.option("--workers", default=1, show_default=True, type=click.IntRange(1), help="Processes.")
    @click.option("--bug", type=click.Choice([bug.name for bug in bugs]), help="Plant a fault.")
    @click.option("--trace", is_flag=True, help="Print everything that happens in the first simulation.")
    def run(
        seed: int, seeds: int | None, seconds: float | None, workers: int, bug: str | None, trace: bool
    ) -> None:
        planted = None if bug is None else bugs[bug]
        if trace:
            result = run_seed(partial(simulated, trace=click.echo), planted, seed)
        else:
            if seeds is None and seconds is None:
                seconds = SECONDS
            result = sweep(partial(run_seed, simulated, planted), seed, seeds, seconds, workers)
        if result.violation is not None:
            click.echo(f"seed {result.seed}: {result.violation}")
            again = f"{name} --seed {result.seed}" + (f" --bug {bug}" if bug else "")
            click.echo(f"python -m tests.faults.simulation {again} --trace replays it")
            sys.exit(1)
        click.echo(", ".join(f"{count} {what}" for what, count in sorted(result.counts.items())))


_add_command(
    "wal",
    "Concurrent commits and checkpoints of an embedded database, with power cuts, kills and full disks.",
    wal.Simulation,
    wal.Bug,
)
_add_command(
    "raft",
    "Raft, with crashes, torn writes, pauses, partitions, bad networks and clocks, and changing members.",
    raft.Simulation,
    raft_bugs.Bug,
)
_add_command(
    "memtable",
    "The memtable and the row cache, with interleaved lookups, commits, flushes and failures.",
    memtable.Simulation,
    memtable.Bug,
)
_add_command(
    "keys",
    "Key maps and compaction in the real engine, with checkpoints and transactions at each isolation level.",
    keys.Simulation,
    keys.Bug,
)
_add_command(
    "prepared",
    "Prepared transactions in the real engine, with crashes, checkpoints and both ways of logging them.",
    prepared.Simulation,
    prepared.Bug,
)
_add_command(
    "groups",
    "Commits and reads over groups of nodes, with failovers, lost answers, bad clocks and coordinators that go away.",
    groups.Simulation,
    groups.Bug,
)
_add_command(
    "resharding",
    "Rows that move while they are in use, with failovers, deposed coordinators, and lost and late requests.",
    resharding.Simulation,
    resharding_faults.Bug,
)
_add_command(
    "restoring",
    "The home database and its groups, restored to one time although their clocks differ and jump.",
    restoring.Simulation,
    restoring.Bug,
)
_add_command(
    "archive",
    "A cluster's log on its way into a store, with failovers, crashes, outages, lost answers and steps back in time.",
    archive.Simulation,
    archive.Bug,
)

if __name__ == "__main__":
    main()
