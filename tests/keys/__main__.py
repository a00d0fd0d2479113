"""`python -m tests.keys` searches for duplicate keys and lost updates."""

from __future__ import annotations

import shutil
import sys
import tempfile
from pathlib import Path

import click

from .runner import run


@click.command()
@click.option(
    "--statements", default=20_000, show_default=True, help="How many, without BEGIN, COMMIT and the like."
)
@click.option(
    "--kill-every", default=5000, show_default=True, help="The mean number of statements per SIGKILL."
)
@click.option(
    "--seed", default=1, show_default=True, help="It fixes the statements, but not their interleaving."
)
@click.option("--burst", default=8, show_default=True, help="Cheap point statements after each transaction.")
def main(statements, kill_every, seed, burst):
    """Run statements with colliding keys in four sessions, with compactions, checkpoints, DDL and SIGKILLs.

    Every use of a key map is checked against a scan. After a fault, the database's directory is kept.
    """

    def show(ledger):
        click.echo(", ".join(f"{count} {what}" for what, count in sorted(ledger.counts.items())))

    folder = Path(tempfile.mkdtemp(prefix="duckraft-keys-"))
    ledger = run(folder, seed, statements, kill_every, burst, show)
    if ledger.faults:
        show(ledger)
        sys.exit("\n".join([*ledger.faults, f"The database is in {folder}."]))
    shutil.rmtree(folder)
    click.echo("No duplicate and no lost update.")


if __name__ == "__main__":
    main()
