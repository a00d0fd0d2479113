"""These fixtures provide a Quack server with a small sharded table, and a client of protocol version 3."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from duckraft.proxy.quack.connection import QuackConnection
from tests.proxy.quack.client import Client
from tests.proxy.server_thread import RunningServer, serving


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(shards=2) as opened:
        yield opened


@pytest.fixture
def session(database: Database) -> Iterator[Session]:
    """Create and fill the sharded table `t`, and yield an embedded session."""
    with database.session() as opened:
        opened.execute("CREATE TABLE t (i INTEGER PRIMARY KEY, s VARCHAR) SHARD BY HASH (i)")
        opened.execute("INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        yield opened


@pytest.fixture
def running(session: Session) -> Iterator[RunningServer]:
    with serving(session.database, QuackConnection) as found:
        yield found
        found.server.loop.call_soon_threadsafe(found.server.force_stop)


@pytest.fixture
def client(running: RunningServer) -> Client:
    return Client(running.port)
