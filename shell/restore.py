"""`duckraft restore`: a database or cluster as of some moment, out of its archive and into a new directory.

Leaves to others: restoring (`duckraft.engine.restore`), founding a cluster with it (`cluster/`).
"""

from __future__ import annotations

import shlex
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING

import click

from duckraft.engine.errors import DataError, Error

from . import exit_codes
from .messages import describe, print_table

if TYPE_CHECKING:
    from duckraft.engine.backup.clusters import Restoration


@click.command("restore", context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100})
@click.argument("archive")
@click.argument("path", metavar="[DIR]", required=False, type=click.Path(path_type=Path))
@click.option(
    "--to",
    metavar="TIME|TRANSACTION",
    help="A time, such as '2026-03-01 12:00' or '10 minutes ago', or the last transaction that is wanted.  "
    "[default: all that the archive has]",
)
@click.option("--before", metavar="TRANSACTION", help="The first transaction that is not wanted.")
@click.option("--follow", is_flag=True, help="Make a standby, which follows the archive until PROMOTE.")
@click.option("--timeline", metavar="NAME", help="Which one, where several have the moment.")
@click.option("--key-file", type=click.Path(), metavar="FILE", help="With which the archive is encrypted.")
@click.option("--list", "lists", is_flag=True, help="Restore nothing; tell which moments the archive has.")
@click.option("--threads", type=click.IntRange(min=1), metavar="N", help="Threads of DuckDB.")
@click.option("--memory-limit", metavar="TEXT", help="Memory of DuckDB, such as 4GB.")
def restore_command(
    archive: str,
    path: Path | None,
    to: str | None,
    before: str | None,
    follow: bool,
    timeline: str | None,
    key_file: str | None,
    lists: bool,
    threads: int | None,
    memory_limit: str | None,
) -> int:
    """Restore a database or a cluster into the new directory DIR.

    ARCHIVE is a directory or s3://bucket/prefix, as it was given to SET GLOBAL archive; it is only read. Users, grants,
    alerts and settings come back, too. SHOW COMMITS tells the ids of transactions.
    """
    if lists and (path is not None or to is not None or before is not None):
        raise click.UsageError("--list restores nothing, and takes neither DIR nor a moment.")
    if not lists and path is None:
        raise click.UsageError("Name a new directory behind the archive, or ask what it has by --list.")
    if to is not None and before is not None:
        raise click.UsageError("Give --to or --before, not both.")
    if follow and (lists or to is not None or before is not None):
        raise click.UsageError(
            "--follow takes all that the archive has, and goes with neither --list nor a moment."
        )
    from duckraft.engine.restore import restore  # Late, since it takes long.

    began_s = time.monotonic()
    try:
        if path is None:
            _list(archive, timeline, key_file)
        else:
            done = restore(
                *(archive, path),
                to=to,
                before=before,
                follow=follow,
                timeline=timeline,
                key_file=key_file,
                threads=threads,
                memory_limit=memory_limit,
            )
            _tell(done, time.monotonic() - began_s, follows=follow)
    except Error as error:
        print(describe(error), file=sys.stderr)
        return exit_codes.USAGE if isinstance(error, DataError) else exit_codes.NO_DATABASE
    return exit_codes.FINE


def _list(archive: str, timeline: str | None, key_file: str | None) -> None:
    from duckraft.engine.archive.timeline import shown
    from duckraft.engine.restore import list_backups

    rows = [
        (
            one.timeline,
            one.group,
            f"{one.base.size_bytes / 1e6:,.1f} MB",
            shown(one.base.end_us),
            shown(one.until_us),
        )
        for one in list_backups(archive, timeline=timeline, key_file=key_file)
    ]
    print_table([("timeline", "group", "base backup", "from", "to"), *rows])


def _tell(done: Restoration, took_s: float, *, follows: bool) -> None:
    from duckraft.engine.archive.timeline import shown
    from duckraft.engine.coordination.outline import home_in

    place = shlex.quote(str(done.path))
    what = f"the cluster with its groups {', '.join(done.groups)}" if done.groups else "the database"
    print(f"Restored {what} as of {shown(done.time_us)} into {place}.")
    print(
        f"It took {took_s:.1f} s: a base backup and {done.commits:,} commits of the timeline {done.timeline}."
    )
    if done.held_back_by:
        print(f"The archive of the group {done.held_back_by} ends there; others go on.")
    print(
        "It is a standby: while it runs it follows the archive, and takes no changes until PROMOTE."
        if follows
        else "The copy has no archive: SET GLOBAL archive begins a new timeline, once it takes the original's place."
    )
    ways = [
        ("As a cluster on this machine:", f"duckraft cluster up --nodes 3 --from {place}"),
        ("As the first node of any other:", f"duckraft start --name n1 --data DIR --from {place}"),
    ]
    if not done.groups:  # These need a cluster, though it be of one node.
        ways.insert(0, ("As one server:", f"duckraft serve {shlex.quote(str(home_in(done.path)))}"))
    print_table(ways)
