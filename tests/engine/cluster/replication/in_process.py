"""This test cluster runs in one process, with real files and logs and a network that can be partitioned."""

from __future__ import annotations

import shutil
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from duckraft.engine.cluster.replication.base_backup import bootstrap_empty, fetch, send
from duckraft.engine.cluster.replication.bootstrap import bootstrap_from
from duckraft.engine.cluster.replication.journal import Journal
from duckraft.engine.cluster.replication.replica import Replica
from duckraft.engine.consensus.raft.disk_log import DiskLog
from duckraft.engine.consensus.raft.membership import Change, ChangeKind, Membership
from duckraft.engine.database import Database
from duckraft.engine.disk.directory import JOURNAL_NAME
from duckraft.engine.errors import Error
from tests.support.waiting import until

CLUSTER = "test"
_TICK_S = 0.02
ELECTION_S, _FAILURE_TIMEOUT_S = 0.2, 60.0
"""These are the failure detection timeouts while a test waits for an election, and at all other times."""


@dataclass
class Member:
    """A `Member` is a running node."""

    number: int
    replica: Replica
    database: Database
    failures: list[Error]

    def run(self, sql: str, parameters: Any = None) -> list[Any]:
        """Run a statement in a new session, and return its rows."""
        with self.database.session() as session:
            return session.execute(sql, parameters).fetchall()

    def bear_silence(self, failure_s: float) -> None:
        """Set the time after which this node considers a silent peer dead."""
        self.replica.journal.driver.set_timeouts(2 * _TICK_S, failure_s)

    def caught_up(self) -> None:
        """Wait until this node has applied everything that the cluster has committed so far."""
        journal = self.replica.journal
        assert journal.wait_applied(journal.barriers.index(30), 60)


class Members:
    """This is a cluster with its files under `path`. As a context manager, it stops all nodes on exit.

    `cut` has the numbers of the unreachable nodes. A busy machine causes no failover: an election starts only when a
    test calls `primary` and none is reachable.
    """

    def __init__(self, path: Path, count: int = 3, shards: int = 2, source: Path | None = None) -> None:
        self.path = path
        self.running: dict[int, Member] = {}
        self.cut: set[int] = set()
        if source is None:
            bootstrap_empty(path / "n1", CLUSTER, 1, shards)
        else:
            bootstrap_from(source, path / "n1", CLUSTER, 1)
        self.start(1)
        for number in range(2, count + 1):
            self.join(number)

    def __enter__(self) -> Members:
        return self

    def __exit__(self, *_: object) -> None:
        for number in list(self.running):
            self.stop(number)

    def start(self, number: int) -> Member:
        """Start a node from its existing data directory."""
        path = self.path / f"n{number}"
        storage = DiskLog.open(path / JOURNAL_NAME, cluster=CLUSTER, server=number, first=Membership())
        journal = Journal(number, storage, _Link(self, number), tick_s=_TICK_S)
        failures: list[Error] = []
        replica = Replica.open(path, journal, threads=1, on_failure=failures.append)
        member = Member(number, replica, Database(replica.gateway), failures)
        self.running[number] = member
        replica.start()
        return member

    def join(self, number: int) -> Member:
        """Start a new node from a copy of the primary's files, add it as a learner, and promote it to a voter."""
        primary = self.primary()
        fetch(self.path / f"n{number}", CLUSTER, number, send(primary.replica))
        member = self.start(number)
        for kind in (ChangeKind.ADD_LEARNER, ChangeKind.PROMOTE):
            primary.replica.journal.driver.change_membership(Change(kind, number), 20)
        return member

    def stop(self, number: int) -> None:
        """Shut a node down cleanly."""
        member = self.running.pop(number)
        member.replica.close()
        member.database.close()

    def crash(self, number: int) -> Member:
        """Simulate a crash: restart a node from a copy of its current files, without the effects of a clean
        shutdown."""
        path, left = self.path / f"n{number}", self.path / "left"
        with ExitStack() as held:
            for store in self.running[number].replica.gateway.transactions.stores.values():
                held.enter_context(store.without_checkpoints())
            while not _try_copy(path, left):
                shutil.rmtree(left)
        self.stop(number)
        shutil.rmtree(path)
        left.rename(path)
        return self.start(number)

    def primary(self) -> Member:
        """Return the reachable primary. If there is none, let the reachable nodes elect one first."""
        reachable = [one for one in self.running.values() if one.number not in self.cut]
        if self._primary() is None:
            for one in reachable:
                one.bear_silence(ELECTION_S)
        found = until(self._primary)
        for one in reachable:
            one.bear_silence(_FAILURE_TIMEOUT_S)
        return found

    def _primary(self) -> Member | None:
        found = [
            each for each in self.running.values() if each.replica.is_primary and each.number not in self.cut
        ]
        return max(found, key=lambda each: each.replica.journal.driver.status().term, default=None)


@dataclass
class _Link:
    members: Members
    number: int

    def send(self, to: int, message: bytes, *, in_order: bool) -> None:
        member = self.members.running.get(to)
        if member is not None and not self.members.cut & {self.number, to}:
            member.replica.journal.driver.receive(message)


def _try_copy(path: Path, copy: Path) -> bool:
    """Copy a directory that is in use, and return False if that failed because a file was deleted meanwhile."""
    try:
        shutil.copytree(path, copy)
    except shutil.Error:
        return False
    return True


def others(members: Members, primary: Member) -> list[Member]:
    """Return the running members other than the primary."""
    return [each for each in members.running.values() if each is not primary]
