"""`python -m tests.faults.keys` searches for duplicate keys, lost updates and wrong views."""

from __future__ import annotations

import math
import shutil
import sys
import tempfile
from pathlib import Path

import click

from .runner import LAYOUTS, run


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
@click.option("--layout", default="embedded", show_default=True, type=click.Choice(LAYOUTS))
@click.option("--seconds", default=math.inf, help="Also stop with the first SIGKILL after this long.")
def main(statements, kill_every, seed, burst, layout, seconds):
    """Run statements with colliding keys in four sessions, with compactions, checkpoints, DDL and SIGKILLs.

    Single-row statements are mixed with batches of up to 200 rows in every form. In an embedded database, every use of
    a key map is checked against a scan. In the other layouts, SIGKILL hits one node or all, and the sessions use both
    the native protocol and PostgreSQL's. Other sessions scan the catalog. A subscriber, the replicas and a restore are
    compared with the tables. After a fault, the directory with the data and the nodes' logs is kept.
    """

    def show(ledger):
        click.echo(", ".join(f"{count} {what}" for what, count in sorted(ledger.counts.items())))

    folder = Path(tempfile.mkdtemp(prefix="duckraft-keys-"))
    ledger = run(folder, seed, statements, kill_every, burst, show, layout, seconds)
    show(ledger)
    if ledger.faults:
        sys.exit("\n".join([*ledger.faults, f"The database is in {folder}."]))
    shutil.rmtree(folder)
    click.echo("No duplicate, no lost update and no wrong view.")


if __name__ == "__main__":
    main()
