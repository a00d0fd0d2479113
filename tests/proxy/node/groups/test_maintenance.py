"""The metadata group's primary maintains the other groups, which are faked here."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import cast

import pytest

from duckraft.engine.consensus.coordination.groups import Group, GroupRecords
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.membership import Member, MemberState
from duckraft.engine.errors import OperationalError
from duckraft.proxy.node.groups import maintenance
from duckraft.proxy.node.groups.group_client import GroupClient
from duckraft.proxy.node.groups.maintenance import GroupMaintenance, MetadataGroupView
from duckraft.proxy.node.groups.member_status import MemberStatus


def standing(name: str, *, is_present: bool = True, is_primary: bool = False) -> MemberStatus:
    return MemberStatus(0, name, "", is_present, is_primary)


class FakeGroupClient:
    """This fake records calls in `ran` and `released`, and rejects statements that start with `refuses`."""

    def __init__(self) -> None:
        self.group = Group("g1", "id", ("n1", "n2"), is_founded=True)
        self.told = [standing("n1.1"), standing("n2.2", is_present=False)]
        self.ran: list[str] = []
        self.released: list[str] = []
        self.refuses = "nothing"

    def execute(self, *statements: str) -> None:
        if statements[0].startswith(self.refuses):
            raise OperationalError("not now")
        self.ran.extend(statements)

    def got(self, *beginnings: str) -> list[str]:
        return [sql for sql in self.ran if sql.startswith(beginnings)]

    def fetch_status(self) -> list[MemberStatus]:
        return self.told

    def release(self, members: Iterable[str]) -> None:
        self.released.extend(members)


class Fixture:
    def __init__(self) -> None:
        self.guest = FakeGroupClient()
        self.guests = [self.guest]
        self.is_primary = True
        self.settings = {"failure_timeout": "1s", "heartbeat_interval": "9ms", "alert_webhook": "none"}
        self.members = [Member("n1", "", "", number=1), Member("n2", "", "", number=2)]
        home = MetadataGroupView(lambda: self.is_primary, lambda: self.settings, lambda: self.members)
        self.records = GroupRecords(LocalStore())
        self.upkeep = GroupMaintenance(home, self.records, lambda: cast("list[GroupClient]", self.guests))
        self.upkeep.close()  # The tests look themselves.


@pytest.fixture
def home() -> Fixture:
    return Fixture()


def test_changed_cluster_settings_are_propagated_to_groups(home: Fixture) -> None:
    home.guest.refuses = "SET CLUSTER failure"
    home.upkeep.tick()
    home.guest.refuses = "nothing"
    for _ in range(2):
        home.upkeep.tick()
    heartbeat, failure = "SET CLUSTER heartbeat_interval = '9ms'", "SET CLUSTER failure_timeout = '1s'"
    assert home.guest.got("SET") == [heartbeat, failure]
    home.is_primary, home.settings = False, {"failure_timeout": "2s"}
    home.upkeep.tick()
    assert home.guest.got("SET") == [heartbeat, failure]


def test_a_replaced_node_leaves_once_the_new_one_is_there(home: Fixture) -> None:
    home.upkeep.tick()
    home.members[1] = Member("n2", "", "", number=5)
    home.upkeep.tick()
    assert home.guest.released == []
    home.guest.told.append(standing("n2.5"))
    home.upkeep.tick()
    assert home.guest.released == ["n2.2"]
    del home.guest.told[1]
    home.upkeep.tick()
    assert home.guest.released == ["n2.2"]


def test_nodes_beyond_the_replicas_form_groups(home: Fixture) -> None:
    def groups() -> list[tuple[str, ...]]:
        home.upkeep.tick()
        return [group.nodes for group in home.records.read().groups]

    home.members = [Member(f"n{number}", "", "", number=number) for number in range(1, 7)]
    assert groups() == []
    home.settings = {"replicas": "6"}
    assert groups() == []
    home.settings = {"replicas": "3"}
    assert groups() == [("n1", "n2", "n3"), ("n4", "n5", "n6")]
    home.members += [Member("n7", "", "", number=7), Member("n8", "", "", number=8)]
    assert len(groups()) == 2
    home.members.append(Member("n9", "", "", number=9))
    assert groups()[2:] == [("n7", "n8", "n9")]


def test_a_node_with_two_primaries_gives_one_to_a_node_without(
    home: Fixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    other = FakeGroupClient()
    home.guests.append(other)
    home.guest.told = [standing("n1.1", is_primary=True), standing("n2.2", is_present=False)]
    other.told = [standing("n1.1", is_primary=True), standing("n3.3")]
    monkeypatch.setattr(maintenance, "_BALANCE_PRIMARIES_S", 0.0)

    def moved() -> list[str]:
        home.upkeep.tick()
        return [sql for sql in home.guest.ran + other.ran if sql.startswith("FAILOVER")]

    assert moved() == []  # It has not been so for long yet.
    assert moved() == ['FAILOVER TO "n3.3"']
    other.told = [standing("n1.1"), standing("n3.3", is_primary=True)]
    assert len(moved()) == len(moved()) == 1


def test_groups_are_formed_over_zones(home: Fixture) -> None:
    home.members = [Member(f"n{at}", "", "", zone) for at, zone in enumerate("aabb", start=1)]
    home.settings = {"replicas": "2"}
    home.upkeep.tick()
    assert [group.nodes for group in home.records.read().groups] == [("n1", "n3"), ("n2", "n4")]


def test_a_drained_node_is_drained_in_its_groups_unless_all_members_are(home: Fixture) -> None:
    def told(*drained: str) -> list[str]:
        states = {True: MemberState.DRAINING, False: MemberState.ACTIVE}
        home.members = [replace(one, state=states[one.name in drained]) for one in home.members]
        home.guest.ran.clear()
        home.upkeep.tick()
        return home.guest.got("DRAIN", "RESUME")

    assert told() == [
        'RESUME NODE "n1.1"',
        'RESUME NODE "n2.2"',
    ]  # Another primary may have told it otherwise.
    home.guest.refuses = "DRAIN"
    assert told("n1") == []
    home.guest.refuses = "nothing"
    assert told("n1") == ['DRAIN NODE "n1.1"']
    assert told("n1") == []
    assert told("n1", "n2") == ['RESUME NODE "n1.1"']


def test_a_drained_node_is_given_no_primary(home: Fixture) -> None:
    home.guests.append(home.guest)
    home.guest.told = [standing("n1.1", is_primary=True), standing("n2.2")]
    home.members[1] = replace(home.members[1], state=MemberState.DRAINING)
    home.upkeep.tick()
    assert home.guest.got("FAILOVER") == []


def test_groups_do_not_balance_themselves(home: Fixture) -> None:
    home.settings = {"balancing": "on", "shard_size_limit": "1MB", "failure_timeout": "1s"}
    home.upkeep.tick()
    assert home.guest.got("SET") == ["SET CLUSTER failure_timeout = '1s'"]


def test_with_balancing_nodes_that_join_together_form_groups_together(home: Fixture) -> None:
    home.settings = {"replicas": "3", "balancing": "on"}
    for count in (4, 4, 5, 5, 6, 6, 6, 6, 6):
        home.members = [Member(f"n{number}", "", "", number=number) for number in range(1, count + 1)]
        home.upkeep.tick()
    groups = home.records.read().groups
    assert [(one.nodes, one.is_formed) for one in groups] == [
        (("n1", "n2", "n3"), True),
        (("n4", "n5", "n6"), True),
    ]
