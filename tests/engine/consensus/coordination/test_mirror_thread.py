"""A callback is notified of a store's changes, despite failures."""

from __future__ import annotations

from contextlib import closing

import pytest

from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.mirror import Mirror
from duckraft.engine.consensus.coordination.mirror_thread import MirrorThread
from duckraft.engine.errors import StoreUnavailableError
from tests.engine.consensus.coordination.subjects import FaultyStore
from tests.support.waiting import until

from .test_mirror import values


def test_the_latest_value_is_delivered_despite_repeated_failures(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("duckraft.engine.consensus.coordination.mirror_thread._PAUSE_S", 0.001)
    store, told = FaultyStore(LocalStore()), list[dict[bytes, bytes]]()

    def take(value: dict[bytes, bytes]) -> None:
        told.append(value)
        if len(told) < 3:
            raise StoreUnavailableError("away")
        if value == {b"a": b"2"}:
            raise ValueError("of a newer version")

    store.cut = True
    with closing(MirrorThread("test", lambda: Mirror(store, b"", values), take)):
        store.cut = False
        until(lambda: told == [{}] * 3)
        store.put(b"a", b"2")
        until(lambda: told[-1] == {b"a": b"2"})
        store.put(b"a", b"3")
        until(lambda: told[-1] == {b"a": b"3"})
    assert len(told) == 5
