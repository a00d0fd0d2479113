"""These fixtures speed up resharding, and provide a database with three in-process replication groups."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.cluster.resharding import mover, planner, runner
from duckraft.engine.database import Database
from tests.engine.cluster.distributed.in_process import InProcess


@pytest.fixture(autouse=True)
def fast_resharding(monkeypatch) -> None:
    """Make even small tables migrate in several chunks, and shorten the pauses of resharding tasks."""
    monkeypatch.setattr(planner, "_PIECE_ROWS", 200)
    monkeypatch.setattr(mover, "SHARE", 0.9)
    monkeypatch.setattr(runner, "_FOLLOW_S", 0.02)


@pytest.fixture
def groups() -> Iterator[dict[str, Database]]:
    databases = {name: Database.open(None, shards=2) for name in ("east", "west", "north")}
    yield databases
    for database in databases.values():
        database.close()


@pytest.fixture
def home(groups) -> Iterator[Database]:
    with Database.open(None, shards=2) as database:
        database.gateway.groups = InProcess(groups)
        yield database
