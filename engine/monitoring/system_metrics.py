"""Process and host metrics are read on demand with psutil."""

from __future__ import annotations

import os
import platform
import resource
from functools import cache
from pathlib import Path
from shutil import disk_usage
from typing import TYPE_CHECKING

from ..version import __version__
from .metric import Metric, MetricKind, Readings, unlabeled

if TYPE_CHECKING:
    import psutil


@cache
def _process(number: int) -> psutil.Process:
    """Return the cached psutil handle for a process id."""
    import psutil  # Imported lazily: only reading metrics needs it.

    return psutil.Process(number)


def _current_process() -> psutil.Process:
    """Return the psutil handle for the current process."""
    return _process(os.getpid())  # The process may have forked.


def _process_cpu(_: Path | None) -> Readings:
    """Return the user and system CPU seconds that this process has used."""
    times = _current_process().cpu_times()
    return [(("user",), times.user), (("system",), times.system)]


def _process_io(_: Path | None) -> Readings:
    """Return the bytes that this process has read from and written to disk."""
    counters = _current_process().io_counters()
    return [(("read",), counters.read_bytes), (("written",), counters.write_bytes)]


def _machine_cpu(_: Path | None) -> Readings:
    """Return the host's cumulative CPU seconds per mode, such as `user` or `idle`."""
    import psutil

    return [((mode,), seconds) for mode, seconds in psutil.cpu_times()._asdict().items()]


def _machine_memory(_: Path | None) -> Readings:
    """Return the host's total physical memory in bytes."""
    import psutil

    return unlabeled(psutil.virtual_memory().total)


def _available_memory(_: Path | None) -> Readings:
    """Return the bytes of host memory that are available without swapping."""
    import psutil

    return unlabeled(psutil.virtual_memory().available)


def _network(_: Path | None) -> Readings:
    """Return the total bytes that the host has received and sent over the network."""
    import psutil

    counters = psutil.net_io_counters()
    return (
        [] if counters is None else [(("received",), counters.bytes_recv), (("sent",), counters.bytes_sent)]
    )


def _disk_size(directory: Path | None) -> Readings:
    """Return the capacity in bytes of the data directory's disk, or no reading for an in-memory database."""
    return [] if directory is None else unlabeled(disk_usage(directory).total)


def _disk_free(directory: Path | None) -> Readings:
    """Return the free bytes on the data directory's disk, or no reading for an in-memory database."""
    return [] if directory is None else unlabeled(disk_usage(directory).free)


SYSTEM_METRICS: tuple[Metric[Path | None], ...] = (
    Metric(
        "duckraft_build_info",
        MetricKind.GAUGE,
        "Always 1; versions are in the labels.",
        lambda _: [((__version__, platform.python_version()), 1)],
        ("version", "python"),
    ),
    Metric(
        "duckraft_process_cpu_seconds_total",
        MetricKind.COUNTER,
        "Process CPU time: `user`, `system`.",
        _process_cpu,
        ("mode",),
    ),
    Metric(
        "duckraft_process_resident_memory_bytes",
        MetricKind.GAUGE,
        "Resident memory of the process.",
        lambda _: unlabeled(_current_process().memory_info().rss),
    ),
    Metric(
        "duckraft_process_threads",
        MetricKind.GAUGE,
        "Threads of the process.",
        lambda _: unlabeled(_current_process().num_threads()),
    ),
    Metric(
        "duckraft_process_open_fds",
        MetricKind.GAUGE,
        "Open file descriptors.",
        lambda _: unlabeled(_current_process().num_fds()),
    ),
    Metric(
        "duckraft_process_max_fds",
        MetricKind.GAUGE,
        "File descriptor limit.",
        lambda _: unlabeled(resource.getrlimit(resource.RLIMIT_NOFILE)[0]),
    ),
    Metric(
        "duckraft_process_disk_bytes_total",
        MetricKind.COUNTER,
        "Process disk I/O: `read`, `written`.",
        _process_io,
        ("direction",),
    ),
    Metric(
        "duckraft_process_start_time_seconds",
        MetricKind.GAUGE,
        "Process start, in Unix time.",
        lambda _: unlabeled(_current_process().create_time()),
    ),
    Metric(
        "duckraft_machine_cpu_seconds_total",
        MetricKind.COUNTER,
        "Host CPU time: `user`, `system`, `idle`, `iowait` and others.",
        _machine_cpu,
        ("mode",),
    ),
    Metric(
        "duckraft_machine_memory_bytes",
        MetricKind.GAUGE,
        "Total host memory.",
        _machine_memory,
    ),
    Metric(
        "duckraft_machine_available_memory_bytes",
        MetricKind.GAUGE,
        "Memory available without swapping.",
        _available_memory,
    ),
    Metric(
        "duckraft_machine_network_bytes_total",
        MetricKind.COUNTER,
        "Host network traffic: `received`, `sent`.",
        _network,
        ("direction",),
    ),
    Metric(
        "duckraft_disk_size_bytes",
        MetricKind.GAUGE,
        "Size of the data directory's disk.",
        _disk_size,
    ),
    Metric(
        "duckraft_disk_free_bytes",
        MetricKind.GAUGE,
        "Free space on the data directory's disk.",
        _disk_free,
    ),
)
