"""A node runs a group's process and database, and restarts them."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.consensus.coordination.groups import GroupRecords
from duckraft.engine.errors import Error, OperationalError, ProgrammingError
from duckraft.engine.gateway.services.groups import GroupState
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.types import Row
from duckraft.proxy.node.groups import groups as module
from duckraft.proxy.node.groups.groups import NodeGroups
from duckraft.proxy.node.groups.maintenance import MetadataGroupView as Upkept
from duckraft.proxy.node.options import MemberOptions, NodeOptions
from duckraft.shell.cluster.start import GROUP_PROGRAM
from tests.proxy.node.members import TIMEOUT_S, Nodes
from tests.support.waiting import until

ADA = Client("ada", "postgres", "127.0.0.1:9", "psql", identity="ada 2")


class Home:
    """This class runs a node of the metadata group in this process, without roles."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.nodes = Nodes(path)
        self.member = self.nodes.start("n1")
        self.records = GroupRecords(self.member.coordination.store)

    def groups(self, program: tuple[str, ...] = GROUP_PROGRAM) -> NodeGroups:
        member = MemberOptions(
            "n1", self.path / "n1", "127.0.0.1:0", secret_file=self.path / "secret", shards=1, threads=1
        )
        options = NodeOptions(member, group_program=program)
        return NodeGroups(
            self.member.links.me,
            self.member.credentials,
            options,
            self.records,
            lambda client: False,
            Upkept(lambda: True, lambda: {"failure_timeout": "700ms"}, list),
        )

    def processes(self) -> list[int]:
        """Return this node's group processes."""
        children = Path(f"/proc/self/task/{os.getpid()}/children")
        found = (
            int(one) for task in children.parents[1].glob("*/children") for one in task.read_text().split()
        )
        return [one for one in found if b"group_node" in Path(f"/proc/{one}/cmdline").read_bytes()]


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Home]:
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join(sys.path))
    home = Home(tmp_path)
    yield home
    home.nodes.close()


def ask(groups: NodeGroups, sql: str) -> list[Row]:
    """Run a statement in g1 once it has a primary, and return the result."""
    ends_at = time.monotonic() + TIMEOUT_S
    while True:
        try:  # On a busy machine, a restart can outlast the patience of `open_session`.
            with groups.open_session("g1", ADA, TIMEOUT_S) as session:
                result = session.execute(sql)
                return result.fetchall() if result.columns else []
        except OperationalError as error:
            if error.sqlstate != "57P03" or time.monotonic() > ends_at:
                raise
        time.sleep(0.02)


@pytest.mark.slow
def test_a_group_has_a_database_that_outlives_its_process_and_its_node(home: Home) -> None:
    groups = home.groups()
    try:
        home.records.create("g1", ["n1"])
        assert until(lambda: groups.names() == ["g1"])
        ask(groups, "CREATE TABLE t (a INTEGER PRIMARY KEY)")
        ask(groups, "INSERT INTO t VALUES (1), (2)")
        assert groups.states() == [GroupState("g1", ("n1",), "n1", ("n1",))]
        # It may do there what anybody may who has no rights on files.
        with pytest.raises(Error, match="FILES"):
            ask(groups, "SELECT * FROM read_text('/etc/hostname')")
        asked = "SELECT value FROM duckraft.cluster_settings WHERE name = 'failure_timeout'"
        assert until(lambda: ask(groups, asked) == [("700ms",)])
        session = groups.open_session("G1", ADA, TIMEOUT_S)
        (process,) = home.processes()
        os.kill(process, signal.SIGKILL)
        assert until(lambda: session.closed)
        assert ask(groups, "FROM t ORDER BY a") == [(1,), (2,)]
    finally:
        groups.close()
    assert home.processes() == []
    groups = home.groups()
    try:
        assert ask(groups, "SELECT count(*) FROM t") == [(2,)]
        assert list((home.path / "n1" / "groups").iterdir())
        home.records.drop("g1")
        assert until(lambda: not list((home.path / "n1" / "groups").iterdir()))
        assert home.processes() == []
        assert until(lambda: groups.states() == [])
        assert until(lambda: home.records.read().left == {})
    finally:
        groups.close()


def test_a_group_without_a_primary_is_named_and_not_waited_for_again(
    home: Home, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "_LOST_S", 0.3)
    groups = home.groups((sys.executable, "-c", ""))
    try:
        with pytest.raises(ProgrammingError, match='group "g1" does not exist'):
            groups.open_session("g1", ADA, 0.1)
        home.records.create("g1", ["n1"])
        for _ in range(2):
            begun = time.monotonic()
            with pytest.raises(OperationalError, match='the group "g1" has no primary') as caught:
                groups.open_session("g1", ADA, TIMEOUT_S)
            assert caught.value.sqlstate == "57P03"
        assert time.monotonic() - begun < 0.3
        assert groups.states() == [GroupState("g1", ("n1",), None, ())]
    finally:
        groups.close()


@pytest.mark.slow
def test_a_stopped_node_opens_no_group_sessions(home: Home) -> None:
    groups = home.groups()
    groups.close()
    home.records.create("g1", ["n2"])
    with pytest.raises(OperationalError, match="shutting down"):
        groups.open_session("g1", ADA, 0.1)


def test_a_group_client_has_addresses_recorded_during_its_creation(home: Home) -> None:
    groups = home.groups()
    try:
        old = home.records.create("g1", ["n2"])
        home.records.record_address(old, "n2", "127.0.0.1:1")
        assert until(lambda: any(one.addresses for one in groups._known.groups))
        assert groups._client_for(old).group.addresses == {"n2": "127.0.0.1:1"}
    finally:
        groups.close()
