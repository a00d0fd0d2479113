"""A node supervises its group replicas from metadata that may be stale."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.consensus.coordination.groups import GroupRecords, KnownGroups
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.proxy.node.groups.supervisor import Supervisor
from duckraft.proxy.node.links.identity import NodeIdentity
from duckraft.proxy.node.options import MemberOptions, NodeOptions


@pytest.fixture
def records() -> Iterator[GroupRecords]:
    with LocalStore() as store:
        yield GroupRecords(store)


def reconcile(path: Path, records: GroupRecords, known: KnownGroups) -> None:
    """Make node n1 act on its metadata. Each group process writes a file and exits."""
    program = (sys.executable, "-c", f"open({str(path / 'started')!r}, 'w')")
    options = NodeOptions(MemberOptions("n1", path), group_program=program)
    supervisor = Supervisor(NodeIdentity("c", 1, "n1", "id"), options, records, KnownGroups())
    supervisor.known = known
    supervisor.tick()
    supervisor.close()


def test_files_of_a_group_that_came_back_are_kept(tmp_path: Path, records: GroupRecords) -> None:
    group = records.create("g1", ["n1", "n2"])
    folder = tmp_path / "groups" / group.id
    folder.mkdir(parents=True)
    reconcile(tmp_path, records, KnownGroups((), {group.id: ("n1",)}))
    assert folder.exists()
    records.place("g1", ["n2"])
    reconcile(tmp_path, records, records.read())
    assert not folder.exists()
    assert records.read().left == {}


def test_a_group_is_bootstrapped_once(tmp_path: Path, records: GroupRecords) -> None:
    group = records.create("g1", ["n1"])
    old = records.read()
    records.record_founded(group)
    reconcile(tmp_path, records, old)
    assert records.read().groups[0].addresses == {}
    records.drop("g1")
    records.create("g1", ["n1"])
    reconcile(tmp_path, records, records.read())
    assert records.read().groups[0].addresses.keys() == {"n1"}


def test_a_new_node_takes_part_only_in_the_groups_that_name_it(tmp_path: Path, records: GroupRecords) -> None:
    for name, nodes in (("mine", ["n2", "n1"]), ("theirs", ["n2", "n3"])):
        group = records.create(name, nodes)
        records.record_founded(group)
        records.record_address(group, "n2", "127.0.0.1:7")
    reconcile(tmp_path, records, records.read())
    assert {group.name: "n1" in group.addresses for group in records.read().groups} == {
        "mine": True,
        "theirs": False,
    }
