"""This fixture makes the test database a node of a fake cluster."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from tests.engine.admin.fake_cluster import FakeCluster


@pytest.fixture
def cluster(database: Database) -> Iterator[FakeCluster]:
    found = FakeCluster()
    database.gateway.cluster = found
    yield found
    database.gateway.cluster = None  # The next test may use the same database.
