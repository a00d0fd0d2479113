"""Membership tracks which nodes belong to the cluster, and which are live."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from duckraft.engine.consensus.coordination.lease_keeper import RenewedLease
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.membership import Member, Membership, MemberState, Presence
from duckraft.engine.consensus.coordination.store import Store
from duckraft.engine.errors import OperationalError, ProgrammingError
from tests.support.waiting import TIMEOUT_S

N1 = Member("n1", "id-1", "127.0.0.1:7001", "here", number=1)
N2 = Member("n2", "id-2", "127.0.0.1:7002", number=2)


@pytest.fixture
def store() -> Iterator[Store]:
    """Provide a private store, since all members in a store form one cluster."""
    with LocalStore() as store:
        yield store


@pytest.fixture
def cluster(store: Store) -> Membership:
    """Provide a cluster without members."""
    return Membership(store)


@pytest.fixture
def lease(store: Store) -> Iterator[RenewedLease]:
    """Provide a node's lease."""
    with RenewedLease(store, 60) as lease:
        yield lease


def test_members_are_listed_by_name_whether_live_or_not(cluster: Membership, lease: RenewedLease) -> None:
    assert cluster.members() == ()
    assert cluster.join(replace(N1, number=0)) == N1
    assert cluster.join(replace(N2, number=0)) == N2
    incarnation = cluster.announce(N1, lease)
    assert cluster.members() == (Presence(N1, True, incarnation), Presence(N2, False, 0))


def test_a_member_that_is_gone_still_belongs_to_the_cluster(
    store: Store, cluster: Membership, lease: RenewedLease
) -> None:
    cluster.join(N1)
    first = cluster.announce(N1, lease)
    lease.close()
    assert cluster.members() == (Presence(N1, False, 0),)
    with RenewedLease(store, 60) as again:
        second = cluster.announce(N1, again)
        assert second > first
        assert cluster.members() == (Presence(N1, True, second),)


def test_a_member_that_returns_before_its_old_lease_expires_stays_live(
    store: Store, cluster: Membership, lease: RenewedLease
) -> None:
    cluster.join(N1)
    old = store.grant(60)
    store.put(b"members/present/n1", b"", old.id)
    incarnation = cluster.announce(N1, lease)
    store.revoke(old.id)
    assert cluster.members() == (Presence(N1, True, incarnation),)


def test_a_member_may_change_its_address_but_not_its_assigned_state(cluster: Membership) -> None:
    cluster.join(N1)
    drained = cluster.set_state("n1", MemberState.DRAINING)
    assert drained == replace(N1, state=MemberState.DRAINING)
    moved = cluster.join(replace(N1, address="elsewhere:1"))
    assert moved == replace(drained, address="elsewhere:1")
    assert cluster.join(replace(N1, address="elsewhere:1")) == moved
    assert cluster.set_state("n1", MemberState.ACTIVE).state is MemberState.ACTIVE
    assert cluster.members()[0].member == replace(N1, address="elsewhere:1")


def test_a_name_belongs_to_one_node(cluster: Membership, lease: RenewedLease) -> None:
    cluster.join(N1)
    impostor = replace(N1, id="id-3")
    for attempt in (lambda: cluster.join(impostor), lambda: cluster.announce(impostor, lease)):
        with pytest.raises(OperationalError) as caught:
            attempt()
        assert caught.value.sqlstate == "42710"
    assert cluster.members() == (Presence(N1, False, 0),)


def test_a_member_that_was_removed_is_gone_until_it_joins(cluster: Membership, lease: RenewedLease) -> None:
    cluster.join(N1)
    cluster.announce(N1, lease)
    cluster.remove("n1")
    assert cluster.members() == ()
    with pytest.raises(OperationalError):
        cluster.announce(N1, lease)
    with pytest.raises(OperationalError):
        cluster.update(N1)
    cluster.join(replace(N1, id="id-3"))
    assert cluster.members() == (Presence(replace(N1, id="id-3", number=2), False, 0),)


def test_no_two_nodes_ever_have_the_same_number(cluster: Membership) -> None:
    with ThreadPoolExecutor(4) as pool:
        joined = pool.map(lambda n: cluster.join(Member(f"n{n}", f"id-{n}", "127.0.0.1:1")), range(8))
        assert sorted(member.number for member in joined) == list(range(1, 9))
    cluster.remove("n1")
    assert cluster.join(N1).number == 9


def test_an_unknown_member_cannot_be_changed(cluster: Membership) -> None:
    for attempt in (
        lambda: cluster.remove("n9"),
        lambda: cluster.set_state("n9", MemberState.DRAINING),
    ):
        with pytest.raises(ProgrammingError, match='"n9"'):
            attempt()


def test_membership_can_be_watched(cluster: Membership, lease: RenewedLease) -> None:
    with cluster.follow() as following:
        cluster.join(N1)
        incarnation = cluster.announce(N1, lease)
        lease.close()
        seen = []
        for _ in range(3):
            assert following.poll(TIMEOUT_S)
            seen.append(following.value)
    assert seen == [(Presence(N1, False, 0),), (Presence(N1, True, incarnation),), (Presence(N1, False, 0),)]
