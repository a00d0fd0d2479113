"""This benchmark runs pgbench's TPC-B-like script, four writes and a read, on `duckraft serve` and PostgreSQL.

`pgbench -i` fills both databases. Both are stored in the system's temporary directory and fsync each commit, and their
runs alternate. duckraft's server is started anew for each run, and its first seconds are reported separately.
PostgreSQL stays up.
"""

from __future__ import annotations

import re
import shutil
import statistics
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click

from tests.proxy import postgresql

from .server_process import served

MODES = ("simple", "extended", "prepared")
"""pgbench sends a statement as plain text, with parameters, or as a prepared statement."""

COLD_S = 10

MISSING = (
    "this needs PostgreSQL's server and pgbench: `apt install postgresql`, or"
    " `micromamba create -p FOLDER -c conda-forge postgresql` and FOLDER/bin in PATH"
)

_RATE = re.compile(r"^tps = ([0-9.]+)", re.MULTILINE)
_FAILED = re.compile(r"^number of failed transactions: (\d+)", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Outcome:
    """This is the result of one pgbench run: transactions per second, failures, and each transaction's latency.

    `cold_rate` is the rate in the first `COLD_S` seconds, and `warm_rate` the rate in the rest.
    """

    cold_rate: float
    warm_rate: float
    failed: int
    took_ms: Sequence[float]


def run(scale: int, shards: int, clients: int, seconds: int, runs: int, modes: Sequence[str]) -> bool:
    """Print both servers' throughput, latency and failures, and return whether no transaction failed."""
    if shutil.which("pgbench") is None or not postgresql.is_installed():
        raise click.ClickException(MISSING)
    with (
        tempfile.TemporaryDirectory(prefix="duckraft-bench-") as folder,
        postgresql.private_server() as theirs,
    ):
        path = Path(folder)
        serve = partial(served, path / "sharded", ["--shards", str(shards)])
        with serve() as server:
            for address in (theirs, server.address):
                pgbench("-i", "-q", "-s", str(scale), address)
        passed = True
        for mode in modes:
            found: dict[str, list[Outcome]] = {"PostgreSQL": [], "duckraft": []}
            for _ in range(runs):
                found["PostgreSQL"].append(_transactions(theirs, path, clients, seconds, mode))
                with serve() as server:
                    found["duckraft"].append(_transactions(server.address, path, clients, seconds, mode))
            click.echo(
                f"pgbench -s {scale} -c {clients} -M {mode}, {shards} shards,"
                f" medians of {runs} runs of {COLD_S} + {seconds} s in turn:"
            )
            passed &= _report(found)
    return passed


def _transactions(address: str, folder: Path, clients: int, warm_s: int, mode: str) -> Outcome:
    """Run pgbench for `COLD_S` and then `warm_s` seconds, and return its throughput, failures and latencies.

    Its log is written to `folder`. Raises RuntimeError if a client aborted or no transaction finished.
    """
    log = folder / "transactions"
    options = ["-c", str(clients), "-T", str(COLD_S + warm_s), "-M", mode, "-l", "--log-prefix", str(log)]
    output = pgbench(*options, address)
    took_ms, ended_at = [], []
    for file in folder.glob(f"{log.name}.*"):
        for _, _, took_us, _, epoch_s, epoch_us in map(str.split, file.read_text().splitlines()):
            if took_us.isdecimal():  # Failures have no latency.
                took_ms.append(int(took_us) / 1000)
                ended_at.append(int(epoch_s) + int(epoch_us) / 1e6)
        file.unlink()
    failed = _FAILED.search(output)
    if failed is None or not took_ms:
        raise RuntimeError(f"pgbench finished no transaction: {output}")
    warm_at = min(end - took / 1000 for end, took in zip(ended_at, took_ms, strict=True)) + COLD_S
    cold = sum(end < warm_at for end in ended_at)
    return Outcome(cold / COLD_S, (len(ended_at) - cold) / warm_s, int(failed[1]), took_ms)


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
    cold = {name: statistics.median(one.cold_rate for one in outcomes) for name, outcomes in found.items()}
    warm = {name: statistics.median(one.warm_rate for one in outcomes) for name, outcomes in found.items()}
    failed = 0
    for name, outcomes in found.items():
        latency_ms = statistics.median(took for outcome in outcomes for took in outcome.took_ms)
        failures = sum(outcome.failed for outcome in outcomes)
        failed += failures
        click.echo(
            f"  {name:<10}  {cold[name]:8.1f}, then {warm[name]:8.1f} transactions a second"
            f"   median {latency_ms:8.2f} ms   {failures} failed"
        )
    click.echo(
        f"  ratio {cold['duckraft'] / cold['PostgreSQL']:.3f} in the first {COLD_S} s,"
        f" then {warm['duckraft'] / warm['PostgreSQL']:.3f} × PostgreSQL's rate\n"
    )
    return failed == 0
