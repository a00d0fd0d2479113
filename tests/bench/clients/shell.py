"""These benchmarks compare duckraft's shell with DuckDB's: the startup time, and the time to print a result."""

from __future__ import annotations

import os
import pty
import resource
import subprocess
import sys
import termios
import time
from contextlib import suppress
from pathlib import Path

import duckdb

from duckraft.shell.tour.flights import find_flights
from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import DUCKDB, EMBEDDED, Contestant
from tests.bench.harness.meters import timed

_PYTHON = Contestant("import duckdb", is_peer=True)
_ROWS, _REPEATS = 110_000, 4


def _command(contestant, sql):
    if contestant == _PYTHON:
        return [sys.executable, "-c", "import duckdb"]
    programs = Path(sys.executable).parent
    return (
        [programs / "duckdb", "-no-init", "-c", sql]
        if contestant.is_peer
        else [programs / "duckraft", "-c", sql]
    )


@benchmark(runs=11)
def start(bench):
    """Start the shell, run `select 1` and exit, with a warm page cache. Python's own import is the lower bound."""

    def run(one):
        quiet = {"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL}
        subprocess.run(_command(one, "select 1"), check=True, env=one.environment, **quiet)

    contestants = bench.contestants(DUCKDB, _PYTHON, EMBEDDED)
    for one in contestants:
        run(one)
    for one in bench.turns(contestants):
        bench.record("start to exit", one, timed(run, one), "s")


@benchmark(runs=5)
def output(bench):
    """Print a result of 110,000 rows as a table that fits a terminal.

    Each shell runs the query once and then several times, and the difference excludes the startup. Other load on the
    machine inflates the wall time, but not the CPU time.
    """
    folder = bench.enter_context(bench.scratch())
    file = folder / "first_flights.parquet"
    with duckdb.connect() as plain:
        plain.execute(f"COPY (FROM '{find_flights(folder).paths['flights']}' LIMIT {_ROWS}) TO '{file}'")
    query, contestants = f"FROM '{file}';", bench.contestants(DUCKDB, EMBEDDED)
    for one in contestants:
        _run_on_terminal(one, query)
    for one in bench.turns(contestants):
        once, repeated = _run_on_terminal(one, query), _run_on_terminal(one, query * (1 + _REPEATS))
        for figure, once_s in once.items():
            bench.record(figure, one, 1000 * (repeated[figure] - once_s) / _REPEATS, "ms")


def _run_on_terminal(contestant, sql):
    """Run a shell on a 50-line pseudo-terminal whose output is discarded, and return its seconds by their kind."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (50, 200))
    cpu_s, began_s = _children_cpu_s(), time.perf_counter()
    command = _command(contestant, sql)
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=theirs, env=contestant.environment
    ) as shell:
        os.close(theirs)
        with suppress(OSError):  # The shell has closed the other end.
            while os.read(ours, 1 << 16):
                pass
    os.close(ours)
    if shell.returncode:
        raise subprocess.CalledProcessError(shell.returncode, command)
    return {"CPU time": _children_cpu_s() - cpu_s, "wall time": time.perf_counter() - began_s}


def _children_cpu_s():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
