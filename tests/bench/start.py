"""This benchmark times `duckraft -c 'select 1'` from start to exit, and compares it with Python and DuckDB."""

from __future__ import annotations

import statistics
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import click

from .measure import time_interleaved


def run(runs: int) -> tuple[float, float]:
    """Print each command's median wall time with a warm page cache; return the seconds as (DuckDB, duckraft)."""
    commands = {
        "duckdb -c 'select 1'": [str(Path(sys.executable).with_name("duckdb")), "-no-init", "-c", "select 1"],
        "duckraft -c 'select 1'": [str(Path(sys.executable).with_name("duckraft")), "-c", "select 1"],
        "python -c pass": [sys.executable, "-c", "pass"],
        "python -c 'import duckdb'": [sys.executable, "-c", "import duckdb"],
    }
    contenders = {name: _process(command) for name, command in commands.items()}
    time_interleaved(contenders, 1)
    click.echo(f"Wall time from start to exit, median of {runs} runs in turn, warm disk:\n")
    medians = {name: statistics.median(values) for name, values in time_interleaved(contenders, runs).items()}
    for name, median in medians.items():
        click.echo(f"{name:<25} {median:6.3f} s")
    one, ours, *_ = medians.values()
    return one, ours


def _process(command: list[str]) -> Callable[[], object]:
    return lambda: subprocess.run(command, check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
