"""These fixtures start one PostgreSQL server per test module, and create a database in it for each test."""

from __future__ import annotations

import uuid

import pytest

from duckraft.engine.cdc.mirror import apply_loop, worker
from tests.proxy.postgresql import running_server

from .publisher import SETTINGS, Mirror, Publisher


@pytest.fixture(scope="module")
def postgresql(request):
    with running_server((*SETTINGS, "fsync=off"), is_latest=getattr(request, "param", False)) as server:
        yield server


@pytest.fixture
def publisher(postgresql, monkeypatch):
    monkeypatch.setattr(apply_loop, "INTERVAL_S", 0.02)
    monkeypatch.setattr(apply_loop, "SAMPLE_S", 0.05)
    monkeypatch.setattr(worker, "COPY_RETRY_S", 0.2)
    name, server = f"d{uuid.uuid4().hex}", Publisher(postgresql.address)
    server.run(f"CREATE DATABASE {name}")
    yield Publisher(f"{postgresql.address} dbname={name}")
    server.run("SELECT pg_terminate_backend(active_pid, 5000) FROM pg_replication_slots")
    server.run("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")


@pytest.fixture
def mirror(publisher, database):
    mirror = Mirror(publisher, database)
    yield mirror
    with database.session() as session:
        session.execute("DROP SUBSCRIPTION IF EXISTS s")
