"""`deployed` starts a server or a cluster with given replication groups, for clients of PostgreSQL's protocol."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import psycopg

from duckraft.proxy.node.ports import free_ports

from .processes import WAIT_TIMEOUT_S, Cluster, Node, alone, node

FAILURE_TIMEOUT = "20s"
"""The timeout is long, so that a busy machine causes no elections."""
_POLL_S = 0.2
_INCOMPLETE_GROUPS = "FROM duckraft.groups WHERE primary_node IS NULL OR len(present_nodes) < len(nodes)"


@dataclass(frozen=True)
class Target:
    """A database that speaks PostgreSQL's protocol. `on` is the ON GROUPS clause of its distributed tables, if any."""

    dsn: str
    on: str = ""
    is_duckraft: bool = True

    def connect(self, dialect: str | None = "postgresql") -> psycopg.Connection:
        """Open a connection in autocommit mode. Without a dialect, duckraft uses its default."""
        options = {"options": f"-c dialect={dialect}"} if dialect and self.is_duckraft else {}
        return psycopg.connect(self.dsn, autocommit=True, **options)

    def query(self, sql: str) -> list[tuple]:
        """Return the rows of a query, which duckraft may not answer from a view that it does not name."""
        with self.connect() as connection:
            if self.is_duckraft:
                connection.execute("SET view_rewrite = off")
            return connection.execute(sql).fetchall()


@dataclass(frozen=True)
class Deployment:
    """A running database. `target` is its first primary, and only duckraft has a `cluster`."""

    target: Target
    cluster: Cluster | None = None
    groups: Sequence[str] = ()
    api_ports: Mapping[str, int] = field(default_factory=dict)

    def at(self, name: str) -> Target:
        """Return the target for connections to one node."""
        return replace(self.target, dsn=_dsn(self.cluster[name]))


@contextmanager
def deployed(
    folder: Path,
    nodes: int,
    groups: Mapping[str, Sequence[str]],
    options: Sequence[str] = (),
    *,
    api: bool = False,
    detached: bool = False,
    failure_timeout: str | None = FAILURE_TIMEOUT,
    **cluster_options,
) -> Iterator[Deployment]:
    """Run nodes with further command-line options during the block. One node without groups is a standalone server.

    `groups` has the nodes of each replication group. `api` opens the HTTP API, and `detached` gives each node its own
    process session. The other arguments are those of `Cluster`.
    """
    is_standalone, ports = nodes == 1 and not groups, free_ports(4 * nodes)
    api_ports = {f"n{number}": ports[-number] for number in range(1, nodes + 1)} if api else {}

    def program(place):
        listeners = ["--api", f"127.0.0.1:{api_ports[place.name]}"] if api else []
        return [*(alone if is_standalone else node)(place), *listeners, *options]

    timeout = None if is_standalone else failure_timeout
    cluster = Cluster(folder, nodes, program, failure_timeout=timeout, ports=ports, **cluster_options)
    for one in cluster.nodes.values():
        one.is_detached = detached
    with cluster:
        for name, members in groups.items():
            cluster["n1"].ask(f"CREATE REPLICATION GROUP {name} ON NODES ({', '.join(members)})")
        wait_for_groups(cluster)
        on = f" ON GROUPS ({', '.join(groups)})" if groups else ""
        yield Deployment(Target(_dsn(cluster.primary()), on), cluster, list(groups), api_ports)


def wait_for_groups(cluster: Cluster, asked: str = "n1") -> None:
    """Wait until every replication group has a primary and all its nodes. Raises TimeoutError."""
    ends_at = time.monotonic() + WAIT_TIMEOUT_S
    while found := cluster[asked].ask(_INCOMPLETE_GROUPS):
        if time.monotonic() > ends_at:
            raise TimeoutError(f"these groups are still incomplete: {found}")
        time.sleep(_POLL_S)


def processes(cluster: Cluster, name: str) -> list[int]:
    """Return the process ids of a node and its replication groups, or none if it is not running."""
    process = cluster[name].process_id
    return [] if process is None else [process, *cluster[name].group_processes()]


def _dsn(server: Node) -> str:
    host, _, port = server.place.postgres.rpartition(":")
    return f"host={host} port={port} user=test dbname=duckraft"
