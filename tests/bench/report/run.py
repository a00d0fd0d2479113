"""The report runs the main benchmarks, and compares each with its goal and with an earlier revision.

The current benchmarks measure both revisions back to back, each in its own process. A row is printed as soon as it is
known. If a benchmark fails, its output is shown and the others continue.

`rows.py` defines the measurements, and `page.py` updates the manual.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import click

from . import page
from .rows import ROWS, Measurement, Row

ROOT = Path(__file__).parents[3]

_IMPORT_ROOT = "tests/_importroot"
_PRODUCT = ("engine", "proxy", "shell", _IMPORT_ROOT)
_REGRESSION_FACTOR = 1.05
"""A result counts as a regression if it exceeds the earlier one by this factor."""
_LAST_LINES = 12


def run(names: Sequence[str], before: str | None, *, write: bool, verbose: bool) -> bool:
    """Run the named benchmarks, print a Markdown table, and return whether all could be measured.

    `before` is a git revision to compare with. `write` also updates the manual, and `verbose` shows the benchmarks'
    output.
    """
    with tempfile.TemporaryDirectory(prefix="duckraft-report-") as place:
        products = (
            {"Now": ROOT} if before is None else {"Before": check_out(before, Path(place)), "Now": ROOT}
        )
        click.echo(f"{page.machine()}\n")
        click.echo(page.heading(["What", *products, "Goal", "", page.COMMAND]))
        all_measured = True
        for name in names:
            row = ROWS[name]
            results = [measure(name, product, verbose=verbose) for product in products.values()]
            texts = ["failed" if result is None else result.text for result in results]
            status = verdict(row, results[-1], None if before is None else results[0])
            click.echo(page.line([row.what, *texts, row.goal_text, status, f"`{row.command}`"]))
            if write and results[-1] is not None:
                page.write(ROOT / "docs" / "performance.md", row, results[-1])
            all_measured = all_measured and None not in results
    return all_measured


def verdict(row: Row, now: Measurement | None, before: Measurement | None) -> str:
    """Return a text that says whether a result has reached or missed its goal, and whether it has regressed."""
    if now is None:
        return ""
    words = []
    if row.goal is not None:
        words.append("reached" if now.value <= row.goal and now.worst <= row.worst else "missed")
    if before is not None and now.value > before.value * _REGRESSION_FACTOR:
        words.append("worse")
    return ", ".join(words)


def check_out(revision: str, folder: Path) -> Path:
    """Extract duckraft's source at a git revision into a folder, and return it. Raises click.ClickException."""
    command = ["git", "archive", "--end-of-options", revision, *_PRODUCT]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        raise click.ClickException(f"git has no product at {revision}: {archive.stderr.decode().strip()}")
    subprocess.run(["tar", "-x", "-C", str(folder)], input=archive.stdout, check=True)
    return folder


def measure(name: str, product: Path, *, verbose: bool) -> Measurement | None:
    """Run one benchmark in a subprocess against the source in a folder, and return its result.

    If it fails, print the end of its output and return None.
    """
    # Without cached bytecode, the source would be compiled at each start.
    environment = {key: value for key, value in os.environ.items() if key != "PYTHONDONTWRITEBYTECODE"}
    environment["PYTHONPATH"] = str(product / _IMPORT_ROOT)
    with tempfile.NamedTemporaryFile(suffix=".json") as file:
        done = subprocess.run(
            [sys.executable, "-m", "tests.bench.report.rows", name, file.name],
            cwd=ROOT,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        if verbose or done.returncode:
            lines = done.stdout.splitlines()
            click.echo("\n".join(lines if verbose else lines[-_LAST_LINES:]), err=True)
        return None if done.returncode else Measurement(**json.load(file))
