"""Tests connect to a new database in each kind of deployment."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

from duckraft.engine.database import Database
from duckraft.engine.dbapi import Connection
from duckraft.proxy.client import connect_remote
from duckraft.proxy.lines.connection import LinesConnection
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.two_nodes import two_nodes
from tests.proxy.server_thread import serving

DEPLOYMENTS = ("embedded", "server", "replica", "groups")
"""The `replica` and `groups` deployments are also reached through a server."""


@contextmanager
def connected(place: str) -> Iterator[Connection]:
    with ExitStack() as stack:
        if place == "replica":
            database = stack.enter_context(two_nodes()).database
        else:
            groups = {
                name: stack.enter_context(Database.open(shards=1)) for name in "ab" if place == "groups"
            }
            database = stack.enter_context(Database.open(shards=2))
            database.gateway.groups = InProcess(groups) if groups else None
        if place != "embedded":
            port = stack.enter_context(serving(database, LinesConnection)).port
            database = stack.enter_context(connect_remote(f"duckraft://127.0.0.1:{port}"))
        yield stack.enter_context(closing(Connection(database, owns=False)))
