"""A table larger than any node's disk, in a cluster of such nodes: loaded, read, changed, and whole again after one
of them was lost with all that it had.

Each node has a file system of its own, in memory.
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
from tests.cluster.processes import Cluster, Place, node

from .grouped import cluster_in_groups, wait_for_groups

_VALUES = 9
"""Columns of 8 bytes that nothing compresses."""
_ROW_BYTES = 76
"""About what a row takes in a file of DuckDB, with its id."""
_BLOCK_ROWS = 100_000
_TRIES = 20
_LOOK_S = 0.5
_SUMS = f"SELECT count(*), sum(h0 % 1000), sum(h{_VALUES - 1} % 1000), min(id), max(id) FROM "
_COLUMNS = ", ".join(f"h{number} UBIGINT" for number in range(_VALUES))
_TABLE = f"CREATE TABLE t (id BIGINT, {_COLUMNS}) SHARD BY HASH (id)"
_CHANGES = ("UPDATE t SET h0 = 7 WHERE id % 100 = 0", "DELETE FROM t WHERE id % 100 = 1")
_DISK_FULL = "53100"
_UNDER_WAY = ("40001", "40003")
"""What a change ends with that was under way when the room ran out."""


@dataclass(frozen=True, slots=True)
class Plain:
    """What one DuckDB makes of the table. loaded, changed: its sums before the changes, and after them."""

    rows: int
    megabytes: float
    loaded: list[Row]
    changed: list[Row]


def run(megabytes: int, disk: int, nodes: int, groups: int, replicas: int) -> bool:
    """Print what each step did. megabytes: of the table as one DuckDB file. disk: of each node, in megabytes.

    Returns whether every answer was right.
    """
    with tempfile.TemporaryDirectory(prefix="duckraft-larger-") as name:
        alone, together = Path(name, "alone"), Path(name, "together")
        alone.mkdir()
        together.mkdir()
        plain = _plain(Path(name, "one.duckdb"), megabytes * 1_000_000 // _ROW_BYTES)
        click.echo(f"{plain.rows} rows, {plain.megabytes:.0f} MB as one DuckDB file; disks of {disk} MB")
        size = str(disk * 1_000_000)
        results = [("one node refuses it", _is_refused(alone, plain.rows, size))]
        with cluster_in_groups(together, nodes, groups, replicas, _program, disk=size) as (cluster, names):
            _use(cluster, names, replicas, plain, results)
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


def _is_refused(folder: Path, rows: int, disk: str) -> bool:
    """Whether a cluster of one node says that its disk is full, before it has all rows."""
    with Cluster(folder, 1, _program, small_disks=True, disk_size=disk) as cluster:
        cluster["n1"].ask(_TABLE)
        for start, insert in _inserts(rows):
            try:
                cluster["n1"].ask(insert)
            except Error as error:
                click.echo(
                    f"one node says after {start / rows:.0%} of the rows {error.sqlstate}: {error.message}"
                )
                if error.sqlstate not in _UNDER_WAY:
                    return error.sqlstate == _DISK_FULL
    click.echo("one node has room for all")
    return False


def _use(
    cluster: Cluster, groups: Sequence[str], replicas: int, plain: Plain, results: list[tuple[str, bool]]
) -> None:
    first, last = cluster["n1"], list(cluster.nodes.values())[-1]
    first.ask(f"{_TABLE} ON GROUPS ({', '.join(groups)})")
    began = time.monotonic()
    for _, insert in _inserts(plain.rows):
        first.ask(insert)
    took_s = time.monotonic() - began
    click.echo(
        f"{len(cluster.nodes)} nodes have loaded it in {took_s:.0f} s; {_used(cluster, plain.megabytes)}"
    )
    results.append(("read", last.ask(f"{_SUMS} t") == plain.loaded))
    for change in _CHANGES:
        last.ask(change)
    results.append(("changed", first.ask(f"{_SUMS} t") == plain.changed))
    if replicas > 2:  # Else a group would be lost.
        _replace(cluster, plain.changed, results)
        click.echo(_used(cluster, plain.megabytes))
    results.append(("a full group stops alone", _fill(cluster, groups)))


def _replace(cluster: Cluster, expected: list[Row], results: list[tuple[str, bool]]) -> None:
    """Lose the last node with all that it has, and start an empty one in its place."""
    first, last = cluster["n1"], list(cluster.nodes.values())[-1]
    last.kill()
    results.append(("read without a node", first.ask(f"{_SUMS} t") == expected))
    while first.ask(f"SELECT status FROM duckraft.nodes WHERE node = '{last.name}'") != [("down",)]:
        time.sleep(_LOOK_S)
    first.ask(f"REMOVE NODE {last.name}")
    began = time.monotonic()
    cluster.replace(last.name)
    cluster.wait_until_healthy()
    wait_for_groups(cluster)
    click.echo(f"{last.name} replaced by an empty node in {time.monotonic() - began:.0f} s")
    results.append(("read at the new node", cluster[last.name].ask(f"{_SUMS} t") == expected))


def _fill(cluster: Cluster, groups: Sequence[str]) -> bool:
    """Whether a group whose disks are full refuses changes for that reason, and another one takes them."""
    full, other, last = groups[0], groups[-1], list(cluster.nodes.values())[-1]
    for group in (full, other):
        last.ask(f"CREATE TABLE of_{group} (id BIGINT, v VARCHAR) SHARD BY HASH (id) ON GROUPS ({group})")
    ((nodes,),) = last.ask(f"SELECT nodes FROM duckraft.groups WHERE group_name = '{full}'")
    for name in nodes:
        if (disk := cluster[name].disk) is not None:
            disk.fill()
    rows = "SELECT i, md5(i::VARCHAR) FROM range(20_000) AS numbers (i)"  # Nothing that compresses.
    refusal = ""
    with connect_remote(last.place.url) as database, database.session() as session:
        for _ in range(_TRIES):  # A log has a little room ahead.
            try:
                session.execute(f"INSERT INTO of_{full} {rows}").close()
            except Error as error:
                refusal = error.sqlstate
                click.echo(f"with full disks, {full} says {refusal}: {error.message}")
                if refusal not in _UNDER_WAY:
                    break
        session.execute(f"INSERT INTO of_{other} {rows}").close()
    return refusal == _DISK_FULL


def _program(place: Place) -> Sequence[str]:
    # Each shard's file needs some 30 MB beside its rows while DuckDB merges row groups.
    return [*node(place), "--shards", "1"]


def _rows(start: int, end: int) -> str:
    """The query of some rows."""
    values = ", ".join(f"hash(i * {_VALUES} + {number}) AS h{number}" for number in range(_VALUES))
    return f"SELECT i AS id, {values} FROM range({start}, {end}) AS numbers (i)"


def _inserts(rows: int) -> Iterator[tuple[int, str]]:
    """The statements that load the table, each with the number of rows before it."""
    for start in range(0, rows, _BLOCK_ROWS):
        yield start, f"INSERT INTO t {_rows(start, min(start + _BLOCK_ROWS, rows))}"


def _used(cluster: Cluster, megabytes: float) -> str:
    """How much the fullest node has."""
    used = {
        name: shutil.disk_usage(each.disk.seen_from_here).used / 1e6
        for name, each in cluster.nodes.items()
        if each.disk is not None
    }
    fullest = max(used, key=lambda name: used[name])
    return f"the fullest node, {fullest}, has {used[fullest]:.0f} MB: {used[fullest] / megabytes:.0%} of the table"
