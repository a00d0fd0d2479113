"""One query for which several nodes of a cluster read: who reads which shards, from snapshots of the same moment.

Every node has all shards, so any of them can run a fragment on any shard, with whatever is moved to it. The node that
was asked has snapshots of all shards, too: what another node does not read after all, it reads itself.

Promises: all parts see the same commits. The loss of a node is noticed by nobody, unless some of its rows are in use.
Leaves to others: whether a query is worth it (`planner/spreading.py`), bringing the rows together
(`streamed_binding.py`), the snapshots of the others (`replica_snapshots.py`).
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Generator, Sequence
from contextlib import closing
from dataclasses import field
from typing import TYPE_CHECKING

from ...errors import OperationalError
from ...gateway.services.cluster import SharedReads
from ...gateway.shards.binding import attached_text
from ...lazy import dataclass
from ...node_requests import LastScans
from ...planner.balancing import Reader
from ...storage import duck
from ...storage.operations import Operation, encode
from ...types import Parameters
from .replica_snapshots import Request
from .scan_counts import PROFILING_ON, FragmentRun

if TYPE_CHECKING:
    import pyarrow as pa

    from ...gateway.connections import SessionConnections
    from ...planner.plan import Fragment

log = logging.getLogger("duckraft.reading")

MARK_S = 2.0
"""How long the nodes may take to come to the mark."""

_CANNOT = frozenset({"08001", "08006", "53400", "57P01", "57P03"})
"""SQLSTATEs of nodes that are lost or cannot read now; the same query may work elsewhere."""


@dataclass(eq=False)
class Spread:
    """One execution of one query. readers: this node first. dealt: who reads each shard of the database."""

    reads: SharedReads
    readers: Sequence[Reader]
    dealt: dict[int, Reader]
    _mark: str = ""
    _let_go: dict[int, Callable[[], None]] = field(default_factory=dict)

    def look(
        self, connections: SessionConnections, numbers: Collection[int], *, moves: bool
    ) -> dict[int, duck.Connection]:
        """Take snapshots of these shards on all nodes. Those of this one, as `SessionTransactions.snapshots`.

        moves: whether parts on one shard read others, too. Without a mark this node reads alone. Raises errors.Error.
        """
        here = self.readers[0]
        wanted: dict[int, list[int]] = {}
        for shard, reader in self.dealt.items():
            if reader is not here and shard in numbers:
                wanted.setdefault(reader.number, []).append(shard)
        request = Request(wanted, numbers if moves else ())

        def in_turn(look: Callable[[], None]) -> None:
            self._mark = self.reads.mark(request.encode(), look, MARK_S)

        try:
            snapshots = connections.snapshots.take(numbers, in_turn, beside=request.beside)
        except OperationalError as error:
            if error.sqlstate not in _CANNOT:
                raise
            log.info("running a query without other nodes: %s", error.message)
            self.dealt.clear()
            return connections.snapshots.take(numbers, beside=request.beside)
        for number, shards in wanted.items():
            try:
                self._let_go[number] = self.reads.hold(number, self._mark, MARK_S)
            except OperationalError as error:
                log.info("node %d does not take part in a query: %s", number, error.message)
                self.dealt.update(dict.fromkeys(shards, here))
        return snapshots

    are_apart = False

    def bring(self, fragment: Fragment) -> None:
        """They have all that a move would bring."""

    def text(self, fragment: Fragment, shard: int) -> str:
        """What a node runs for a shard of a fragment: it has all shards attached."""
        return attached_text(fragment, shard)

    def stand_in(self, fragment: Fragment) -> str:
        """So has this one."""
        return attached_text(fragment, fragment.shards[0])

    def lanes(self, shards: Sequence[int], place: Callable[[int], int]) -> list[list[int]]:
        """Shards of a fragment by who reads them. place: the shard of the database for one of a fragment."""
        lanes: dict[str, list[int]] = {}
        for shard in shards:
            lanes.setdefault(self.reader(place(shard)).name, []).append(shard)
        return list(lanes.values())

    def node_of(self, shard: int) -> str:
        """The name of the node that reads a shard of the database, or has read it."""
        return self.dealt.get(shard, self.readers[0]).name

    def is_elsewhere(self, shard: int) -> bool:
        """Whether another node reads a shard of the database."""
        return self.reader(shard) is not self.readers[0]

    def reader(self, shard: int) -> Reader:
        """Who reads a shard of the database."""
        return self.dealt.get(shard, self.readers[0])

    def rows(
        self,
        shard: int,
        settings: Sequence[tuple[str, Parameters]],
        sql: str,
        parameters: Parameters,
        here: Callable[[], Generator[pa.RecordBatch]],
        run: FragmentRun | None,
    ) -> Generator[pa.RecordBatch | None]:
        """The rows of a query on another node's snapshot of a shard, and None now and then. Raises errors.Error.

        settings: statements that set the session's. here: gives the same rows, should the other node be lost.
        run: receives the counts of the query's scans.
        """
        reader, has_given = self.reader(shard), False
        if run is not None:
            settings = [*settings, (PROFILING_ON, None)]
        query = encode([*(Operation(*each) for each in settings), Operation(sql, parameters)])
        try:
            with closing(self.reads.read(reader.number, self._mark, shard, query)) as rows:
                for batch in rows:
                    has_given = has_given or batch is not None
                    yield batch
            if run is not None:
                run.receive(self._last_scans(reader, shard))
            return
        except OperationalError as error:
            if error.sqlstate not in _CANNOT:
                raise
            if has_given:
                raise OperationalError(
                    f"node {reader.name} became unreachable while running part of the query: {error.message}",
                    sqlstate="57P03",
                    hint="Nothing was changed. Retry the statement.",
                    retryable=True,
                ) from None
            log.info("reading shard %d locally instead of on node %s: %s", shard, reader.name, error.message)
            self.dealt[shard] = self.readers[0]
        yield from here()

    def _last_scans(self, reader: Reader, shard: int) -> list[str]:
        with closing(
            self.reads.read(reader.number, self._mark, shard, encode([Operation(LastScans.sql)]))
        ) as rows:
            return [text for batch in rows if batch is not None for text in batch.column(0).to_pylist()]

    def close(self) -> None:
        """The other nodes need not keep anything any more. Closing twice is fine."""
        while self._let_go:
            self._let_go.popitem()[1]()
