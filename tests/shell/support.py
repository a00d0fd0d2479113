"""The shell's tests run the command-line program as a process, and query nodes."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from duckraft.engine.errors import OperationalError
from duckraft.shell.cluster import probe

TIMEOUT_S = 60.0
"""This timeout is generous, so that a busy machine does not fail a test."""
_RETRYABLE_SQLSTATES = ("57P03", "40001")
"""These SQLSTATEs mean that a statement had no effect, because there was no primary or it was lost."""

ROOT = Path(__file__).resolve().parents[2]


def environment() -> dict[str, str]:
    """Return a subprocess environment in which duckraft is importable and no terminal variables are set."""
    clean = {name: value for name, value in os.environ.items() if name not in ("COLUMNS", "NO_COLOR", "TERM")}
    clean["PYTHONPATH"] = str(ROOT / "tests" / "_importroot")
    return clean


def command_line(*arguments: str) -> list[str]:
    """Return the argument list that starts the duckraft shell with these arguments."""
    return [sys.executable, "-m", "duckraft.shell", *arguments]


def run_process(
    arguments: Sequence[str], stdin: str | bytes = "", cwd: Path | None = None
) -> subprocess.CompletedProcess[str]:
    """Run the duckraft shell as a subprocess with this input, and return its exit code and output."""
    data = stdin.encode() if isinstance(stdin, str) else stdin
    done = subprocess.run(
        command_line(*arguments),
        input=data,
        capture_output=True,
        env=environment(),
        cwd=cwd,
        timeout=60,
        check=False,
    )
    return subprocess.CompletedProcess(done.args, done.returncode, done.stdout.decode(), done.stderr.decode())


def ask(address: str, sql: str) -> list[list[Any]]:
    """Run a statement on the node at an address, and return its rows. Raises OperationalError.

    It is retried if it had no effect for lack of a primary, since a busy machine may stall nodes for seconds.
    """
    ends_at = time.monotonic() + TIMEOUT_S
    while True:
        try:
            return probe.query_node(address, sql, TIMEOUT_S)
        except OperationalError as error:
            if error.sqlstate not in _RETRYABLE_SQLSTATES or time.monotonic() > ends_at:
                raise
        time.sleep(0.05)
