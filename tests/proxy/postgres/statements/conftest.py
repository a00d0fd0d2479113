"""These fixtures provide an in-memory database and a client without a socket."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.proxy.postgres.state import ClientState

from .client import Client


@pytest.fixture
def database(database_with) -> Database:
    """Return an empty in-memory database with four shards."""
    return database_with(None, shards=4)


@pytest.fixture
def client(database: Database) -> Iterator[Client]:
    """Yield a client that has just connected."""
    with database.session() as session:
        client = Client(ClientState(database, lambda: session))
        yield client
        client.state.close()
