"""The `client` fixture is connected to a database with one small table."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.engine.postgres.pg_catalog.support import ask as ask
from tests.engine.postgres.pg_catalog.support import empty as empty
from tests.engine.postgres.pg_catalog.support import shop as shop
from tests.proxy.postgres.wire_client import Client


@pytest.fixture
def client(database_with) -> Iterator[Client]:
    with database_with(None, shards=2).session() as session:
        session.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, n VARCHAR)")
        session.execute("INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        yield Client(session)
