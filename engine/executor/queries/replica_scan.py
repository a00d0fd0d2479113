"""In a replica scan, several nodes of a cluster read the shards of one query from a consistent snapshot.

Every node has all shards, so any node can run a fragment on any shard, including its exchanges. The coordinating node
also has snapshots of all shards, and reads whatever another node fails to read. All parts see the same commits. The
loss of a node is transparent, unless some of its rows have already been consumed.

`planner/replica_scan_cost.py` decides whether this pays off, `streamed_binding.py` merges the rows, and
`replica_snapshots.py` manages the snapshots of the other nodes.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Generator, Sequence
from contextlib import closing
from dataclasses import field
from typing import TYPE_CHECKING

from ...adapter import duck
from ...errors import OperationalError
from ...gateway.services.cluster import SharedReads
from ...gateway.shards.binding import attached_text
from ...lazy import dataclass
from ...node_requests import LastScans
from ...planner.load_balancer import Reader
from ...storage.operations import Operation, encode
from ...types import Parameters
from .replica_snapshots import Request
from .scan_counts import PROFILING_ON, FragmentRun

if TYPE_CHECKING:
    import pyarrow as pa

    from ...gateway.connections import SessionConnections
    from ...planner.plan import Fragment

log = logging.getLogger("duckraft.reading")

MARKER_TIMEOUT_S = 2.0
"""The nodes have this long to reach the snapshot marker in the Raft log."""

_UNAVAILABLE = frozenset({"08001", "08006", "53400", "57P01", "57P03"})
"""These SQLSTATEs mean that a node is unreachable or cannot read now. The same query may succeed elsewhere."""


@dataclass(eq=False)
class ReplicaScan:
    """This is one execution of a query on several nodes.

    `readers` lists this node first. `assignment` maps each database shard to the node that reads it.
    """

    reads: SharedReads
    readers: Sequence[Reader]
    assignment: dict[int, Reader]
    _mark: str = ""
    _release_callbacks: dict[int, Callable[[], None]] = field(default_factory=dict)

    def take_snapshots(
        self, connections: SessionConnections, numbers: Collection[int], *, moves: bool
    ) -> dict[int, duck.Connection]:
        """Take snapshots of these shards on all participating nodes, and return the local connections by shard.

        `moves` means that a fragment on one shard also reads other shards. If no marker can be logged, this node reads
        alone. Raises errors.Error.
        """
        here = self.readers[0]
        wanted: dict[int, list[int]] = {}
        for shard, reader in self.assignment.items():
            if reader is not here and shard in numbers:
                wanted.setdefault(reader.number, []).append(shard)
        request = Request(wanted, numbers if moves else ())

        def in_turn(look: Callable[[], None]) -> None:
            self._mark = self.reads.mark(request.encode(), look, MARKER_TIMEOUT_S)

        try:
            snapshots = connections.snapshots.take(numbers, in_turn, other_shards=request.other_shards)
        except OperationalError as error:
            if error.sqlstate not in _UNAVAILABLE:
                raise
            log.info("running a query without other nodes: %s", error.message)
            self.assignment.clear()
            return connections.snapshots.take(numbers, other_shards=request.other_shards)
        for number, shards in wanted.items():
            try:
                self._release_callbacks[number] = self.reads.hold(number, self._mark, MARKER_TIMEOUT_S)
            except OperationalError as error:
                log.info("node %d does not take part in a query: %s", number, error.message)
                self.assignment.update(dict.fromkeys(shards, here))
        return snapshots

    are_groups = False

    def bring(self, fragment: Fragment) -> None:
        """Do nothing, since every replica already has the rows that an exchange would deliver."""

    def text(self, fragment: Fragment, shard: int) -> str:
        """Return the SQL for one shard of a fragment, for a node that has all shards attached."""
        return attached_text(fragment, shard)

    def stand_in(self, fragment: Fragment) -> str:
        """Return the SQL for the fragment's first shard, which this node has attached as well."""
        return attached_text(fragment, fragment.shards[0])

    def lanes(self, shards: Sequence[int], place: Callable[[int], int]) -> list[list[int]]:
        """Group a fragment's shards by reading node. `place` maps a fragment's shard to a database shard."""
        lanes: dict[str, list[int]] = {}
        for shard in shards:
            lanes.setdefault(self.reader(place(shard)).name, []).append(shard)
        return list(lanes.values())

    def node_of(self, shard: int) -> str:
        """Return the name of the node that reads, or has read, a database shard."""
        return self.assignment.get(shard, self.readers[0]).name

    def is_elsewhere(self, shard: int) -> bool:
        """Return whether another node reads a database shard."""
        return self.reader(shard) is not self.readers[0]

    def reader(self, shard: int) -> Reader:
        """Return the node that reads a database shard."""
        return self.assignment.get(shard, self.readers[0])

    def rows(
        self,
        shard: int,
        settings: Sequence[tuple[str, Parameters]],
        sql: str,
        parameters: Parameters,
        here: Callable[[], Generator[pa.RecordBatch]],
        run: FragmentRun | None,
    ) -> Generator[pa.RecordBatch | None]:
        """Yield the rows of a query on another node's snapshot of a shard, and None periodically while waiting.

        `settings` are statements that reproduce the session's settings. `here` reads the same rows locally if the other
        node is lost. `run` receives the query's scan counts. Raises errors.Error.
        """
        reader, has_yielded = self.reader(shard), False
        if run is not None:
            settings = [*settings, (PROFILING_ON, None)]
        query = encode([*(Operation(*each) for each in settings), Operation(sql, parameters)])
        try:
            with closing(self.reads.read(reader.number, self._mark, shard, query)) as rows:
                for batch in rows:
                    has_yielded = has_yielded or batch is not None
                    yield batch
            if run is not None:
                run.receive(self._last_scans(reader, shard))
            return
        except OperationalError as error:
            if error.sqlstate not in _UNAVAILABLE:
                raise
            if has_yielded:
                raise OperationalError(
                    f"node {reader.name} became unreachable while running part of the query: {error.message}",
                    sqlstate="57P03",
                    hint="Nothing was changed. Retry the statement.",
                    retryable=True,
                ) from None
            log.info("reading shard %d locally instead of on node %s: %s", shard, reader.name, error.message)
            self.assignment[shard] = self.readers[0]
        yield from here()

    def _last_scans(self, reader: Reader, shard: int) -> list[str]:
        """Fetch from another node the scan counts of its last query on a shard, as JSON texts."""
        with closing(
            self.reads.read(reader.number, self._mark, shard, encode([Operation(LastScans.sql)]))
        ) as rows:
            return [text for batch in rows if batch is not None for text in batch.column(0).to_pylist()]

    def close(self) -> None:
        """Release the snapshots on the other nodes. This is idempotent."""
        while self._release_callbacks:
            self._release_callbacks.popitem()[1]()
