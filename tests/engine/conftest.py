"""These fixtures are an S3 store, a node that is not the primary, and a session on that node."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.session import Session
from tests.engine.storage.archive.seaweed import Seaweed, seaweed
from tests.engine.two_nodes import Node, two_nodes


@pytest.fixture(scope="session")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Seaweed]:
    """Start one S3 server per test process, because it starts slowly. Each test uses its own prefix."""
    with seaweed(tmp_path_factory.mktemp("seaweed")) as store:
        yield store


@pytest.fixture
def node() -> Iterator[Node]:
    """Provide a replica node whose primary has a table `t` with three rows."""
    with two_nodes() as node:
        yield node


@pytest.fixture
def replica(node: Node) -> Iterator[Session]:
    """Open a session on the replica node."""
    with node.database.session() as session:
        yield session
