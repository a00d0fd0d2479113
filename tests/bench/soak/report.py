"""The soak samples the nodes' resources, and reports their growth and the waits of each event."""

import shutil
import statistics
from collections import Counter
from contextlib import suppress

import click
import psutil

from tests.bench.group_cluster import processes

MAX_WAIT_S, MAX_GROWTH = 10, 0.1


def sample(cluster):
    """Return the sums of all nodes' resources, and the memory of the largest node."""
    sums = Counter()
    for name, node in cluster.nodes.items():
        before = sums["memory MB"]
        with suppress(psutil.Error, OSError):
            for process in map(psutil.Process, processes(cluster, name)):
                memory = process.memory_info()
                sums["memory MB"] += (memory.rss - memory.shared) >> 20
                sums.update({"threads": process.num_threads(), "open files": process.num_fds()})
        sums["disk MB"] += shutil.disk_usage(node.disk.seen_from_here).used >> 20
        sums["largest"] = max(sums["largest"], sums["memory MB"] - before)
    return sums


def print_waits(name, timings):
    """Print the longest of some statements and their errors, and return whether that met the goal."""
    longest = max(timings, key=lambda timing: timing.took_s)
    copies_s = [timing.took_s for timing in timings if timing.kind == "copy" and not timing.error] or [0]
    errors = Counter(f"{timing.kind} {timing.error}" for timing in timings if timing.error)
    click.echo(
        f"{name}: longest wait {longest.took_s:.1f} s ({longest.kind} on {longest.node}), median COPY"
        f" {1000 * statistics.median(copies_s):.0f} ms, {len(timings):,} statements, errors {dict(errors)}"
    )
    return longest.took_s <= MAX_WAIT_S


def print_growth(samples):
    """Print the medians of the middle and the last third, and return whether they met the goal."""
    third, growths = len(samples) // 3, []
    for name in ("memory MB", "threads", "open files", "disk MB"):
        middle, last = (
            statistics.median(sums[name] for sums in part)
            for part in (samples[third:-third], samples[-third:])
        )
        growths.append(last / middle - 1)
        click.echo(f"{name}: {middle:,.0f} in the middle third, {last:,.0f} in the last ({growths[-1]:+.0%})")
    click.echo(f"peak memory of one node: {max(sums['largest'] for sums in samples):,} MB")
    return max(map(abs, growths)) <= MAX_GROWTH
