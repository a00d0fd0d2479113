"""This benchmark has Ray read four shards from three nodes while transactions move rows between the shards.

A reader without a consistent snapshot misses a moving row, or reads it twice. To show that this would be detected, a
control run reads each shard from a separate snapshot.
"""

from __future__ import annotations

import itertools
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

import click
import numpy as np

import duckraft
from tests.clients.engines import run_isolated
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster

_MOVED_ROWS = 1000
_QUERY = "SELECT id, key, value FROM t"


def run(rows: int, runs: int) -> bool:
    """Run the benchmark in a subprocess, print its output, and return whether it passed."""
    with tempfile.TemporaryDirectory(prefix="duckraft-partitions-") as folder:
        done = run_isolated(["-m", __name__, str(rows), str(runs)], Path(folder), 1800)
    click.echo(done.stdout, nl=False)
    if done.returncode:
        click.echo(done.stderr[-4000:], err=True)
    return not done.returncode


@contextmanager
def _moving_rows(url: str, rows: int) -> Iterator[list[int]]:
    """Keep updating rows' shard keys while the block runs. Yield a list that gets each commit's row count."""
    over, commits = threading.Event(), []

    def move() -> None:
        with duckraft.connect(url) as connection:
            for first in itertools.cycle(range(0, rows, _MOVED_ROWS)):
                if over.is_set():
                    return
                sql = f"UPDATE t SET key = key + {rows} WHERE id >= ? AND id < ?"
                commits.append(connection.execute(sql, [first, first + _MOVED_ROWS]).rowcount)

    thread = threading.Thread(target=move)
    thread.start()
    try:
        yield commits
    finally:
        over.set()
        thread.join()


def _read(parts: Sequence[object], rows: int) -> tuple[int, int, int]:
    """Read partitions with Ray, and return the numbers of rows, missing ids and duplicated ids."""
    import ray

    def read(numbers):
        for number in numbers["id"]:
            yield parts[number].to_arrow_table()

    dataset = ray.data.range(len(parts), override_num_blocks=len(parts)).map_batches(read, batch_size=1)
    ids = np.concatenate([batch["id"] for batch in dataset.iter_batches(batch_size=None)])
    counts = np.bincount(ids, minlength=rows)
    return len(ids), int((counts == 0).sum()), int((counts > 1).sum())


def _sent_mb(cluster: Cluster) -> dict[str, float]:
    sql = "SELECT sum(sent_bytes) / 1e6 FROM duckraft.stats WHERE protocol = 'lines'"
    return {name: node.ask(sql)[0][0] for name, node in cluster.nodes.items()}


def _measure(rows: int, runs: int) -> bool:
    """Return whether every parallel read sees each row exactly once, while the control run does not."""
    import ray

    is_right, took_s = True, []
    with Cluster(Path.cwd(), 3, failure_timeout="5s") as cluster, ray.init(include_dashboard=False):
        url = cluster.primary().place.url_for(WAIT_TIMEOUT_S)
        cluster.primary().ask(
            "CREATE TABLE t SHARD BY HASH (key) SHARDS 4 AS"
            f" SELECT range AS id, range AS key, range / 7 AS value FROM range({rows})"
        )
        click.echo(f"{rows:,} rows of three columns; each commit moves {_MOVED_ROWS:,} of them.")
        with duckraft.connect(url) as connection, _moving_rows(url, rows) as commits:
            for _ in range(runs):
                sent, began_s = _sent_mb(cluster), time.perf_counter()
                with connection.partitions(_QUERY) as parts:
                    opened_s, before = time.perf_counter() - began_s, len(commits)
                    count, missing, twice = _read(parts, rows)
                took_s.append(time.perf_counter() - began_s)
                by_node = ", ".join(f"{name} {mb - sent[name]:.0f}" for name, mb in _sent_mb(cluster).items())
                click.echo(
                    f"{count:,} rows, {missing} missing, {twice} twice; {took_s[-1]:.1f} s, of which {opened_s:.2f} s"
                    f" for the parts; {len(commits) - before} commits meanwhile; MB sent by {by_node}"
                )
                is_right &= (count, missing, twice) == (rows, 0, 0) and len(commits) > before
            click.echo(f"median {statistics.median(took_s):.1f} s")
            with ExitStack() as stack:
                apart = []
                for shard in range(4):
                    before = len(commits)
                    apart.append(stack.enter_context(connection.partitions(_QUERY))[shard])
                    ends_s = time.monotonic() + WAIT_TIMEOUT_S
                    while len(commits) < before + 2 and time.monotonic() < ends_s:
                        time.sleep(0.01)
                count, missing, twice = _read(apart, rows)
            click.echo(
                f"each shard as of a moment of its own: {count:,} rows, {missing} missing, {twice} twice"
            )
        return is_right and missing + twice > 0 and not cluster.bugs()


if __name__ == "__main__":
    sys.exit(0 if _measure(*map(int, sys.argv[1:])) else 1)
