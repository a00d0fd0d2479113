"""`python -m tests.replay` searches for writes that WAL replay gets wrong, and exits with 1 if it finds one."""

from __future__ import annotations

import time

import click

from .search import Tally, run_seed


@click.command()
@click.option(
    "--seconds", default=60.0, show_default=True, help="How long; a seed that was begun is finished."
)
@click.option("--seed", default=0, show_default=True, help="The first seed; the next ones follow.")
@click.option("--changes", default=150, show_default=True, help="How many for each seed.")
def main(seconds: float, seed: int, changes: int) -> None:
    """Run random writes, and compare copies recovered from the WAL with the original."""
    tally, faults, first = Tally(), 0, seed
    end = time.monotonic() + seconds
    while seed == first or time.monotonic() < end:
        fault = run_seed(seed, changes, tally)
        if fault is not None:
            faults += 1
            click.echo(f"{fault}\n")
        seed += 1
    click.echo(f"{seed - first} seeds: {tally}; {faults} faults")
    raise SystemExit(1 if faults else 0)


if __name__ == "__main__":
    main()
