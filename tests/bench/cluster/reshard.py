"""These benchmarks move a table's rows while eight sessions insert, update and read them by key."""

from __future__ import annotations

import time
from contextlib import contextmanager
from functools import partial

import click

from tests.bench.harness.bench import SMALL_NODES, benchmark
from tests.bench.harness.contestants import REPLICAS
from tests.bench.harness.waits import TIMEOUT_S, wait_until
from tests.faults.cluster import ledger

_LAYOUT = "SHARD BY HASH (id) SHARDS 4"
_PAYLOAD_BYTES = 512
_NEW_NODES = ("n4", "n5", "n6")

_baseline = click.option("--seconds", default=10.0, help="Of each phase in which nothing moves.")
_pause = click.option("--pause", default=0.0, help="Seconds of each session between two writes.")


@contextmanager
def _under_load(bench, contestant, cluster, rows, pause):
    """Run the sessions during the block, and audit them. Yield a context manager that records a named phase."""

    @contextmanager
    def phase(name):
        began_s = time.monotonic()
        yield
        rate, longest_s = sessions.since(began_s)
        bench.record(f"{name}: duration", contestant, time.monotonic() - began_s, "s")
        bench.record(f"{name}: writes", contestant, rate, "writes/s")
        bench.record(f"{name}: longest wait", contestant, longest_s, "s")

    with ledger.Ledger([node.place.url for node in cluster.nodes.values()], rows, pause) as sessions:
        yield phase
    bench.fail(contestant, sessions.check(cluster["n2"]))
    bench.fail(contestant, [f"{count} × {message}" for message, count in sessions.errors.most_common()])


@benchmark(runs=1)
@click.option("--rows", default=2_000_000, type=click.IntRange(min=1000))
@_baseline
@_pause
def reshard(bench, rows, seconds, pause):
    """Change the layout of a table on three nodes, from four hash shards and back."""
    bounds = ", ".join(f"({rows * part // 16})" for part in range(1, 16))
    steps = {
        "16 shards": "ALTER TABLE ledger SHARDS 16",
        "by range": f"ALTER TABLE ledger SHARD BY RANGE (id) (VALUES LESS THAN {bounds}, MAXVALUE)",
        "reversal": "REVERSE TASK {task}",
        "4 shards": "ALTER TABLE ledger SHARDS 4",
    }
    for one in bench.turns(bench.contestants(REPLICAS)):
        with bench.serve(one, failure_timeout=None, **SMALL_NODES) as deployment:
            cluster, task = deployment.cluster, None
            ledger.load(cluster["n1"], _LAYOUT, rows)
            with _under_load(bench, one, cluster, rows, pause) as phase:
                time.sleep(seconds / 2)
                with phase("before"):
                    time.sleep(seconds)
                for name, sql in steps.items():
                    with phase(name):
                        ((task, *_),) = cluster["n2"].ask(sql.format(task=task), TIMEOUT_S)
                        time.sleep(1)  # Let the writes that waited for the cutover finish.
                with phase("after"):
                    time.sleep(seconds)
            bench.fail(one, [str(row) for row in cluster["n1"].ask("CHECK REPLICAS", TIMEOUT_S) if row[5]])


@benchmark(runs=1)
@click.option("--megabytes", default=1000, type=click.IntRange(min=1))
@_baseline
@_pause
def grow(bench, megabytes, seconds, pause):
    """Grow a cluster from three nodes to six and back. The balancer alone moves the table."""
    rows = megabytes * 1_000_000 // _PAYLOAD_BYTES
    for one in bench.turns(bench.contestants(REPLICAS)):
        with bench.serve(one, failure_timeout="10s", **SMALL_NODES) as deployment:
            cluster = deployment.cluster
            ledger.load(cluster["n1"], _LAYOUT, rows, _PAYLOAD_BYTES)
            # Checkpoint the load now, or it would stall writes later, whether or not rows move.
            cluster.primary().ask("CHECKPOINT", TIMEOUT_S)
            with _under_load(bench, one, cluster, rows, pause) as phase:
                _grow_and_shrink(cluster, phase, seconds)


def _grow_and_shrink(cluster, phase, seconds):
    ask = cluster["n1"].ask
    wait = partial(wait_until, ask, poll_s=1)

    def rest(name):
        with phase(name):
            time.sleep(seconds)

    rest("three nodes")
    with phase("three nodes join"):
        cluster.grow(len(_NEW_NODES), TIMEOUT_S)
        ask("SET CLUSTER replicas = 3")
        wait("SELECT count(*) = 2 FROM duckraft.groups WHERE len(present_nodes) = 3")
    rest("six nodes")
    with phase("the balancer decides"):
        ask("SET CLUSTER balancing = 'on'")
        wait("SELECT count(*) > 0 FROM duckraft.tasks")
    with phase("the table moves into groups"):
        wait("SELECT bool_and(state = 'done') FROM duckraft.tasks")
    rest("two groups")
    with phase("three nodes leave"):
        for name in _NEW_NODES:
            ask(f"DRAIN NODE {name}")
        wait("SELECT count(*) = 1 FROM duckraft.groups")
        for name in _NEW_NODES:
            ask(f"REMOVE NODE {name}", TIMEOUT_S)
            cluster.nodes.pop(name).kill()
    rest("three nodes again")
