"""This fuzzer tests the privilege checks: `python -m tests.faults.privileges --statements 100000 --seed 1`."""

from __future__ import annotations

import sys

import click

from .guards import GUARDS
from .runner import run_parallel


@click.command()
@click.option("--statements", default=10_000, show_default=True, type=click.IntRange(min=1))
@click.option("--seed", default=1, show_default=True)
@click.option("--first", default=0, show_default=True, help="The number of the first series.")
@click.option("--workers", default=2, show_default=True, type=click.IntRange(min=1), help="Processes.")
@click.option(
    "--without", "taken_out", multiple=True, type=click.Choice(list(GUARDS)), help="Take out this guard."
)
def main(statements: int, seed: int, first: int, workers: int, taken_out: tuple[str, ...]) -> None:
    """Run statements as an unprivileged user, and search the responses for secrets; exit 1 on a leak."""
    report = run_parallel(seed, first, statements, workers, taken_out)
    click.echo(str(report))
    sys.exit(1 if report.findings else 0)


if __name__ == "__main__":
    main()
