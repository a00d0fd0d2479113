"""Rows that go from the nodes of one group straight to those of others, for a join that a third node has planned.

That node has a session at each of them. It tells some to run a query and to offer its rows, then others to fetch them.
Groups are clusters of their own, so who fetches shows the secret that all share, as one does who joins.
Promises: who fetches slowly slows the sender down, in bounded memory. Only who was told an offer's name finds it.
Leaves to others: the sessions (`sessions.py`), keeping rows (`duckraft.engine.gateway.results.shuffle_output`).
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
from duckraft.engine.gateway.services.groups import Offer

from .links.links import Links
from .links.requests import Answer, ask
from .links.services import Peer

if TYPE_CHECKING:
    import pyarrow as pa

    from duckraft.engine.gateway.results.shuffle_output import OfferedRows

_SERVICE = "offered-rows"
_PIECE_S = 5.0
"""How long a node may take for rows that it has at hand."""


class Exchange:
    """Of one node, until `close`. Any thread may call its methods."""

    def __init__(self, links: Links) -> None:
        self._links = links
        self._offered: dict[str, OfferedRows] = {}
        self._outside: Links | None = None
        self._idle: dict[str, socket.socket] = {}
        self._lock = threading.Lock()
        links.serve(_SERVICE, self._answer, joining=True)

    def close(self) -> None:
        """Nothing more is fetched. Closing twice is fine."""
        with self._lock:
            if self._outside is not None:
                self._outside.close()
            while self._idle:
                self._idle.popitem()[1].close()

    def offer(self, name: str, rows: OfferedRows) -> None:
        """Give these rows to who asks for this name, until `withdraw`."""
        self._offered[name] = rows

    def withdraw(self, name: str) -> None:
        """Take the rows of this name away, if there are some."""
        rows = self._offered.pop(name, None)
        if rows is not None:
            rows.close()

    def fetch(self, offers: Sequence[Offer], part: int) -> pa.RecordBatchReader:
        """A part of each of these, as it is read. Raises errors.Error, of class 08 for a node that is lost."""
        from duckraft.engine.gateway.results.shuffle_output import fetched  # Late: it needs Arrow.

        return fetched(self._pieces(offer, part) for offer in offers)

    def _pieces(self, offer: Offer, part: int) -> Iterator[bytes]:
        if (own := self._offered.get(offer.name)) is not None:
            yield from own.pieces(part)
            return
        request = json.dumps([offer.name, part]).encode()
        first, answer = self._ask(offer.place, request)
        answer.reuse = partial(self._keep, offer.place)
        with closing(answer):
            yield first
            yield from answer

    def _ask(self, place: str, request: bytes) -> tuple[bytes, Answer]:
        """The first piece and the rest, over an idle connection if possible: a handshake costs more than few rows."""
        with self._lock:
            idle = self._idle.pop(place, None)
        if idle is not None:
            with suppress(OperationalError):  # The other node has closed it. Earlier versions do so at once.
                answer = ask(idle, request, _PIECE_S)
                return next(answer), answer
        answer = self._dialer().ask(place, _SERVICE, request, _PIECE_S)
        return next(answer), answer

    def _keep(self, place: str, connection: socket.socket) -> None:
        with self._lock:
            if self._idle.setdefault(place, connection) is not connection:
                connection.close()

    def _dialer(self) -> Links:
        with self._lock:
            if self._outside is None:
                self._outside = self._links.outside()
            return self._outside

    def _answer(self, _: Peer, request: bytes) -> Iterable[bytes]:
        from duckraft.engine.gateway.results.shuffle_output import gone

        name, part = json.loads(request)
        rows = self._offered.get(name)
        if rows is None:
            raise gone()
        return rows.pieces(part)
