"""This benchmark alternates TPC-H queries between a real cluster and a plain DuckDB file, on the same CPUs.

The client connects to a replica over the line protocol.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import click
import duckdb

from duckraft.proxy.client import connect_remote
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster, Node, NodeConfig, node

from . import data
from .run import Comparison, measure

_ALL_APPLIED = "SELECT min(coalesce(applied, 0)) = max(position) FROM duckraft.replicas"
_REPORTS_S = 1.0
"""All nodes report their replication progress within this time."""


def run(
    scale: float, nodes: int, threads: int, runs: int, queries: Sequence[int], check: bool, folder: Path
) -> Comparison:
    """Load TPC-H into a cluster and plain DuckDB, time the queries, and print and return the comparison."""
    files = data.generate(scale, folder).resolve()

    def program(place: NodeConfig) -> Sequence[str]:
        options = {"--threads": str(threads), "--memory-limit": "4GB"}
        return [*node(place), *(part for option in options.items() for part in option), "--allow-files"]

    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as place:
        plain = duckdb.connect(str(Path(place) / "one.duckdb"), config={"threads": threads})
        try:
            data.load(plain.execute, data.plain_schema(), files)
            plain.execute("CHECKPOINT")
            with Cluster(Path(place), nodes, program) as cluster:
                primary = cluster.primary()
                other = next((one for one in cluster.nodes.values() if one is not primary), primary)
                # A load on a busy machine must not look like a failure.
                primary.ask("SET CLUSTER failure_timeout = '10s'")
                with connect_remote(primary.place.url) as database, database.session() as session:
                    began = time.perf_counter()
                    data.load(lambda sql: session.execute(sql).close(), data.schema(), files)
                    click.echo(f"loaded into {nodes} nodes in {time.perf_counter() - began:.1f} s")
                with connect_remote(other.place.url) as database, database.session() as session:
                    began = time.perf_counter()
                    _wait_for_replicas(primary)
                    click.echo(f"there, {time.perf_counter() - began:.1f} s later, on the nodes that follow")
                    click.echo(
                        f"TPC-H, scale {scale:g}: one DuckDB file in this process against a cluster of {nodes} nodes, "
                        f"{threads} threads each, medians of {runs} runs in turn, warm.\n"
                    )
                    return measure(plain, session.execute, runs, data.queries(queries), check)
        finally:
            plain.close()


def _wait_for_replicas(primary: Node) -> None:
    """Wait until all replicas have applied the load, which competes for the CPUs until then.

    A query on a replica would not wait for that, since the primary answers for a lagging node.
    """
    deadline = time.monotonic() + 5 * WAIT_TIMEOUT_S
    while time.monotonic() < deadline:
        time.sleep(_REPORTS_S)
        if primary.ask(_ALL_APPLIED) == [(True,)]:
            return
    raise TimeoutError("the replicas do not catch up with the load")
