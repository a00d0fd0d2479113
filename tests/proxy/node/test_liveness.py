"""A node announces its liveness to a store that loses the record."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace
from typing import Any

from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.membership import Member, Membership
from duckraft.engine.errors import Error, StoreUnavailableError
from duckraft.proxy.node.liveness import LivenessAnnouncer
from tests.support.waiting import until


def test_a_recently_restored_store_does_not_remove_a_node() -> None:
    store, checks, removed = LocalStore(), list[int](), list[Error]()
    members, attended = Membership(store), list[Member]()
    me = Member("n1", "id1", "127.0.0.1:1", number=1)

    def check() -> None:
        """Simulate a healthy store, then a replaced one, then one whose data has been restored."""
        checks.append(1)
        if len(checks) == 2:
            members.join(me)
            raise StoreUnavailableError("set back")

    def attending(member: Member) -> Any:
        attended.append(member)
        return nullcontext(lambda: True)

    links: Any = SimpleNamespace(
        me=SimpleNamespace(name="n1", id="id1", number=1), learn=lambda *_: None, serve=lambda *_: None
    )
    directory: Any = SimpleNamespace(addresses={1: me.address}, leave=lambda: None)
    coordination: Any = SimpleNamespace(store=store, members=members, check=check, presence=attending)
    with LivenessAnnouncer(directory, links, coordination, address=me.address, removed=removed.append):
        until(lambda: bool(removed or attended))
    assert removed == []
