"""How well a node is, and whom it asks for that."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any, NoReturn

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.storage import duck
from duckraft.proxy.node.health import Health
from tests.engine.consensus.coordination.wait import until


def test_a_database_that_answers_with_errors_is_not_well(monkeypatch: pytest.MonkeyPatch) -> None:
    """As DuckDB does to everything after a fatal error, at once."""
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


def test_a_node_whose_disk_hangs_is_not_well(monkeypatch: pytest.MonkeyPatch) -> None:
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


def test_the_database_is_asked_nothing_any_more_once_that_is_over(monkeypatch: pytest.MonkeyPatch) -> None:
    """It could not be closed otherwise."""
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
