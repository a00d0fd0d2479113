"""This benchmark runs pgbench's TPC-B-like script, four writes and a read, on `duckraft serve` and PostgreSQL.

`pgbench -i` fills both databases. Both are stored in the system's temporary directory and fsync each commit, and their
runs alternate.
"""

from __future__ import annotations

import re
import shutil
import statistics
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import click

from tests.proxy import postgresql

from .server_process import served

MODES = ("simple", "extended", "prepared")
"""pgbench sends a statement as plain text, with parameters, or as a prepared statement."""

MISSING = (
    "this needs PostgreSQL's server and pgbench: `apt install postgresql`, or"
    " `micromamba create -p FOLDER -c conda-forge postgresql` and FOLDER/bin in PATH"
)

_RATE = re.compile(r"^tps = ([0-9.]+)", re.MULTILINE)
_FAILED = re.compile(r"^number of failed transactions: (\d+)", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Outcome:
    """This is the result of one pgbench run: transactions per second, failures, and each transaction's latency."""

    rate: float
    failed: int
    took_ms: Sequence[float]


def run(scale: int, shards: int, clients: int, seconds: int, runs: int, modes: Sequence[str]) -> bool:
    """Print both servers' throughput, latency and failures, and return whether no transaction failed."""
    if shutil.which("pgbench") is None or not postgresql.is_installed():
        raise click.ClickException(MISSING)
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as folder, ExitStack() as stack:
        path = Path(folder)
        sides = {
            "PostgreSQL": stack.enter_context(postgresql.private_server()),
            "duckraft": stack.enter_context(served(path / "sharded", ["--shards", str(shards)])).address,
        }
        for address in sides.values():
            pgbench("-i", "-q", "-s", str(scale), address)
        passed = True
        for mode in modes:
            found: dict[str, list[Outcome]] = {name: [] for name in sides}
            for _ in range(runs):
                for name, address in sides.items():
                    found[name].append(transactions(address, path, clients, seconds, ["-M", mode]))
            click.echo(
                f"pgbench -s {scale} -c {clients} -M {mode}, {shards} shards, {runs} runs of {seconds} s in turn:"
            )
            passed &= _report(found)
    return passed


def transactions(
    address: str, folder: Path, clients: int, seconds: int, options: Sequence[str] = ()
) -> Outcome:
    """Run pgbench for a given time, and return its throughput, failures and latencies.

    Its log is written to `folder`. Raises RuntimeError if a client aborted or no transaction finished.
    """
    log = folder / "transactions"
    command = ["-c", str(clients), "-T", str(seconds), "-l", "--log-prefix", str(log), *options, address]
    output = pgbench(*command)
    took_ms: list[float] = []
    for file in folder.glob(f"{log.name}.*"):
        times = (line.split()[2] for line in file.read_text().splitlines())
        took_ms += [int(time) / 1000 for time in times if time.isdecimal()]  # Failures have no latency.
        file.unlink()
    failed = _FAILED.search(output)
    if failed is None or not took_ms:
        raise RuntimeError(f"pgbench finished no transaction: {output}")
    return Outcome(parse_tps(output), int(failed[1]), took_ms)


def parse_tps(output: str) -> float:
    """Parse the transactions per second from pgbench's output."""
    found = _RATE.search(output)
    if found is None:
        raise RuntimeError(f"pgbench says nothing of its speed: {output}")
    return float(found[1])


def pgbench(*arguments: str) -> str:
    """Run pgbench to completion and return its output. Raises RuntimeError if it fails."""
    done = subprocess.run(["pgbench", *arguments], capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(f"pgbench {' '.join(arguments)} ended with {done.returncode}: {done.stderr}")
    return done.stdout


def _report(found: Mapping[str, Sequence[Outcome]]) -> bool:
    """Print each server's median throughput and latency, and return whether no transaction failed."""
    rates = {
        name: statistics.median(outcome.rate for outcome in outcomes) for name, outcomes in found.items()
    }
    failed = 0
    for name, outcomes in found.items():
        latency_ms = statistics.median(took for outcome in outcomes for took in outcome.took_ms)
        failures = sum(outcome.failed for outcome in outcomes)
        failed += failures
        click.echo(
            f"  {name:<10}  {rates[name]:8.1f} transactions a second   median {latency_ms:8.2f} ms"
            f"   {failures} failed"
        )
    click.echo(f"  ratio {rates['duckraft'] / rates['PostgreSQL']:.3f} × PostgreSQL's rate\n")
    return failed == 0
