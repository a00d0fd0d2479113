"""Printing 110,000 flights: the shell beside DuckDB's own, into files and on a terminal.

Each program runs the same query over the same Parquet file, once and several times. What each time more costs is the
printing; what remains of the first is the start of the program, which `python -m tests.bench start` looks at.
Processor times of the programs are told beside the wall times, since other work on the machine makes only these longer.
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
_TIMES = 4
ALLOWED = 2.0
"""The most processor time that the shell may take, in times of DuckDB's."""


@dataclass(frozen=True)
class _Case:
    """One way to print. Both lists are the options of a program."""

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
    """Print the medians. Returns for each case the processor time of a statement, in DuckDB's shell and in ours."""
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
                    wall, cpu = _measured([*command, "-c", query], case.on_terminal)
                    more_wall, more_cpu = _measured([*command, "-c", query * (1 + _TIMES)], case.on_terminal)
                    seconds[name].append(((more_wall - wall) / _TIMES, (more_cpu - cpu) / _TIMES, wall))
            medians = {
                name: [statistics.median(one) for one in zip(*all_, strict=True)]
                for name, all_ in seconds.items()
            }
            ratio = medians["duckraft"][1] / medians["duckdb"][1]
            found[key] = medians["duckdb"][1], medians["duckraft"][1]
            for name, (wall, cpu, whole) in medians.items():
                told = f"  {ratio:.2f} × DuckDB's processor time" if name == "duckraft" else ""
                click.echo(f"{case.name:<27} {name:<9} {wall:6.3f} s {cpu:6.3f} s   {whole:6.3f} s{told}")
    return found


def _flights(folder: Path) -> Path:
    """A Parquet file with the first flights."""
    file = folder / "flights.parquet"
    with duckdb.connect() as plain:
        source = find_flights(folder).paths["flights"]
        plain.execute(f"COPY (FROM '{source}' LIMIT {_ROWS}) TO '{file}'")
    return file


def _measured(command: list[str], on_terminal: bool) -> tuple[float, float]:
    """Wall and processor time of a program whose rows go to a file or a terminal, in seconds."""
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
    """Run it on a terminal of 50 lines that takes everything at once."""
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
