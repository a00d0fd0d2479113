"""`duckraft salvage` copies a database that cannot be opened past the WAL records that cannot be replayed.

`duckraft.proxy.node.salvage` makes the copy, and `restore.py` prints the result.
"""

from __future__ import annotations

import shlex
import sys
from pathlib import Path

import click

from duckraft.engine.errors import DataError, Error

from . import exit_codes
from .messages import describe
from .restore import ARCHIVING_IS_OFF, print_next_steps, print_salvage_report


@click.command("salvage", context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100})
@click.argument("sources", metavar="SOURCE...", nargs=-1, required=True, type=click.Path(path_type=Path))
@click.argument("path", metavar="DIR", type=click.Path(path_type=Path))
@click.option("--threads", type=click.IntRange(min=1), metavar="N", help="Number of DuckDB threads.")
@click.option("--memory-limit", metavar="TEXT", help="DuckDB memory limit, such as 4GB.")
def salvage_command(
    sources: tuple[Path, ...], path: Path, threads: int | None, memory_limit: str | None
) -> int:
    """Copy a database whose WAL cannot be replayed into the new directory DIR.

    The copy lacks the transactions that fail and those that depend on them, all of which are listed. SOURCE is the
    directory of a stopped database or server. For a cluster, stop all nodes and give all their data directories, or
    the directory of a local cluster. SOURCE is not modified. For an archive, use duckraft restore --salvage.
    """
    # Imported lazily: they are slow to load.
    from duckraft.engine.consensus.api import home_in
    from duckraft.proxy.node.salvage import salvage

    try:
        report = salvage(sources, path, threads=threads, memory_limit=memory_limit)
    except Error as error:
        print(describe(error), file=sys.stderr)
        return exit_codes.USAGE if isinstance(error, DataError) else exit_codes.NO_DATABASE
    print(f"Salvaged the database into {shlex.quote(str(path))}.")
    print_salvage_report(report, path)
    print(ARCHIVING_IS_OFF)
    print_next_steps(path, has_groups=home_in(path) != path)
    return exit_codes.SUCCESS
