"""This benchmark compares how fast duckraft's and DuckDB's shells print 110,000 rows to a file or a terminal.

Each shell runs the same query on the same Parquet file, first once and then several times. The cost of each extra
statement is the cost of printing. The rest is startup, which `python -m tests.bench start` measures. CPU time is
reported as well as wall time, since other load on the machine inflates only the latter.
"""

from __future__ import annotations

import os
import pty
import resource
import statistics
import struct
import subprocess
import sys
import tempfile
import termios
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass
from fcntl import ioctl
from pathlib import Path

import click
import duckdb

from duckraft.shell.tour.flights import find_flights

_ROWS = 110_000
_REPEATS = 4
MAX_CPU_RATIO = 2.0
"""The shell may use at most this multiple of DuckDB's CPU time."""


@dataclass(frozen=True)
class _Case:
    """A case is one output format and destination, with the command-line options of each shell."""

    name: str
    duckdb: list[str]
    duckraft: list[str]
    on_terminal: bool = False


CASES = {
    "csv": _Case("csv to a file", ["-csv"], ["--format", "csv"]),
    "json": _Case("json to a file", ["-json"], ["--format", "json"]),
    "markdown": _Case("markdown to a file", ["-markdown"], ["--format", "markdown"]),
    "box": _Case("box to a file", ["-box"], ["--format", "box"]),
    "table": _Case("table that fits a terminal", [], [], on_terminal=True),
    "terminal": _Case("csv on a terminal", ["-csv"], ["--format", "csv"], on_terminal=True),
}


def run(runs: int, cases: Sequence[str]) -> dict[str, tuple[float, float]]:
    """Print the median times, and return each case's CPU seconds per statement as (DuckDB, duckraft)."""
    bin_path = Path(sys.executable).parent
    found: dict[str, tuple[float, float]] = {}
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as folder:
        query = f"FROM '{_flights(Path(folder))}';"
        click.echo(
            f"{_ROWS:,} rows, medians of {runs} runs in turn: a statement in a running shell (wall, processor),"
        )
        click.echo("and the whole program with one statement (wall)\n")
        for key in cases:
            case = CASES[key]
            commands = {
                "duckdb": [str(bin_path / "duckdb"), "-no-init", *case.duckdb],
                "duckraft": [str(bin_path / "duckraft"), *case.duckraft],
            }
            seconds: dict[str, list[tuple[float, float, float]]] = {name: [] for name in commands}
            for _ in range(runs):
                for name, command in commands.items():
                    wall, cpu = _time_command([*command, "-c", query], case.on_terminal)
                    more_wall, more_cpu = _time_command(
                        [*command, "-c", query * (1 + _REPEATS)], case.on_terminal
                    )
                    seconds[name].append(((more_wall - wall) / _REPEATS, (more_cpu - cpu) / _REPEATS, wall))
            medians = {
                name: [statistics.median(one) for one in zip(*all_, strict=True)]
                for name, all_ in seconds.items()
            }
            ratio = medians["duckraft"][1] / medians["duckdb"][1]
            found[key] = medians["duckdb"][1], medians["duckraft"][1]
            for name, (wall, cpu, whole) in medians.items():
                suffix = f"  {ratio:.2f} × DuckDB's processor time" if name == "duckraft" else ""
                click.echo(f"{case.name:<27} {name:<9} {wall:6.3f} s {cpu:6.3f} s   {whole:6.3f} s{suffix}")
    return found


def _flights(folder: Path) -> Path:
    """Write the first rows of the flights data set to a Parquet file, and return its path."""
    file = folder / "flights.parquet"
    with duckdb.connect() as plain:
        source = find_flights(folder).paths["flights"]
        plain.execute(f"COPY (FROM '{source}' LIMIT {_ROWS}) TO '{file}'")
    return file


def _time_command(command: list[str], on_terminal: bool) -> tuple[float, float]:
    """Run a program with its output going to a file or a terminal, and return its (wall, CPU) seconds."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    start = time.perf_counter()
    if on_terminal:
        _run_on_terminal(command)
    else:
        with tempfile.TemporaryFile() as file:
            subprocess.run(command, check=True, stdin=subprocess.DEVNULL, stdout=file)
    wall = time.perf_counter() - start
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return wall, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def _run_on_terminal(command: list[str]) -> None:
    """Run a program on a 50-line pseudo-terminal whose output is discarded as it arrives."""
    ours, theirs = pty.openpty()
    ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 50, 200, 0, 0))

    def read() -> None:
        try:
            while os.read(ours, 1 << 16):
                pass
        except OSError:  # The other end is closed.
            pass

    reader = threading.Thread(target=read)
    reader.start()
    try:
        subprocess.run(command, check=True, stdin=subprocess.DEVNULL, stdout=theirs)
    finally:
        os.close(theirs)
        reader.join()
        os.close(ours)
