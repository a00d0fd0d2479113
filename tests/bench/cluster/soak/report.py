"""The soak samples the nodes' resources, and reports their growth and the waits of each event."""

import shutil
import statistics
from collections import Counter
from contextlib import suppress

import psutil

from tests.faults.cluster.deployments import processes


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


def waits(timings):
    """Yield the figures of some statements, each with its value and unit."""
    copies_s = [timing.took_s for timing in timings if timing.kind == "copy" and not timing.error] or [0]
    yield "longest wait", max(timing.took_s for timing in timings), "s"
    yield "median COPY", 1000 * statistics.median(copies_s), "ms"
    yield "statements", len(timings), ""
    yield "errors", sum(bool(timing.error) for timing in timings), ""


def growth(samples):
    """Yield each resource's median in the last third of the run, and its growth since the middle third."""
    third = len(samples) // 3
    for name in ("memory MB", "threads", "open files", "disk MB"):
        middle, last = (
            statistics.median(sums[name] for sums in part)
            for part in (samples[third:-third], samples[-third:])
        )
        yield name, last, ""
        yield f"{name}: growth", 100 * (last / middle - 1), "%"
    yield "peak memory of one node", max(sums["largest"] for sums in samples), "MB"
