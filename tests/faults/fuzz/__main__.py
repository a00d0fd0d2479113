"""This command fuzzes the wire protocols: `python -m tests.faults.fuzz postgres --cases 100000 --seed 1`."""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path

import click

from .dialects import DIALECTS
from .runner import run, server_process


@click.command()
@click.argument("protocol", type=click.Choice(sorted(DIALECTS)))
@click.option("--cases", default=10_000, show_default=True, type=click.IntRange(min=1))
@click.option("--seed", default=1, show_default=True)
@click.option("--first", default=0, show_default=True, help="The number of the first case.")
@click.option("--clients", default=16, show_default=True, type=click.IntRange(min=1), help="At a time.")
@click.option("--guarded", is_flag=True, help="Everybody must log in.")
def main(protocol: str, cases: int, seed: int, first: int, clients: int, guarded: bool) -> None:
    """Send bad input to a server, and print the findings; exit 1 if there are any."""
    with (
        tempfile.TemporaryDirectory() as folder,
        server_process(protocol, Path(folder), guarded=guarded) as server,
    ):
        numbers = range(first, first + cases)
        report = run(DIALECTS[protocol], seed, numbers, clients, server, patient=True)
    click.echo(str(report))
    sys.exit(1 if report.findings else 0)


if __name__ == "__main__":
    main()
