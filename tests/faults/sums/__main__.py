"""`python -m tests.faults.sums` searches for torn and stale reads."""

from __future__ import annotations

import shutil
import sys
import tempfile
from pathlib import Path

import click

from tests.faults.keys.runner import LAYOUTS

from .runner import run


@click.command()
@click.option("--layout", default="embedded", show_default=True, type=click.Choice(LAYOUTS))
@click.option(
    "--seconds", default=60.0, show_default=True, help="Stop with the first SIGKILL after this long."
)
@click.option("--kill-every", default=300, show_default=True, help="The mean number of commits per SIGKILL.")
@click.option(
    "--seed", default=1, show_default=True, help="It fixes the statements, but not their interleaving."
)
@click.option(
    "--readers", default=8, show_default=True, help="Admission control queues those without a slot."
)
def main(layout, seconds, kill_every, seed, readers):
    """Check sums that concurrent batches and point writes preserve, beside compactions, DDL and SIGKILLs.

    Sessions read by tenant, by key, over all shards and through an incremental view. A read is torn if it has a wrong
    sum or count, and stale if it lacks a write that was acknowledged before it began. After a fault, the directory with
    the data and the nodes' logs is kept.
    """

    def show(ledger):
        click.echo(", ".join(f"{count} {what}" for what, count in sorted(ledger.counts.items())))

    folder = Path(tempfile.mkdtemp(prefix="duckraft-sums-"))
    ledger = run(folder, seed, kill_every, readers, layout, seconds=seconds, progress=show)
    show(ledger)
    if ledger.faults:
        sys.exit("\n".join([*ledger.faults, f"The database is in {folder}."]))
    shutil.rmtree(folder)
    click.echo("No torn read and no stale read.")


if __name__ == "__main__":
    main()
