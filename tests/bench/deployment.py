"""A workload is loaded into plain DuckDB and into duckraft, embedded or on replication groups.

Each database has its own directory, named after the workload and the layout. A directory whose load completed is
reused; any other is loaded again.
"""

from __future__ import annotations

import json
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click
import duckdb

from duckraft.engine.database import Database
from duckraft.engine.gateway.results.result import Result
from duckraft.proxy.client import connect_remote
from duckraft.proxy.node.ports import free_ports
from tests.faults.cluster.groups import group_layout
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster, NodeConfig, node

from .group_cluster import FAILURE_TIMEOUT, wait_for_groups
from .server_process import served
from .workload import Workload

COORDINATOR = "n1"
_LOADED = "loaded"
"""A file of this name marks a directory whose load completed."""
_PORTS_PER_NODE = 3


@dataclass(frozen=True, slots=True)
class Layout:
    """A layout says how duckraft is deployed for a benchmark.

    `nodes` is None for an embedded database. Otherwise the nodes form `nodes // replicas` groups. The remaining fields
    apply to each database.
    """

    nodes: int | None
    replicas: int
    shards: int
    threads: int
    memory_limit: str

    def __str__(self) -> str:
        where = "embedded" if self.nodes is None else f"{self.nodes} nodes in groups of {self.replicas}"
        return f"{where}, {self.shards} shards"


@dataclass(frozen=True, slots=True)
class Deployment:
    """This is a loaded duckraft database. `execute` takes SQL and parameters; `cluster` is None if embedded."""

    execute: Callable[[str, Sequence[object] | None], Result]
    cluster: Cluster | None = None


@contextmanager
def open_plain(workload: Workload, layout: Layout, root: Path) -> Iterator[duckdb.DuckDBPyConnection]:
    """Yield a connection to a single DuckDB file with the workload loaded."""
    folder = _directory(root / f"{workload.name}-duckdb")
    with duckdb.connect(str(folder / "one.duckdb"), config={"threads": layout.threads}) as plain:

        def load() -> None:
            workload.load_plain(plain.execute)
            plain.execute("CHECKPOINT")

        _load_once(folder, load)
        yield plain


@contextmanager
def open_embedded(workload: Workload, layout: Layout, root: Path) -> Iterator[Deployment]:
    """Yield an embedded duckraft database with the workload loaded."""
    folder = _directory(root / f"{workload.name}-embedded-{layout.shards}")
    with Database.open(folder / "data", shards=layout.shards, threads=layout.threads) as database:
        session = database.session()
        _load_once(folder, partial(_load, workload, session.execute))
        yield Deployment(session.execute)


@contextmanager
def open_groups(workload: Workload, layout: Layout, root: Path) -> Iterator[Deployment]:
    """Start local nodes in replication groups, load the workload, and yield a client of the coordinator."""
    assert layout.nodes is not None
    folder = _directory(root / f"{workload.name}-groups-{layout.nodes}-{layout.replicas}-{layout.shards}")
    ports, program = _ports(folder, layout.nodes), partial(_program, layout)
    # The setting persists, and a restarted first node has no quorum to set it with.
    timeout = None if (folder / _LOADED).exists() else FAILURE_TIMEOUT
    with (
        Cluster(folder, layout.nodes, program, failure_timeout=timeout, ports=ports) as cluster,
        connect_remote(cluster[COORDINATOR].place.url_for(WAIT_TIMEOUT_S)) as database,
        database.session() as session,
    ):
        groups = group_layout(list(cluster.nodes), len(cluster.nodes) // layout.replicas, layout.replicas)
        if not (folder / _LOADED).exists():
            for name, members in groups.items():
                session.execute(f"CREATE REPLICATION GROUP {name} ON NODES ({', '.join(members)})").close()
            wait_for_groups(cluster)
        _load_once(folder, partial(_load, workload, session.execute, list(groups)))
        wait_for_groups(cluster)
        yield Deployment(session.execute, cluster)


def compare_loads(workload: Workload, layout: Layout) -> None:
    """Print how long the load and a checkpoint take on one server and on groups."""
    with tempfile.TemporaryDirectory() as root:
        folder = _directory(Path(root, f"{workload.name}-server-{layout.shards}"))
        with (
            served(folder / "data", _resources(layout), "lines") as server,
            connect_remote(f"duckraft://{server.host}:{server.port}") as database,
            database.session() as session,
        ):
            _load_once(folder, partial(_load, workload, session.execute))
        with open_groups(workload, layout, Path(root)):
            pass


def _load(workload: Workload, execute: Callable[[str], Result], groups: Sequence[str] = ()) -> None:
    workload.load_sharded(lambda sql: execute(sql).close(), groups)
    execute("CHECKPOINT").close()


def _directory(folder: Path) -> Path:
    """Create a database's directory and return its absolute path, first deleting any incomplete load."""
    if folder.exists() and not (folder / _LOADED).exists():
        shutil.rmtree(folder)
    folder.mkdir(parents=True, exist_ok=True)
    return folder.resolve()


def _load_once(folder: Path, load: Callable[[], None]) -> None:
    if not (folder / _LOADED).exists():
        began = time.perf_counter()
        load()
        (folder / _LOADED).touch()
        click.echo(f"loaded {folder.name} in {time.perf_counter() - began:.1f} s")


def _ports(folder: Path, nodes: int) -> list[int]:
    """Return the nodes' ports, which are saved for later runs because nodes store each other's addresses."""
    file = folder / "ports.json"
    if not file.exists():
        file.write_text(json.dumps(list(free_ports(_PORTS_PER_NODE * nodes))))
    return list(json.loads(file.read_text()))


def _program(layout: Layout, place: NodeConfig) -> Sequence[str]:
    return [*node(place), *_resources(layout)]


def _resources(layout: Layout) -> list[str]:
    resources = ["--threads", str(layout.threads), "--memory-limit", layout.memory_limit]
    return ["--shards", str(layout.shards), *resources, "--allow-files"]
