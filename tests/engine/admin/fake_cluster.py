"""A fake in-memory cluster of three nodes supports tests of the commands that inspect or change a cluster."""

from __future__ import annotations

import threading
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from typing import Any, NoReturn

from duckraft.engine.consensus.coordination.cluster_settings import (
    setting_named,
    validate_setting,
    with_defaults,
)
from duckraft.engine.consensus.coordination.groups import GroupRecords
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.errors import Error, OperationalError, ProgrammingError
from duckraft.engine.gateway.services.cluster import ClusterEvent, NodeState, ReplicaChecksums, ReplicaState
from duckraft.engine.gateway.services.groups import GroupState
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.parser.consistency import Consistency
from duckraft.engine.types import Row


def _node(number: int) -> NodeState:
    return NodeState(
        f"n{number}",
        f"10.0.0.{number}:7400",
        "east" if number < 3 else "",
        "active",
        True,
        is_leader=number == 2,
        is_primary=number == 1,
        version="0.1.0",
        health=100,
        recovery="immediate",
        duckdb="2.0.1",
    )


class FakeCluster:
    """This fake cluster is seen from `n1`, the primary. `n2` leads the coordination store.

    `told` records the repair requests, and `settings` the values that were set. `sums` is the result of `checksums`.
    `elsewhere` and `measured` are the rows and metrics that other nodes report.
    """

    node = "n1"
    position = 40

    def __init__(self) -> None:
        self.members = {f"n{number}": _node(number) for number in (1, 2, 3)}
        self.store = LocalStore()
        self.told: list[tuple[object, ...]] = []
        self.settings: dict[str, str] = {}
        self.sums: list[ReplicaChecksums] = []
        self.happened = [ClusterEvent(1_700_000_000.0, "primary", "n1", "n1 is the primary in term 4")]
        self.lag_s: float | None = 0.25
        self.has_quorum = True
        self.without_primary_s: float | None = None
        self.elsewhere: dict[str, Sequence[Row] | Error] = {}
        self.measured: dict[str, bytes] = {}
        self._changed = threading.Condition()

    @property
    def is_primary(self) -> bool:
        return self.members[self.node].is_primary

    def open_session(self, client: Client, timeout_s: float) -> NoReturn:
        raise AssertionError("no statement is forwarded")

    def wait_readable(
        self,
        consistency: Consistency,
        timeout_s: float,
        *,
        max_staleness_s: float = 0.0,
        position: int = 0,
        only_definitions: bool = False,
    ) -> None:
        if not self.has_quorum:
            raise OperationalError("nobody knows who is the primary", sqlstate="57P03", retryable=True)

    @property
    def reads(self) -> NoReturn:
        raise AssertionError("no query is read by others")

    def peer_system_rows(self, table: str, timeout_s: float) -> Mapping[str, Sequence[Row] | Error]:
        return self.elsewhere

    def peer_measurements(self, timeout_s: float) -> Mapping[str, bytes]:
        return self.measured

    def nodes(self) -> Sequence[NodeState]:
        return list(self.members.values())

    def replicas(self) -> Sequence[ReplicaState]:
        def replica(node: NodeState) -> ReplicaState:
            if node.is_primary:
                return ReplicaState(node.name, "primary", True, 42, 42, 0, 0, 0.0, in_sync=True)
            if node.is_joining:
                return ReplicaState(node.name, "unknown", False, 0, None, None, None, None, in_sync=False)
            return ReplicaState(
                node.name, "replica", node.is_present, 40, None, 2, 512, self.lag_s, in_sync=node.is_present
            )

        return [replica(node) for node in self.members.values()]

    def events(self) -> Sequence[ClusterEvent]:
        return self.happened

    def configuration(self) -> dict[str, str]:
        return with_defaults(self.settings)

    def wait_for_configuration_change(
        self, known: Mapping[str, str], timeout_s: float
    ) -> dict[str, str] | None:
        with self._changed:
            is_changed = self._changed.wait_for(lambda: self.configuration() != known, timeout_s)
        return self.configuration() if is_changed else None

    def configure(self, name: str, value: str | None) -> None:
        with self._changed:
            self.settings[setting_named(name).name] = validate_setting(self.settings, name, value)
            self._changed.notify_all()

    def fail_over(self, to: str | None, timeout_s: float) -> str:
        chosen = self._known(to or "n2")
        if not chosen.is_present:
            raise OperationalError(f'"{chosen.name}" is down', sqlstate="55000")
        self.members = {
            name: replace(node, is_primary=name == chosen.name) for name, node in self.members.items()
        }
        return chosen.name

    def drain(self, node: str, timeout_s: float) -> None:
        self.members[node] = replace(self._known(node), state="draining")

    def resume(self, node: str) -> None:
        self.members[node] = replace(self._known(node), state="active")

    def remove(self, node: str, timeout_s: float) -> None:
        if self._known(node).state == "active" and self._known(node).is_present:
            raise OperationalError(f'"{node}" is up and takes part', sqlstate="55006")
        del self.members[node]

    def set_recovery(self, node: str, strategy: str) -> None:
        self.members[node] = replace(self._known(node), recovery=strategy)

    def checksums(self, timeout_s: float) -> Sequence[ReplicaChecksums]:
        return self.sums

    def repair(self, node: str, timeout_s: float) -> None:
        self.told.append(("repair", self._known(node).name))

    def _known(self, node: str) -> NodeState:
        if node not in self.members:
            raise ProgrammingError(f'node "{node}" does not exist', sqlstate="42704")
        return self.members[node]


class FakeGroups:
    """This class fakes a cluster's replication groups, which are available as soon as they are recorded.

    - `released` records the nodes that have left a group.
    - `lost` has the groups without a primary, and `absent` the nodes that are down.
    - `answers` has each group's canned results by statement prefix.
    - `asked` records the statements that the groups have received.
    """

    def __init__(self, cluster: FakeCluster) -> None:
        self._records = GroupRecords(cluster.store)
        self.released: list[tuple[str, tuple[str, ...]]] = []
        self.lost: set[str] = set()
        self.absent: set[str] = set()
        self.answers: dict[str, dict[str, Sequence[Row] | Error]] = {}
        self.asked: list[tuple[str, str]] = []

    def names(self) -> Sequence[str]:
        return [group.name for group in self._records.read().groups]

    def are_healthy(self) -> bool:
        return not self.lost

    def states(self) -> Sequence[GroupState]:
        known = self._records.read().groups
        present = {one.name: tuple(node for node in one.nodes if node not in self.absent) for one in known}
        primaries = {name: None if name in self.lost else nodes[0] for name, nodes in present.items()}
        return [
            GroupState(one.name, one.nodes, primaries[one.name], present[one.name], one.is_formed)
            for one in known
        ]

    def release(self, group: str, nodes: Collection[str]) -> None:
        self.released.append((group, tuple(nodes)))

    def open_session(self, group: str, client: Client, timeout_s: float) -> Any:
        if group in self.lost:
            raise OperationalError(f'the group "{group}" has no primary at the moment', sqlstate="57P03")
        return SimpleNamespace(execute=partial(self._execute, group), close=lambda: None)

    def _execute(self, group: str, sql: str) -> Any:
        self.asked.append((group, sql))
        known = self.answers.get(group, {})
        answer = next((answer for beginning, answer in known.items() if sql.startswith(beginning)), [])
        if isinstance(answer, Error):
            raise answer
        return SimpleNamespace(fetchall=lambda: answer)
