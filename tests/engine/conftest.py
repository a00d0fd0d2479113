"""These fixtures are an S3 store, a node that is not the primary, and a session on that node."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.session import Session
from tests.engine.storage.archive.seaweed import Seaweed, seaweed
from tests.engine.two_nodes import Node, two_nodes


@pytest.fixture(scope="session")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Seaweed]:
    """One for all tests of a process, as it takes long to start. Each takes a prefix of its own."""
    with seaweed(tmp_path_factory.mktemp("seaweed")) as store:
        yield store


@pytest.fixture
def node() -> Iterator[Node]:
    """Its primary has a table `t` of three rows."""
    with two_nodes() as node:
        yield node


@pytest.fixture
def replica(node: Node) -> Iterator[Session]:
    """A session on the node."""
    with node.database.session() as session:
        yield session
