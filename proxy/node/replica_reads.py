"""A node spreads a query's reads over several replicas, and serves such reads for other nodes.

Each part is a request with a streamed response. Every batch is a separate Arrow stream, and an empty piece means that
the query is still running. Disconnecting cancels it. A slow reader slows the sender down, so memory is bounded, and
snapshots held for a lost node are soon released.

`duckraft.engine.executor.queries.replica_snapshots` takes snapshots at a log mark, `spread` in the same package assigns
the shards, and `links/requests.py` compresses the data.
"""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing
from typing import TYPE_CHECKING

from duckraft.engine.consensus.api import MemberState
from duckraft.engine.data_api import deserialize_batches, serialize_batch
from duckraft.engine.errors import OperationalError
from duckraft.engine.node_api import Balancer, Kind, Reader, Record, Replica

from .background_tasks import BackgroundTasks
from .links.links import Links
from .links.services import Peer
from .reports import MIN_HEALTH

if TYPE_CHECKING:
    import pyarrow as pa

CHANNEL = 4
"""Messages on this channel name a mark whose snapshots can be released."""
_PLACE_MARK, _HOLD, _READ = "place-mark", "hold-snapshots", "read-part"
_REQUEST_TIMEOUT_S = 5.0
_KEEPALIVE_S = 5.0
"""A node that holds snapshots checks at this interval that the requester is still connected."""
_SILENT_S = 1.0
_MAX_LAG_S = 0.5
"""A node that has been silent or is lagging for this long is not used, since it would delay the query."""


class NodeReads:
    """This class sends and serves replica reads for a node with a running replica. It is thread-safe."""

    def __init__(self, links: Links, replica: Replica, tasks: BackgroundTasks) -> None:
        self._links = links
        self._replica = replica
        self._tasks = tasks
        links.serve(_PLACE_MARK, self._answer_place_mark)
        links.serve(_HOLD, self._answer_hold)
        links.serve(_READ, self._answer_read)
        links.on_message(CHANNEL, lambda _, mark: replica.marked.give_up(mark.decode()))

    def readers(self) -> tuple[Sequence[Reader], Balancer]:
        """Return the nodes that can serve reads, this one first, and the policy for assigning shards to them."""
        settings, reports = self._tasks.state.settings, self._tasks.reports
        received, now_s = reports.heard(), time.monotonic()
        may_help = self._primary() is not None  # Only a primary can place marks.
        found = []
        for member in self._tasks.state.members:
            last = received.get(member.number)
            if last is None:
                continue
            report, is_here = last.report, member.number == self._links.me.number
            lag_s = 0.0 if report.is_primary else reports.lag_s(report.applied)
            is_fit = (
                may_help
                and now_s - last.heard_s < _SILENT_S
                and member.state is MemberState.ACTIVE
                and report.health >= MIN_HEALTH
                and lag_s is not None
                and lag_s < _MAX_LAG_S
            )
            if is_here or is_fit:
                running = max(0, report.running - is_here)  # Do not count the calling statement.
                health = max(1, report.health)
                host = member.address.rpartition(":")[0]
                found.append(
                    Reader(member.number, member.name, host, member.zone, report.threads, running, health)
                )
        return sorted(
            found, key=lambda replica: replica.number != self._links.me.number
        ), settings.read_balancer

    def mark(self, request: bytes, take_snapshots: Callable[[], None], timeout_s: float) -> str:
        """Append a marker record at which replicas take snapshots to the Raft log, and return its name.

        This waits until this node has reached the record and run `take_snapshots` there.
        """
        name = secrets.token_hex(8)

        def put() -> None:
            primary = self._primary()
            if primary is None:
                raise OperationalError("there is no primary", sqlstate="57P03", retryable=True)
            if primary == self._links.me.number:
                self._replica.journal.append(Record(Kind.MARK, name, data=request))
            else:
                b"".join(self._links.ask(primary, _PLACE_MARK, name.encode() + b"\n" + request, timeout_s))

        self._replica.marked.run_at_marker(name, take_snapshots, put, timeout_s)
        return name

    def hold(self, node: int, mark: str, timeout_s: float) -> Callable[[], None]:
        """Make a node keep its snapshots taken at a Raft log marker, and return a function that releases them."""
        answer = self._links.ask(
            node, _HOLD, json.dumps([mark, timeout_s]).encode(), timeout_s + _REQUEST_TIMEOUT_S
        )
        next(answer)

        def let_go() -> None:
            self._links.send(node, CHANNEL, mark.encode())
            answer.close()  # If the message is lost, the other node notices the disconnect.

        return let_go

    def read(self, node: int, mark: str, shard: int, query: bytes) -> Generator[pa.RecordBatch | None]:
        """Yield a query's batches from a node's snapshot of a shard, and None periodically while it has none."""
        request = json.dumps([mark, shard]).encode() + b"\n" + query
        with closing(self._links.ask(node, _READ, request, _REQUEST_TIMEOUT_S)) as answer:
            for piece in answer:
                if piece:
                    yield from deserialize_batches(piece)
                else:
                    yield None

    def _primary(self) -> int | None:
        """Return the number of the Raft leader as far as this node knows, or None."""
        return self._replica.journal.driver.status().leader

    # Handlers for requests from other nodes.

    def _answer_place_mark(self, _: Peer, request: bytes) -> Iterable[bytes]:
        """Append a mark to the Raft log for another node, so that replicas take snapshots at one position."""
        name, data = request.split(b"\n", 1)
        self._replica.journal.append(Record(Kind.MARK, name.decode(), data=data))
        return [b""]

    def _answer_hold(self, _: Peer, request: bytes) -> Iterator[bytes]:
        """Keep the snapshots taken at a Raft log marker for another node, sending keepalives until released."""
        mark, timeout_s = json.loads(request)
        with self._replica.marked.held(mark, timeout_s) as released:
            yield b""
            while not released.wait(_KEEPALIVE_S):
                yield b""

    def _answer_read(self, _: Peer, request: bytes) -> Iterator[bytes]:
        """Run another node's query on a held snapshot of a shard, and stream Arrow batches or keepalives."""
        head, query = request.split(b"\n", 1)
        mark, shard = json.loads(head)
        with closing(self._replica.marked.read(mark, shard, query)) as rows:
            for batch in rows:
                yield b"" if batch is None else serialize_batch(batch)
