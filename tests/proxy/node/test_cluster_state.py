"""A node caches members and settings as they change, even if the store loses them."""

from __future__ import annotations

import threading
from collections import Counter
from types import SimpleNamespace
from typing import Any

from duckraft.engine.consensus.coordination.configuration import ClusterConfiguration
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.membership import Member, Membership
from duckraft.engine.consensus.coordination.store import Delete, Transaction
from duckraft.engine.errors import StoreUnavailableError
from duckraft.proxy.node.cluster_state import ClusterState
from duckraft.proxy.node.events import Events
from tests.support.waiting import TIMEOUT_S, until


def test_the_state_follows_the_store_and_survives_its_data_loss() -> None:
    store, told = LocalStore(), list[str]()
    members, configuration, events = Membership(store), ClusterConfiguration(store), Events(Counter())
    lost = threading.Event()

    def check() -> None:
        if store.get(b"members/last-number") is None:
            lost.set()
            raise StoreUnavailableError("lost")

    coordination: Any = SimpleNamespace(members=members, check=check)
    members.join(Member("n1", "id1", ""))

    def take() -> None:
        """Fail the first time, as if the store needed to apply the settings were unavailable."""
        told.append(state.settings.replication_mode)
        if len(told) == 1:
            raise StoreUnavailableError("away")

    state = ClusterState(coordination, configuration, events)
    assert [member.name for member in state.members] == ["n1"]
    state.start(take)
    try:
        until(lambda: len(told) == 2)
        configuration.set("replication_mode", "sync")
        until(lambda: told[-1] == "sync")
        members.join(Member("n2", "id2", ""))
        until(lambda: len(state.members) == 2)
        members.remove("n2")
        until(lambda: len(state.members) == 1)
        store.commit(Transaction(then=(Delete(b"", prefix=True),)))
        assert lost.wait(TIMEOUT_S)
        assert [member.name for member in state.members] == ["n1"]
        assert state.texts == {"replication_mode": "sync"}
    finally:
        state.close()
    assert [(event.kind, event.node) for event in events.latest()] == [("joined", "n2"), ("removed", "n2")]
