"""These are the databases on which policies are compared with PostgreSQL and searched for leaks."""

from __future__ import annotations

import tempfile
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg

from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection
from duckraft.proxy.quack.connection import QuackConnection
from tests.faults.cluster.deployments import FAILURE_TIMEOUT, wait_for_groups
from tests.faults.cluster.processes import Cluster, node
from tests.faults.privileges.world import PASSWORD
from tests.proxy.server_thread import serving
from tests.support.configurations.deployment import Configuration, Deployment

LAYOUTS = ("server", "groups", "replica", "cluster")
"""The first two run in this process. In the others, clients use a node that is not the primary."""

_SUPERUSER = f"CREATE USER boss PASSWORD '{PASSWORD}' SUPERUSER"
_PROTOCOLS = {"postgres": PostgresConnection, "lines": LinesConnection, "quack": QuackConnection}


@dataclass(frozen=True)
class Layout:
    """This class describes a running deployment. `ports` is by protocol, and `on` is any ON GROUPS clause."""

    ports: dict[str, int]
    on: str

    def connect(self, user):
        port = self.ports["postgres"]
        return psycopg.connect(
            host="127.0.0.1", port=port, user=user, password=PASSWORD, dbname="duckraft", autocommit=True
        )


@contextmanager
def deployed(name):
    """Start the named deployment with an empty database and the superuser `boss`, and yield its `Layout`."""
    on = " ON GROUPS (g1, g2)" if name in ("groups", "cluster") else ""
    with ExitStack() as stack:
        yield Layout((_in_process if name in LAYOUTS[:2] else _as_nodes)(stack, has_groups=bool(on)), on)


def _in_process(stack, *, has_groups):
    configuration = Configuration.DISTRIBUTED if has_groups else Configuration.EMBEDDED
    database = stack.enter_context(closing(Deployment(configuration))).engine
    with database.session() as session:
        session.execute(_SUPERUSER)
    return {
        name: stack.enter_context(serving(database, protocol)).port for name, protocol in _PROTOCOLS.items()
    }


def _as_nodes(stack, *, has_groups):
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    cluster = stack.enter_context(
        Cluster(folder, 2, lambda place: [*node(place), "--allow-files"], failure_timeout=FAILURE_TIMEOUT)
    )
    if has_groups:
        for number in (1, 2):
            cluster["n1"].ask(f"CREATE REPLICATION GROUP g{number} ON NODES (n{number})")
        wait_for_groups(cluster)
    cluster["n2"].ask(_SUPERUSER)
    return {
        name: int(getattr(cluster["n2"].place, name).rpartition(":")[2]) for name in ("postgres", "lines")
    }
