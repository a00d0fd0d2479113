"""This fixture makes the test database a node of a fake cluster."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from tests.engine.admin.fake_cluster import FakeCluster


@pytest.fixture
def cluster(database: Database) -> FakeCluster:
    found = FakeCluster()
    database.gateway.cluster = found
    return found
