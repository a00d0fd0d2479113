"""A database in memory with three shards, and a session on it; a store that speaks S3."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.archive.seaweed import Seaweed, seaweed


@pytest.fixture
def database() -> Iterator[Database]:
    """A new database in memory."""
    with Database.open(shards=3, threads=2) as database:
        yield database


@pytest.fixture
def session(database: Database) -> Session:
    """A session on it."""
    return database.session()


@pytest.fixture(scope="session")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Seaweed]:
    """One for all tests of a process, as it takes long to start. Each takes a prefix of its own."""
    with seaweed(tmp_path_factory.mktemp("seaweed")) as store:
        yield store
