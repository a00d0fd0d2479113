"""`python -m tests.faults.replay` searches for writes that WAL replay gets wrong, and exits with 1 if it finds one."""

from __future__ import annotations

import logging
import math
import time

import click

from tests.faults.keys.runner import LAYOUTS

from .search import Tally, run_seed


@click.command()
@click.option("--seconds", default=60.0, show_default=True, help="How long; with 0, one whole seed is run.")
@click.option("--seed", default=0, show_default=True, help="The first seed; the next ones follow.")
@click.option("--changes", default=150, show_default=True, help="How many for each seed.")
@click.option("--layout", default="embedded", show_default=True, type=click.Choice(LAYOUTS))
def main(seconds: float, seed: int, changes: int, layout: str) -> None:
    """Run random writes during catalog scans, and compare what is recovered from the WAL with the original.

    An embedded database is copied, and in the other layouts one node or all get SIGKILL. A subscriber, the replicas
    and a restore are compared too.
    """
    # Each copy reports that it will not write to the archive of its original.
    logging.getLogger("duckraft.archive").addFilter(lambda record: "was copied" not in record.getMessage())
    tally, faults, first = Tally(), 0, seed
    end = time.monotonic() + seconds
    while seed == first or time.monotonic() < end:
        fault = run_seed(seed, changes, tally, layout, end if seconds else math.inf)
        if fault is not None:
            faults += 1
            click.echo(f"{fault}\n")
        seed += 1
    for reason, count in tally.reasons.most_common():
        click.echo(f"{count:6} × {reason}")
    click.echo(f"{seed - first} seeds: {tally}; {faults} faults")
    raise SystemExit(1 if faults else 0)


if __name__ == "__main__":
    main()
