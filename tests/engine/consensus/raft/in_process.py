"""These Raft nodes run in one process, over an in-memory network that can be partitioned."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

from duckraft.engine.consensus.raft.disk_log import DiskLog
from duckraft.engine.consensus.raft.membership import Membership
from duckraft.engine.consensus.raft.node import Node, StateMachine
from tests.support.waiting import until


class Sum:
    """This state machine adds up numbers, and responds with the running total.

    A command is a number with an optional name. Commands that repeat a name are ignored.
    """

    def __init__(self) -> None:
        self.total = 0
        self._named: set[str] = set()

    def apply(self, command: bytes) -> bytes:
        number, _, name = command.decode().partition(" ")
        if not name or name not in self._named:
            self.total += int(number)
            self._named.add(name)
        return b"%d" % self.total

    def snapshot(self) -> bytes:
        return json.dumps([self.total, *self._named]).encode()

    def restore(self, snapshot: bytes) -> None:
        self.total, *named = json.loads(snapshot)
        self._named = set(named)


class InProcessNetwork:
    """This in-memory network connects all of `nodes`, except those whose numbers are in `cut`."""

    def __init__(self) -> None:
        self.nodes: dict[int, Node] = {}
        self.cut: set[int] = set()

    def transport_of(self, sender: int) -> _Link:
        return _Link(self, sender)


class _Link:
    def __init__(self, network: InProcessNetwork, sender: int) -> None:
        self._network = network
        self._sender = sender

    def send(self, to: int, message: bytes, *, in_order: bool) -> None:
        network = self._network
        if not network.cut & {self._sender, to} and to in network.nodes:
            network.nodes[to].receive(message)


class Nodes:
    """This is a Raft cluster with its logs under `path`. As a context manager, it stops all nodes on exit."""

    def __init__(
        self,
        path: Path,
        count: int,
        *,
        machine: Callable[[], StateMachine] = Sum,
        tick_s: float = 0.02,
        compact_entries: int = 10_000,
    ) -> None:
        self.network = InProcessNetwork()
        self.machines: dict[int, StateMachine] = {}
        self._path = path
        self._machine = machine
        self._tick_s = tick_s
        self._compact_entries = compact_entries
        self._first = Membership(frozenset(range(1, count + 1)))
        for number in range(1, count + 1):
            self.start(number)

    def __enter__(self) -> Nodes:
        return self

    def __exit__(self, *_: object) -> None:
        for number in list(self.network.nodes):
            self.stop(number)

    def start(self, number: int) -> Node:
        """Start or restart a node. A node that is not an initial member starts with an empty membership."""
        first = self._first if number in self._first.voters else Membership()
        disk = DiskLog.open(self._path / f"n{number}", cluster="test", server=number, first=first)
        self.machines[number] = machine = self._machine()
        node = Node(
            number,
            disk,
            machine,
            self.network.transport_of(number),
            tick_s=self._tick_s,
            compact_entries=self._compact_entries,
        )
        self.network.nodes[number] = node
        node.start()
        return node

    def stop(self, number: int) -> None:
        self.network.nodes.pop(number).close()

    def bear_silence(self, failure_s: float) -> None:
        """Set the time after which each running node considers a silent peer dead."""
        for node in self.network.nodes.values():
            node._driver.set_timeouts(2 * self._tick_s, failure_s)

    def leader(self) -> Node:
        """Wait until all reachable nodes agree on a reachable leader, and return it."""
        return until(self._known_leader)

    def _known_leader(self) -> Node | None:
        reached = [node for number, node in self.network.nodes.items() if number not in self.network.cut]
        views = {(status.leader, status.term) for status in (node.status() for node in reached)}
        if len(views) == 1:
            ((leader, _),) = views
            if leader in self.network.nodes and leader not in self.network.cut:
                return self.network.nodes[leader]
        return None
