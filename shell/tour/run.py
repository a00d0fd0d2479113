"""The tour starts a cluster, shows the chapters and cleans up.

Without a terminal, the tour prints plain text, never pauses, and exits with 0 on success. Whatever happens, the
processes and directory of its temporary cluster are removed at the end.
"""

from __future__ import annotations

import io
import shlex
import sys
import tempfile
from collections.abc import Collection
from contextlib import closing, redirect_stdout
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.errors import Error

from .. import exit_codes
from ..messages import coloured, describe
from .chapters import chapters
from .flights import FlightFiles, FlightsMissingError, find_flights
from .guide import Guide
from .page import page_for_standard_output

if TYPE_CHECKING:
    from .tour_cluster import TourCluster


def run_tour(shards: int, path: Path | None, pause: bool, chosen: Collection[int] = ()) -> int:
    """Start a local three-node cluster, run the guided tour on it, stop it, and return the exit code.

    `path` is a new or empty directory for the cluster, or None for a temporary one. `pause` waits for Enter between
    chapters in a terminal. `chosen` lists the chapter numbers to show, and is empty for all.
    """
    if path is not None and path.exists() and any(path.iterdir()):
        return _refuse(f"{path} is not empty: the tour needs a new or empty directory for its cluster")
    from .tour_cluster import TourCluster

    with tempfile.TemporaryDirectory(prefix="duckraft-tour-") as scratch_name:
        scratch = Path(scratch_name)
        try:
            files = find_flights(scratch)
        except FlightsMissingError as error:
            return _refuse(str(error))
        try:
            with TourCluster(path or scratch / "cluster", keeps=path is not None) as cluster:
                _show(cluster, files, shards, chosen, pause and _is_interactive())
        except Error as error:
            print(coloured(describe(error), sys.stderr), file=sys.stderr)
            return exit_codes.SQL_ERROR
    page_for_standard_output().why(_closing_message(path))
    return exit_codes.SUCCESS


def _show(
    cluster: TourCluster, files: FlightFiles, shards: int, chosen: Collection[int], pause: bool
) -> None:
    """Show the chosen chapters, and silently run the skipped ones before them. Raises errors.Error."""
    page = page_for_standard_output()
    page.title("A tour of duckraft: a table that keeps changing, a dashboard, and a node that fails.")
    is_first = True
    with closing(Guide(cluster, page)) as guide:
        for number, chapter in enumerate(chapters(files, shards)[: max(chosen, default=None)], 1):
            if chosen and number not in chosen:
                page.outcome(f"running chapter {number} without output: {chapter.title}")
                with redirect_stdout(io.StringIO()):
                    guide.show(number, chapter)
                continue
            if pause and not is_first:
                input("\nPress Enter for the next chapter, or Ctrl-C to quit ")
            guide.show(number, chapter)
            is_first = False


def _closing_message(path: Path | None) -> str:
    """Return the tour's last message: how to restart the kept cluster, or that the cluster was removed."""
    if path is not None:
        folder = shlex.quote(str(path))
        return (
            f"The cluster was kept in {path}. To start it again and run your own queries: duckraft cluster up "
            f"--dir {folder}"
        )
    return "End of the tour. The cluster was removed. To keep it next time: duckraft tour --path flights"


def _refuse(message: str) -> int:
    """Print why the tour cannot start to standard error, and return the usage exit code."""
    print(coloured(f"ERROR: {message}", sys.stderr), file=sys.stderr)
    return exit_codes.USAGE


def _is_interactive() -> bool:
    """Return whether both standard input and standard output are terminals."""
    return sys.stdin.isatty() and sys.stdout.isatty()
