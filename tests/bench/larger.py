"""This benchmark loads, reads and updates a table that is larger than any node's disk.

It also checks that the cluster recovers from the loss of a node with all its data. Each node has its own in-memory file
system.
"""

from __future__ import annotations

import shutil
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import click
import duckdb

from duckraft.engine.errors import Error
from duckraft.engine.types import Row
from duckraft.proxy.client import connect_remote
from tests.faults.cluster.processes import Cluster, NodeConfig, node

from .group_cluster import cluster_in_groups, wait_for_groups

_VALUES = 9
"""The table has this many incompressible 8-byte columns."""
_ROW_BYTES = 76
"""This is the approximate size of a row in a DuckDB file, including its id."""
_BLOCK_ROWS = 100_000
_TRIES = 20
_POLL_S = 0.5
_SUMS = f"SELECT count(*), sum(h0 % 1000), sum(h{_VALUES - 1} % 1000), min(id), max(id) FROM "
_COLUMNS = ", ".join(f"h{number} UBIGINT" for number in range(_VALUES))
_TABLE = f"CREATE TABLE t (id BIGINT, {_COLUMNS}) SHARD BY HASH (id)"
_CHANGES = ("UPDATE t SET h0 = 7 WHERE id % 100 = 0", "DELETE FROM t WHERE id % 100 = 1")
_DISK_FULL = "53100"
_IN_FLIGHT_SQLSTATES = ("40001", "40003")
"""A write that was in flight when the disk filled up fails with one of these SQLSTATEs."""


@dataclass(frozen=True, slots=True)
class Plain:
    """These are the table's size and sums in plain DuckDB: `loaded` before the writes, and `changed` after them."""

    rows: int
    megabytes: float
    loaded: list[Row]
    changed: list[Row]


def run(megabytes: int, disk: int, nodes: int, groups: int, replicas: int) -> bool:
    """Run the steps on a table that no single node can store, and return whether all results were correct.

    `megabytes` is the table's size as one DuckDB file, and `disk` each node's disk size in megabytes.
    """
    with tempfile.TemporaryDirectory(prefix="duckraft-larger-") as name:
        alone, together = Path(name, "alone"), Path(name, "together")
        alone.mkdir()
        together.mkdir()
        plain = _plain(Path(name, "one.duckdb"), megabytes * 1_000_000 // _ROW_BYTES)
        click.echo(f"{plain.rows} rows, {plain.megabytes:.0f} MB as one DuckDB file; disks of {disk} MB")
        size = str(disk * 1_000_000)
        results = [("one node refuses it", _overflows_one_node(alone, plain.rows, size))]
        with cluster_in_groups(together, nodes, groups, replicas, _program, disk=size) as (cluster, names):
            _exercise_cluster(cluster, names, replicas, plain, results)
    for what, is_right in results:
        click.echo(f"{'ok ' if is_right else 'BAD'} {what}")
    return all(is_right for _, is_right in results)


def _plain(path: Path, rows: int) -> Plain:
    with duckdb.connect(path) as connection:
        connection.execute(f"CREATE TABLE t AS {_rows(0, rows)}; CHECKPOINT")
        megabytes, loaded = path.stat().st_size / 1e6, connection.execute(f"{_SUMS} t").fetchall()
        for change in _CHANGES:
            connection.execute(change)
        return Plain(rows, megabytes, loaded, connection.execute(f"{_SUMS} t").fetchall())


def _overflows_one_node(folder: Path, rows: int, disk: str) -> bool:
    """Load the table into a one-node cluster, and return whether that fails with a disk-full error."""
    with Cluster(folder, 1, _program, small_disks=True, disk_size=disk) as cluster:
        cluster["n1"].ask(_TABLE)
        for start, insert in _inserts(rows):
            try:
                cluster["n1"].ask(insert)
            except Error as error:
                click.echo(
                    f"one node says after {start / rows:.0%} of the rows {error.sqlstate}: {error.message}"
                )
                if error.sqlstate not in _IN_FLIGHT_SQLSTATES:
                    return error.sqlstate == _DISK_FULL
    click.echo("one node has room for all")
    return False


def _exercise_cluster(
    cluster: Cluster, groups: Sequence[str], replicas: int, plain: Plain, results: list[tuple[str, bool]]
) -> None:
    """Load, read and update the table, replace a node and fill a group's disks, recording each verdict."""
    first, last = cluster["n1"], list(cluster.nodes.values())[-1]
    first.ask(f"{_TABLE} ON GROUPS ({', '.join(groups)})")
    began = time.monotonic()
    for _, insert in _inserts(plain.rows):
        first.ask(insert)
    took_s = time.monotonic() - began
    click.echo(
        f"{len(cluster.nodes)} nodes have loaded it in {took_s:.0f} s; {_describe_disk_usage(cluster, plain.megabytes)}"
    )
    results.append(("read", last.ask(f"{_SUMS} t") == plain.loaded))
    for change in _CHANGES:
        last.ask(change)
    results.append(("changed", first.ask(f"{_SUMS} t") == plain.changed))
    if replicas > 2:  # Otherwise a group would lose its quorum.
        _replace(cluster, plain.changed, results)
        click.echo(_describe_disk_usage(cluster, plain.megabytes))
    results.append(("a full group stops alone", _full_group_fails_alone(cluster, groups)))


def _replace(cluster: Cluster, expected: list[Row], results: list[tuple[str, bool]]) -> None:
    """Kill the last node, replace it with an empty one, and record whether reads stay correct."""
    first, last = cluster["n1"], list(cluster.nodes.values())[-1]
    last.kill()
    results.append(("read without a node", first.ask(f"{_SUMS} t") == expected))
    while first.ask(f"SELECT status FROM duckraft.nodes WHERE node = '{last.name}'") != [("down",)]:
        time.sleep(_POLL_S)
    first.ask(f"REMOVE NODE {last.name}")
    began = time.monotonic()
    cluster.replace(last.name)
    cluster.wait_until_healthy()
    wait_for_groups(cluster)
    click.echo(f"{last.name} replaced by an empty node in {time.monotonic() - began:.0f} s")
    results.append(("read at the new node", cluster[last.name].ask(f"{_SUMS} t") == expected))


def _full_group_fails_alone(cluster: Cluster, groups: Sequence[str]) -> bool:
    """Fill one group's disks, and return whether it rejects writes as disk full. Another group must accept them."""
    full, other, last = groups[0], groups[-1], list(cluster.nodes.values())[-1]
    for group in (full, other):
        last.ask(f"CREATE TABLE of_{group} (id BIGINT, v VARCHAR) SHARD BY HASH (id) ON GROUPS ({group})")
    ((nodes,),) = last.ask(f"SELECT nodes FROM duckraft.groups WHERE group_name = '{full}'")
    for name in nodes:
        if (disk := cluster[name].disk) is not None:
            disk.fill()
    rows = "SELECT i, md5(i::VARCHAR) FROM range(20_000) AS numbers (i)"  # These rows do not compress.
    refusal = ""
    with connect_remote(last.place.url) as database, database.session() as session:
        for _ in range(_TRIES):  # The WAL has a little preallocated space.
            try:
                session.execute(f"INSERT INTO of_{full} {rows}").close()
            except Error as error:
                refusal = error.sqlstate
                click.echo(f"with full disks, {full} says {refusal}: {error.message}")
                if refusal not in _IN_FLIGHT_SQLSTATES:
                    break
        session.execute(f"INSERT INTO of_{other} {rows}").close()
    return refusal == _DISK_FULL


def _program(place: NodeConfig) -> Sequence[str]:
    # Each shard file needs about 30 MB of extra space while DuckDB merges row groups.
    return [*node(place), "--shards", "1"]


def _rows(start: int, end: int) -> str:
    """Return a query that generates the table's rows for a range of ids."""
    values = ", ".join(f"hash(i * {_VALUES} + {number}) AS h{number}" for number in range(_VALUES))
    return f"SELECT i AS id, {values} FROM range({start}, {end}) AS numbers (i)"


def _inserts(rows: int) -> Iterator[tuple[int, str]]:
    """Yield (rows loaded so far, INSERT statement) for each batch of the table's load."""
    for start in range(0, rows, _BLOCK_ROWS):
        yield start, f"INSERT INTO t {_rows(start, min(start + _BLOCK_ROWS, rows))}"


def _describe_disk_usage(cluster: Cluster, megabytes: float) -> str:
    """Describe the disk usage of the fullest node, in megabytes and as a share of the table's size."""
    used = {
        name: shutil.disk_usage(each.disk.seen_from_here).used / 1e6
        for name, each in cluster.nodes.items()
        if each.disk is not None
    }
    fullest = max(used, key=lambda name: used[name])
    return f"the fullest node, {fullest}, has {used[fullest]:.0f} MB: {used[fullest] / megabytes:.0%} of the table"
