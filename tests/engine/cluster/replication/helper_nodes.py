"""These fakes let the nodes of `in_process.py` scan shards for each other, with direct calls instead of sockets."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack
from typing import Any, cast

import pyarrow as pa

from duckraft.engine.cluster.replication.records import Kind, Record
from duckraft.engine.errors import OperationalError
from duckraft.engine.gateway.services.cluster import Cluster
from duckraft.engine.parser.consistency import Consistency
from duckraft.engine.planner.load_balancer import Reader
from duckraft.engine.settings import Balancer

from .in_process import Member, Members


class FakeReadCluster:
    """This fake implements one member's `Cluster` and `SharedReads` interfaces.

    - `asked` records (node number, shard) for each remote scan that was requested.
    - `refuses` has the numbers of the nodes that fail to pin a snapshot.
    - `loses` has the nodes whose connection is lost in a scan: at once or, with `after_rows`, after the first batch.
    """

    def __init__(self, members: Members, me: Member) -> None:
        self.node = f"n{me.number}"
        self.asked: list[tuple[int, int]] = []
        self.refuses: set[int] = set()
        self.loses: set[int] = set()
        self.after_rows = False
        self.host_of: Callable[[int], str] = lambda number: f"10.0.0.{number}"
        self.has_marks = True
        """This is false to simulate that there is no primary to append snapshot markers to the Raft log."""
        self._members = members
        self.me = me
        me.replica.gateway.cluster = cast("Cluster", self)

    def numbers(self) -> set[int]:
        """Return the numbers of all running members."""
        return set(self._members.running)

    def others(self) -> set[int]:
        """Return the numbers of all running members except this one."""
        return self.numbers() - {self.me.number}

    @property
    def has_quorum(self) -> bool:
        return True

    @property
    def without_primary_s(self) -> float | None:
        return None

    @property
    def is_primary(self) -> bool:
        return self.me.replica.is_primary

    @property
    def position(self) -> int:
        return self.me.replica.journal.position

    @property
    def reads(self) -> FakeReadCluster:
        return self

    def wait_readable(self, _: Consistency, __: float, **___: Any) -> None:
        self.me.caught_up()

    def readers(self) -> tuple[Sequence[Reader], Balancer]:
        numbers = sorted(self._members.running, key=lambda number: (number != self.me.number, number))
        readers = [Reader(number, f"n{number}", self.host_of(number)) for number in numbers]
        return readers, Balancer.ROUND_ROBIN

    def mark(self, request: bytes, look: Callable[[], None], timeout_s: float) -> str:
        if not self.has_marks:
            raise OperationalError("there is no primary", sqlstate="57P03", retryable=True)
        name = secrets.token_hex(8)

        def put() -> None:
            self._members.primary().replica.journal.append(Record(Kind.MARK, name, data=request))

        self.me.replica.marked.run_at_marker(name, look, put, timeout_s)
        return name

    def hold(self, node: int, mark: str, timeout_s: float) -> Callable[[], None]:
        if node in self.refuses:
            raise OperationalError("it is gone", sqlstate="08001", retryable=True)
        held = ExitStack()
        held.enter_context(self._members.running[node].replica.marked.held(mark, timeout_s))
        return held.close

    def read(self, node: int, mark: str, shard: int, query: bytes) -> Generator[pa.RecordBatch | None]:
        self.asked.append((node, shard))
        if node in self.loses and not self.after_rows:
            raise OperationalError("it is gone", sqlstate="08006", outcome_known=False)
        for batch in self._members.running[node].replica.marked.read(mark, shard, query):
            yield batch
            if node in self.loses:
                raise OperationalError("it is gone", sqlstate="08006", outcome_known=False)

    def __getattr__(self, name: str) -> Any:
        raise AssertionError(f"queries do not need {name}")
