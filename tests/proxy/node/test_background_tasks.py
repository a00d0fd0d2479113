"""A node's background tasks work together, on a database with a fake Raft log."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

import pytest

from duckraft.engine.consensus.coordination.configuration import ClusterConfiguration
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.membership import Member, Membership, MemberState
from duckraft.engine.database import Database
from duckraft.engine.errors import StoreUnavailableError
from duckraft.proxy.node.background_tasks import RECOVERY, BackgroundTasks
from duckraft.proxy.node.high_water import HighWaterMarks
from tests.support.waiting import until

from .fake_node import COMMITTED, FakeNode


def test_a_node_awaits_manual_recovery_despite_an_initial_store_outage(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    set_state, tries = Membership.set_state, list[str]()

    def away_at_first(members: Membership, name: str, state: MemberState) -> Member:
        tries.append(name)
        if len(tries) == 1:
            raise StoreUnavailableError("away")
        return set_state(members, name, state)

    monkeypatch.setattr(Membership, "set_state", away_at_first)
    monkeypatch.setattr("duckraft.engine.consensus.coordination.mirror_thread._PAUSE_S", 0.01)
    node, sent = FakeNode(), set[int]()
    node.links.on_message = node.links.serve = lambda *_: None
    node.links.send = lambda number, *_: sent.add(number)
    node.journal.driver.set_timeouts = lambda *_: None
    node.journal.ack_policy = SimpleNamespace()
    node.journal.bytes_after = lambda _: 0
    node.journal.position = COMMITTED
    with Database.open(shards=1) as database, LocalStore() as store:
        node.replica.gateway, node.replica.is_full = database.gateway, False
        members, configuration = Membership(store), ClusterConfiguration(store)
        for name in ("n1", "n2"):
            members.join(Member(name, name, ""))
        configuration.set(f"{RECOVERY}n1", "manual")
        coordination = SimpleNamespace(members=members, maintain=lambda _: "", server=lambda: None)
        duties = BackgroundTasks(
            node.links,
            node.replica,
            cast("Any", coordination),
            configuration,
            HighWaterMarks(node.links),
            has_failed=True,
        )
        duties.start()
        try:
            until(lambda: duties.state.members[0].state is MemberState.DRAINING)
            until(lambda: node.replica.is_unfit)
            until(lambda: sent == {2})
        finally:
            duties.close()
