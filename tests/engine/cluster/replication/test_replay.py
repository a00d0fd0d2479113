"""Replay handles the conditions that prevent a commit from being applied."""

from __future__ import annotations

from threading import Event
from types import SimpleNamespace
from typing import Any, cast

import pytest

from duckraft.engine.catalog import store
from duckraft.engine.catalog.model import Catalog
from duckraft.engine.cluster.replication import replay
from duckraft.engine.cluster.replication.records import Change, Kind, Record, encode
from duckraft.engine.cluster.replication.replay import Replay
from duckraft.engine.errors import LogDamagedError, OperationalError
from duckraft.engine.storage.supervisor import Supervisor


def test_waiting_for_disk_space_does_not_consume_the_conflict_timeout(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(replay, "_CONFLICT_TIMEOUT_S", 0.1)  # Less than it takes to look for room again.
    problems = [OperationalError("full", sqlstate="53100"), OperationalError("in the way", sqlstate="40001")]

    def apply(_: object) -> None:
        if problems:
            raise problems.pop(0)

    gateway = SimpleNamespace(transactions=SimpleNamespace(stores={}, supervisor=Supervisor()))
    played = cast("Any", None)
    one = Replay(cast("Any", gateway), played, played, played, played, lambda: None, Event())
    monkeypatch.setattr(one, "_apply", apply)
    one._apply_with_retries(Change(1, 1, b"", ()))
    assert problems == []


def test_an_entry_from_a_newer_version_stops_a_node_and_preserves_its_files(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    change = Change(1, 1, b"".join(encode(Record(Kind.CATALOG, data=store.encode(Catalog("x", 1, 2))))), ())
    journal = SimpleNamespace(take=lambda *_: [change])
    played = cast("Any", None)
    one = Replay(played, cast("Any", journal), played, played, played, lambda: None, Event())
    monkeypatch.setattr(store, "NEWEST_FORMAT", store.FORMAT - 1)
    with pytest.raises(LogDamagedError) as raised:
        one.run(0, lambda: True)
    assert "the same version as the other nodes" in (raised.value.hint or "")

    def apply(_: object) -> None:
        raise LogDamagedError("operations of version 99 are in the log")

    monkeypatch.setattr(one, "_apply", apply)
    with pytest.raises(LogDamagedError):
        one._apply_with_retries(change)
