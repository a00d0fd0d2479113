"""These functions account for all processor time of a phase, in milliseconds for each query.

Linux's `perf` samples every processor. A sample counts for the job of its thread or, in the threads that run
statements, for the library that was executing. The machine must be otherwise idle, since other programs count too.
A library that is not listed here counts as Python.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from .traffic import Record

FLUSHER = "duckraft-flusher"
_MAINTENANCE_THREADS = tuple(name[:15] for name in (FLUSHER, "duckraft-compactor"))  # Linux truncates names.
_SAMPLES_PER_S = 499
"""This is prime, so that the samples do not keep step with a timer."""
_SAMPLE = re.compile(r" *(?P<thread>.*?) +(?P<process>-?\d+) +(?P<period_ns>\d+) +\w+ \((?P<file>.*)\)")
_LIBRARIES = {
    "query engine": re.compile(r"duckdb[^/]*$|chdb[^/]*$|/postgres$"),
    "Arrow and NumPy": re.compile(r"/(?:pyarrow|numpy)[./]"),
    "allocator and C library": re.compile(r"/lib(?:c|m|stdc\+\+|gcc_s|mimalloc)\.so"),
    "kernel": re.compile(r"^\[(?:kernel|vdso)"),
}
_PYTHON, _MAINTENANCE, _CLIENTS, _IDLE = "Python", "flushes and compaction", "clients", "idle"


def check_perf() -> None:
    """Fail before anything is loaded, unless `perf` may sample the whole machine."""
    if shutil.which("perf") is None:
        raise click.ClickException("--profile needs Linux's perf, which is not installed")
    with tempfile.TemporaryDirectory() as folder:
        tried = subprocess.run(_sampling(Path(folder, "samples"), "true"), capture_output=True, check=False)
    if tried.returncode:
        raise click.ClickException("perf cannot sample all processors: run as root, or with CAP_PERFMON")


@contextmanager
def profiled(record: Record, count_queries: Callable[[], int], *, is_embedded: bool) -> Iterator[None]:
    """Record what the processors did during the block. An embedded database has no separate clients."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "samples")
        # perf samples from before `cat` echoes its input until the end of that input.
        with subprocess.Popen(_sampling(file, "cat"), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as perf:
            perf.stdin.write(b"\n")
            perf.stdin.flush()
            perf.stdout.readline()
            began_s = time.perf_counter()
            yield
            total_ms = 1000 * os.cpu_count() * (time.perf_counter() - began_s)
        listing = ["perf", "script", "--input", file, "--fields", "comm,pid,period,ip,dso"]
        samples = subprocess.check_output(listing, text=True, errors="replace").splitlines()
    spent_ms = account(samples, clients=None if is_embedded else os.getpid())
    spent_ms |= {"not sampled": total_ms - sum(spent_ms.values()), "total": total_ms}
    for category, took_ms in spent_ms.items():
        record(f"time, {category}", took_ms / count_queries(), "ms a query")


def account(samples: Iterable[str], *, clients: int | None) -> dict[str, float]:
    """Add up the milliseconds of the lines of `perf script` by category. `clients` is the id of their process."""
    spent_ms = dict.fromkeys([*_LIBRARIES, _PYTHON, _MAINTENANCE, _CLIENTS, _IDLE], 0.0)
    for sample in map(_SAMPLE.fullmatch, samples):
        spent_ms[_category(sample, clients)] += int(sample["period_ns"]) / 1e6
    return spent_ms


def _category(sample: re.Match[str], clients: int | None) -> str:
    if (process := int(sample["process"])) == 0:
        return _IDLE
    if process == clients:
        return _CLIENTS
    if sample["thread"] in _MAINTENANCE_THREADS:
        return _MAINTENANCE
    return next((name for name, pattern in _LIBRARIES.items() if pattern.search(sample["file"])), _PYTHON)


def _sampling(file: Path, program: str) -> list[str]:
    options = f"--quiet --all-cpus --event cpu-clock --freq {_SAMPLES_PER_S} --no-buildid --no-bpf-event"
    return ["perf", "record", *options.split(), "--output", str(file), "--", program]
