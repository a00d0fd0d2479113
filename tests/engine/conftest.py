"""These fixtures are an S3 store, a replica node, a session on it, and connections to shared DuckDB instances."""

from __future__ import annotations

from collections.abc import Iterator

import duckdb
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.session import Session
from tests.engine.archive.seaweed import Seaweed, seaweed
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


@pytest.fixture(scope="module")
def _plain_instance() -> Iterator[duckdb.DuckDBPyConnection]:
    with duckdb.connect() as instance:
        yield instance


@pytest.fixture
def plain_cursor(_plain_instance: duckdb.DuckDBPyConnection) -> Iterator[duckdb.DuckDBPyConnection]:
    """Yield a new connection to a plain DuckDB that a module's tests share. Committed changes outlive the test."""
    with _plain_instance.cursor() as connection:
        yield connection


@pytest.fixture(scope="module")
def _engine_instance() -> Iterator[duck.Connection]:
    with duck.open_instance(threads=1) as instance:
        yield instance


@pytest.fixture
def duck_cursor(_engine_instance: duck.Connection) -> Iterator[duck.Connection]:
    """Yield a connection like `plain_cursor`, but to an instance that has the engine's settings."""
    with duck.cursor(_engine_instance) as connection:
        yield connection
