"""A node's health depends on its database and its disk."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any, NoReturn

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.proxy.node.health import Health
from tests.support.waiting import until


def test_a_database_that_returns_errors_is_unhealthy(monkeypatch: pytest.MonkeyPatch) -> None:
    """After a fatal error, DuckDB fails every call immediately."""
    monkeypatch.setattr("duckraft.proxy.node.health.SLOW_S", 60.0)
    status: Any = SimpleNamespace(failure=None)
    with Database.open(shards=1) as database:
        health = Health(database.gateway)

        def failing(**_: bool) -> NoReturn:
            raise OperationalError("the database has been invalidated")

        def look() -> tuple[str, ...]:
            health.tick()
            health.close()
            return health.state(status, is_full=False)[1]

        with monkeypatch.context() as broken:
            broken.setattr(database.gateway, "internal_connection", failing)
            assert "the database returns errors: the database has been invalidated" in look()
        assert not any("errors" in ailment for ailment in look())


def test_a_node_with_a_hung_disk_is_unhealthy(monkeypatch: pytest.MonkeyPatch) -> None:
    goes_on = threading.Event()
    monkeypatch.setattr("duckraft.proxy.node.health.SLOW_S", 0.01)
    monkeypatch.setattr("duckraft.proxy.node.health.host_health_problems", lambda _: goes_on.wait(30) and [])
    status: Any = SimpleNamespace(failure=None)
    with Database.open(shards=1) as database:
        health = Health(database.gateway)
        health.tick()
        until(lambda: "the database or its disk is not responding" in health.state(status, is_full=False)[1])
        goes_on.set()
        until(lambda: health.state(status, is_full=False) == (100, ()))


def test_a_stopped_health_check_no_longer_queries_the_database(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the database could not be closed."""
    monkeypatch.setattr("duckraft.proxy.node.health.SLOW_S", 60.0)
    with Database.open(shards=1) as database:
        asking, asked = database.gateway.internal_connection, []

        @contextmanager
        def asking_slowly(**how: bool) -> Iterator[duck.Connection]:
            time.sleep(0.1)
            with asking(**how) as connection:
                yield connection
            asked.append(connection)

        monkeypatch.setattr(database.gateway, "internal_connection", asking_slowly)
        health = Health(database.gateway)
        health.tick()
        health.close()
        assert len(asked) == 1
