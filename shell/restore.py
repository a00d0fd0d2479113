"""`duckraft restore` performs point-in-time recovery from an archive into a new directory.

`duckraft.engine.restore` performs the restore, and `cluster/` bootstraps a cluster from the result.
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
    from duckraft.engine.api import Restoration, SalvageReport

ARCHIVING_IS_OFF = (
    "Archiving is off in the copy. When it replaces the original, use SET GLOBAL archive to start a new "
    "timeline."
)


@click.command("restore", context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100})
@click.argument("archive")
@click.argument("path", metavar="[DIR]", required=False, type=click.Path(path_type=Path))
@click.option(
    "--to",
    metavar="TIME|TRANSACTION",
    help="Recovery target: a time, such as '2026-03-01 12:00' or '10 minutes ago', or the last transaction to "
    "restore.  [default: the end of the archive]",
)
@click.option("--before", metavar="TRANSACTION", help="Stop just before this transaction.")
@click.option("--follow", is_flag=True, help="Create a standby that follows the archive until PROMOTE.")
@click.option(
    "--salvage",
    is_flag=True,
    help="Omit and list the transactions that cannot be replayed.",
)
@click.option("--timeline", metavar="NAME", help="Timeline to use if several contain the recovery target.")
@click.option(
    "--key-file", type=click.Path(), metavar="FILE", help="File with the encryption key of the archive."
)
@click.option(
    "--list", "lists", is_flag=True, help="List the recoverable time ranges without restoring anything."
)
@click.option("--threads", type=click.IntRange(min=1), metavar="N", help="Number of DuckDB threads.")
@click.option("--memory-limit", metavar="TEXT", help="DuckDB memory limit, such as 4GB.")
def restore_command(
    archive: str,
    path: Path | None,
    to: str | None,
    before: str | None,
    follow: bool,
    salvage: bool,
    timeline: str | None,
    key_file: str | None,
    lists: bool,
    threads: int | None,
    memory_limit: str | None,
) -> int:
    """Restore a database or a cluster into the new directory DIR.

    ARCHIVE is the directory or s3://bucket/prefix that was given to SET GLOBAL archive. It is not modified. Users,
    privileges, alerts and settings are restored too. Use SHOW COMMITS to find transaction IDs.
    """
    if lists and (path is not None or to is not None or before is not None):
        raise click.UsageError("--list cannot be combined with DIR, --to or --before.")
    if not lists and path is None:
        raise click.UsageError(
            "Specify a new directory after the archive, or use --list to see its contents."
        )
    if to is not None and before is not None:
        raise click.UsageError("Specify --to or --before, not both.")
    if follow and (lists or to is not None or before is not None):
        raise click.UsageError("--follow cannot be combined with --list, --to or --before.")
    # Imported lazily: it is slow to load.
    from duckraft.engine.api import restore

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
                salvage=salvage,
                timeline=timeline,
                key_file=key_file,
                threads=threads,
                memory_limit=memory_limit,
            )
            _print_summary(done, time.monotonic() - began_s, follows=follow)
    except Error as error:
        print(describe(error), file=sys.stderr)
        return exit_codes.USAGE if isinstance(error, DataError) else exit_codes.NO_DATABASE
    return exit_codes.SUCCESS


def _list(archive: str, timeline: str | None, key_file: str | None) -> None:
    """Print a table of an archive's base backups, with the time range that each can restore."""
    from duckraft.engine.api import list_backups
    from duckraft.engine.data_api import format_time

    rows = [
        (
            backup.timeline,
            backup.group,
            f"{backup.base.size_bytes / 1e6:,.1f} MB",
            format_time(backup.base.end_us),
            format_time(backup.until_us),
        )
        for backup in list_backups(archive, timeline=timeline, key_file=key_file)
    ]
    print_table([("timeline", "group", "base backup", "from", "to"), *rows])


def _print_summary(done: Restoration, took_s: float, *, follows: bool) -> None:
    """Print what was restored and to which point in time, and the commands that run the copy."""
    from duckraft.engine.data_api import format_time

    place = shlex.quote(str(done.path))
    what = f"the cluster with replication groups {', '.join(done.groups)}" if done.groups else "the database"
    print(f"Restored {what} as of {format_time(done.time_us)} into {place}.")
    print(
        f"Applied a base backup and {done.commits:,} commits from timeline {done.timeline} in {took_s:.1f} s."
    )
    if done.held_back_by:
        print(
            f"The archive of group {done.held_back_by} ends at that point; other groups have later commits."
        )
    if done.salvage is not None:
        print_salvage_report(done.salvage, done.path)
    print(
        "This is a standby: while running, it follows the archive and rejects writes until PROMOTE."
        if follows
        else ARCHIVING_IS_OFF
    )
    print_next_steps(done.path, has_groups=bool(done.groups))


def print_salvage_report(report: SalvageReport, path: Path) -> None:
    """Print the records that a salvage has not replayed as logged, and the tables that this affects."""
    from duckraft.engine.api import REPORT_NAME

    if not report.records:
        print("Every record was replayed. Nothing was left out.")
        return
    rows = [
        (
            f"{record.database} {record.position}".lstrip(),
            record.outcome.value,
            ", ".join(dict.fromkeys(f"{each.verb} {each.table}" for each in record.statements)),
            ", ".join(dict.fromkeys(str(each.shard) for each in record.statements)),
            record.reason,
        )
        for record in report.records
    ]
    print_table([("record", "outcome", "statements", "shards", "reason"), *rows])
    for table in report.tables:
        print(f"Table {table.table}{f' in {table.database}' if table.database else ''}: {table.problem}.")
    print(f"The SQL and parameters of these statements are in {shlex.quote(str(path / REPORT_NAME))}.")


def print_next_steps(path: Path, *, has_groups: bool) -> None:
    """Print the commands that run a copy."""
    from duckraft.engine.consensus.api import home_in

    place = shlex.quote(str(path))
    next_steps = [
        ("Run as a local cluster:", f"duckraft cluster up --nodes 3 --from {place}"),
        ("Run as the first node of a cluster:", f"duckraft start --name n1 --data DIR --from {place}"),
    ]
    if not has_groups:  # Replication groups need a cluster, even if it has only one node.
        next_steps.insert(0, ("Run as a single server:", f"duckraft serve {shlex.quote(str(home_in(path)))}"))
    print_table(next_steps)
