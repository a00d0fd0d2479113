"""`python -m tests.comparisons.row_security` compares policies with PostgreSQL's, or searches for leaks."""

from __future__ import annotations

import sys

import click

from .comparison import compare
from .layouts import LAYOUTS, deployed
from .leaks import search

_TRIALS = {"compare": compare, "leaks": search}


@click.command()
@click.argument("trial", type=click.Choice(list(_TRIALS)))
@click.option("--layout", default="server", show_default=True, type=click.Choice(LAYOUTS))
@click.option("--statements", default=5000, show_default=True)
@click.option("--seed", default=1, show_default=True)
def main(trial, layout, statements, seed):
    """Check row-level security; exit 1 if there is a finding."""
    with deployed(layout) as database:
        report = _TRIALS[trial](database, seed, statements)
    click.echo(str(report))
    sys.exit(bool(report.findings))


if __name__ == "__main__":
    main()
