"""Rows are shuffled directly between groups, for a join that a third node coordinates.

The coordinator has a session on each node. It asks the sources to run a query and offer its rows, and then the
destinations to fetch them. Groups are separate clusters, so a fetching node authenticates with the shared secret, like
a joining node.

A slow receiver slows the sender down, so memory is bounded. An offer can be fetched only by its name. `sessions.py`
serves the sessions, and `duckraft.engine.gateway.results.shuffle_output` stores the rows.
"""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import TYPE_CHECKING

from duckraft.engine.errors import OperationalError
from duckraft.engine.node_api import Offer

from .links.links import Links
from .links.requests import ResponseStream, ask
from .links.services import Peer

if TYPE_CHECKING:
    import pyarrow as pa

    from duckraft.engine.node_api import ShuffleOutput

_SERVICE = "offered-rows"
_CHUNK_TIMEOUT_S = 5.0
"""A source node has this long to send each piece of its already computed rows."""


class Exchange:
    """An `Exchange` offers and fetches rows for one node until `close`. It is thread-safe."""

    def __init__(self, links: Links) -> None:
        self._links = links
        self._offered: dict[str, ShuffleOutput] = {}
        self._outside: Links | None = None
        self._idle: dict[str, socket.socket] = {}
        self._lock = threading.Lock()
        links.serve(_SERVICE, self._serve_partition, joining=True)

    def close(self) -> None:
        """Close the connections used for fetching. This is idempotent."""
        with self._lock:
            if self._outside is not None:
                self._outside.close()
            while self._idle:
                self._idle.popitem()[1].close()

    def offer(self, name: str, rows: ShuffleOutput) -> None:
        """Publish a query's shuffle output under a name, so that other nodes can fetch its partitions."""
        self._offered[name] = rows

    def withdraw(self, name: str) -> None:
        """Unpublish and discard the shuffle output with this name, if any."""
        rows = self._offered.pop(name, None)
        if rows is not None:
            rows.close()

    def fetch(self, offers: Sequence[Offer], part: int) -> pa.RecordBatchReader:
        """Return an Arrow reader over partition `part` of the shuffle outputs that these nodes have published.

        Raises errors.Error, of SQLSTATE class 08 if a node is lost.
        """
        # Imported lazily: it loads Arrow.
        from duckraft.engine.node_api import read_pieces

        return read_pieces(self._pieces(offer, part) for offer in offers)

    def _pieces(self, offer: Offer, part: int) -> Iterator[bytes]:
        """Yield the encoded chunks of one partition of a shuffle output, from this node or over the network."""
        if (own := self._offered.get(offer.name)) is not None:
            yield from own.pieces(part)
            return
        request = json.dumps([offer.name, part]).encode()
        first, answer = self._request_partition(offer.place, request)
        answer.reuse = partial(self._return_to_pool, offer.place)
        with closing(answer):
            yield first
            yield from answer

    def _request_partition(self, address: str, request: bytes) -> tuple[bytes, ResponseStream]:
        """Request a shuffle partition from a node, and return the first chunk and an iterator over the rest.

        An idle connection is reused if possible, because a handshake costs more than sending a few rows.
        """
        with self._lock:
            idle = self._idle.pop(address, None)
        if idle is not None:
            with suppress(OperationalError):  # The other node has closed it. Earlier versions do so at once.
                answer = ask(idle, request, _CHUNK_TIMEOUT_S)
                return next(answer), answer
        answer = self._dialer().ask(address, _SERVICE, request, _CHUNK_TIMEOUT_S)
        return next(answer), answer

    def _return_to_pool(self, address: str, connection: socket.socket) -> None:
        """Keep a connection to a node for reuse, or close it if one to that address is already idle."""
        with self._lock:
            if self._idle.setdefault(address, connection) is not connection:
                connection.close()

    def _dialer(self) -> Links:
        """Return the links for connecting to nodes of other groups, creating them on first use."""
        with self._lock:
            if self._outside is None:
                self._outside = self._links.outside()
            return self._outside

    def _serve_partition(self, _: Peer, request: bytes) -> Iterable[bytes]:
        """Stream one partition of a published shuffle output to another node. Raises if it does not exist."""
        from duckraft.engine.node_api import rows_unavailable_error

        name, part = json.loads(request)
        rows = self._offered.get(name)
        if rows is None:
            raise rows_unavailable_error()
        return rows.pieces(part)
