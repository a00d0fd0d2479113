"""This command creates the documentation's screenshots.

`python -m tests.docs.screenshots page` takes those of the dashboard, and `shell` the rest.
"""

from __future__ import annotations

import click

from . import page, shell


@click.group()
def pictures() -> None:
    """Take screenshots for docs/images."""


pictures.add_command(click.Command("page", callback=page.take, help=page.take.__doc__))
pictures.add_command(click.Command("shell", callback=shell.take, help=shell.take.__doc__))

if __name__ == "__main__":
    pictures()
