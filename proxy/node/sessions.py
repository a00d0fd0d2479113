"""Sessions that one node opens at another for its clients: typed requests, framed by the line protocol.

    sessions = NodeSessions(links)             # both nodes
    sessions.serve(server)                     # there, once its server runs
    session = sessions.open(2, client, 10.0)   # here; used like one of the embedded database

Promises: the session works for the same client, who has logged in once; its user's rights are looked at there as here.
A node trusts the others in that, which have proved that they belong to the cluster. Rows that a statement there reads
go ahead of it, are streamed into it (`LoadStream`), or are fetched from third nodes (`exchange.py`).
Leaves to others: what is sent there (`duckraft.engine.executor`), the connections (`links`).
"""

from __future__ import annotations

import asyncio
import json
import secrets
import socket
import weakref
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from contextlib import closing, suppress
from dataclasses import asdict, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from duckraft.engine.cluster.distributed.connections.load_stream import LoadStream
from duckraft.engine.errors import Error, InterfaceError, OperationalError, ProgrammingError
from duckraft.engine.executor import fencing
from duckraft.engine.executor.remote.failover_wait import refusal
from duckraft.engine.executor.remote.session import primary_changed
from duckraft.engine.gateway.participants.markers import is_coordinator
from duckraft.engine.gateway.results.lossless import lossless
from duckraft.engine.gateway.results.query_start import Always, WantsArrow, exactly
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.gateway.services.groups import Offer
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.node_requests import Execute, Request
from duckraft.engine.parser.lexer import first_word
from duckraft.engine.parser.statement import Statement
from duckraft.engine.session import Session
from duckraft.engine.storage.rows import HANDED_IN, Piece, stream_pieces, unpacked
from duckraft.engine.tasks import BLOCKING, Task, complete
from duckraft.engine.types import Column, Parameters, Row

from ..client.session import RemoteSession
from ..client.target import Target
from ..client.wire import Wire
from ..connection import ConnectionLost
from ..lines import requests
from ..lines.connection import Job, LinesConnection, Message, wishes_of
from ..lines.framing import Frame, frame_header
from ..lines.states import State
from ..server import Server
from . import legacy_protocol, request_codec
from .carried_time import Carrier, CarryingWire
from .exchange import Exchange
from .links.links import Links
from .links.services import Peer

if TYPE_CHECKING:
    import pyarrow as pa

_SERVICES = ("session-with-requests", *legacy_protocol.SERVICES)
"""The names of the socket, newest first. There is no greeting: the name that a node accepts says what it supports."""
_NOTHING = Execute("SELECT 1")
_SHORT_BYTES = 1 << 16
_STARTED_S = 10.0
"""How long a client of another node waits for this node's server, which may be about to start."""
_LOAD_WINDOW_BYTES = 3 << 20
"""Less than `Limits.inbox_bytes`: a stalled load waits for a reply, and its cancel request is still read."""
_LINE_BYTES_MAX = 256 << 20
"""Clients of PostgreSQL send longer statements than those of the line protocol may."""


class NodeSessions:
    """Those of one node, in both directions. Any thread may call its methods."""

    def __init__(self, links: Links) -> None:
        self._links = links
        self._released: dict[str, Session] = {}
        """By their secrets, the sessions that pass from one connection to another."""
        self.exchange = Exchange(links)
        self._server: Future[Server] = Future()
        self._opened: dict[int, weakref.WeakSet[NodeSession]] = {}
        """Those at other nodes, by the node's number."""
        for service in _SERVICES:
            links.serve_sockets(service, self._take)

    def serve(self, server: Server) -> None:
        """From now on others get sessions on the database of this server, until it stops."""
        self._server.set_result(server)

    def open(self, node: int, client: Client, timeout_s: float) -> NodeSession:
        """A session at another node, which runs what is sent there or refuses it: it never sends anything on.

        Raises OperationalError (57P03, retryable) if that node cannot be reached.
        """
        return self.open_as_its_own(node, replace(client, node=self._links.me.name), timeout_s)

    def open_as_its_own(self, node: int, client: Client, timeout_s: float) -> NodeSession:
        """As `open`, but a session like those of the other node's own clients, who need not know the primary."""
        told = asdict(client)
        del told["role"]  # It follows as a setting, since it can change.
        if client.identity == client.user.lower():
            del told["identity"]  # Nodes of earlier versions know no other one, nor this field.
        if not client.is_reader:
            del told["is_reader"]
        try:
            connected, service = self._connect(node, json.dumps(told).encode(), timeout_s)
        except OperationalError as error:
            raise OperationalError(
                error.message, sqlstate="57P03", detail=error.detail, hint=error.hint, retryable=True
            ) from None
        connected.setblocking(False)
        wire = CarryingWire(Target(f"node-{node}", sslmode="disable"), connected)
        wire.established()
        wire.max_line_bytes = _LINE_BYTES_MAX
        wire.takes_arrow, wire.takes_frames = (
            service != legacy_protocol.WITHOUT_ROWS,
            service in _SERVICES[:2],
        )
        session = NodeSession(
            wire, takes_rows=wire.takes_arrow, is_legacy=service in legacy_protocol.SERVICES
        )
        self._opened.setdefault(node, weakref.WeakSet()).add(session)
        return session

    def _connect(self, node: int, argument: bytes, timeout_s: float) -> tuple[socket.socket, str]:
        """The newest kind of socket that a node knows, and its name. Raises errors.Error."""
        for service in _SERVICES[:-1]:
            with suppress(ProgrammingError):  # It does not know this name.
                return self._links.open_socket(node, service, argument, timeout_s), service
        return self._links.open_socket(node, _SERVICES[-1], argument, timeout_s), _SERVICES[-1]

    def has_some(self, node: int) -> bool:
        """Whether there are open ones at a node."""
        return not all(session.was_closed for session in list(self._opened.get(node, ())))

    def give_up(self, node: int) -> None:
        """Nobody is to wait for this node any longer: its sessions end as if the connection were lost."""
        for session in list(self._opened.pop(node, ())):
            session.close()

    def _take(self, peer: Peer, argument: bytes, connected: socket.socket) -> None:
        """A socket has come, for one session. In a worker."""
        told = json.loads(argument)
        client = Client(**{"identity": told["user"].lower(), **told})
        try:
            server = self._server.result(_STARTED_S)
            connected.setblocking(False)
            connection = partial(NodeConnection, server, client, self.exchange, self._released)
            taken = server.loop.connect_accepted_socket(connection, connected)
            try:
                asyncio.run_coroutine_threadsafe(taken, server.loop)
            except RuntimeError:  # The loop has ended.
                taken.close()
                raise TimeoutError from None
        except TimeoutError:
            raise OperationalError(
                f"cannot open a session for {peer.node}: the server is not running", sqlstate="57P03"
            ) from None


class NodeSession(RemoteSession):
    """The end at the client's node. It is closed as soon as the other node is known to be gone.

    takes_rows: whether the other end knows `hand_in`. whose: what errors call the cluster of the other node, if that is
    not this one's and cannot do what is asked now. place: where that node listens, for those who fetch its offers.
    """

    def __init__(self, wire: Wire, *, takes_rows: bool, is_legacy: bool = False) -> None:
        super().__init__(wire)
        self.takes_rows = takes_rows
        self.is_legacy = is_legacy
        self.whose = ""
        self.place = ""
        self._exchange: dict[str, Any] | None = None
        self._unconfirmed_bytes: int | None = None
        """During a load: those that were sent since the other end last said that it has taken all."""

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | None = None,
        *,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run one statement there. Raises errors.Error."""
        return complete(self.submit([Execute(sql, parameters)], arrow, rows))

    def submit(
        self,
        batch: Sequence[Request],
        arrow: WantsArrow | None = None,
        rows: pa.RecordBatchReader | None = None,
    ) -> Task[Result]:
        """As `PrimarySession.submit`."""
        try:
            if self.is_legacy:
                yield BLOCKING
                return self._submit_to_legacy(batch, arrow, rows)
            return (
                yield from self._round_trip(
                    request_codec.encode(batch) | self._wishes(arrow), batch[-1].sql, rows
                )
            )
        except InterfaceError:
            if not (self.whose and self.closed):
                raise
            # Another thread has given it up since it was last used. Nothing was sent.
            raise refusal(f"{self.whose} is unavailable: its primary is unreachable") from None
        except OperationalError as error:
            if self.whose and error.sqlstate == "57P03":
                error.message = f"{self.whose} is unavailable: {error.message}"
            raise

    def _submit_to_legacy(
        self, batch: Sequence[Request], arrow: WantsArrow | None, rows: pa.RecordBatchReader | None
    ) -> Result:
        try:
            for request in batch[:-1]:
                super().execute(*legacy_protocol.statement_of(request)).close()
            return super().execute(*legacy_protocol.statement_of(batch[-1]), rows, arrow=arrow)
        except Error as error:
            legacy_protocol.add_reason(error)
            raise

    def _result(self, reply: dict[str, Any]) -> Result:
        if "values" not in (end := reply.get("end", ())):
            return super()._result(reply)
        self._ended(reply)
        columns, rows = [Column(*one) for one in end["columns"]], [*map(tuple, end["values"])]
        return Result(columns, end["tag"], rows=rows, rowcount=end["rows"], kept_rows=len(rows))

    def hand_in(self, rows: pa.RecordBatch | None) -> None:
        """Send some rows ahead: the next statement reads all of them as the table HANDED_IN. None: forget them."""
        if rows is None:
            self.set_aside()  # Else both ends might wait for the other one to read.
            self._unconfirmed_bytes = None
        elif self._unconfirmed_bytes is not None:
            if self._unconfirmed_bytes and self._unconfirmed_bytes + rows.nbytes > _LOAD_WINDOW_BYTES:
                self._exchanging({"load": "confirm"})
                self._unconfirmed_bytes = 0
            self._unconfirmed_bytes += rows.nbytes
        frames = self._wire.takes_frames
        # LZ4 costs more than it saves in a frame, unless a single huge value would not fit otherwise.
        compresses = rows is not None and (not frames or rows.nbytes > _LINE_BYTES_MAX // 2)
        stream = [] if rows is None else stream_pieces([rows], compresses=compresses)
        if frames:
            self._send(frame_header(stream), *stream)
        else:
            self._send(requests.rows_request(stream, frames=False))

    def offer(self, request: Execute, *, is_dealt: bool) -> Offer:
        """Run a query there, whose rows other nodes can fetch then. Raises errors.Error."""
        name = secrets.token_hex(16)
        sizes = self._exchanging({"offer": name, "is_dealt": is_dealt}, request)
        return Offer(self.place, name, *(sizes[0] if sizes else ()))

    def take(self, request: Execute, offers: Sequence[Offer], part: int) -> None:
        """Run a statement there that reads a part of each offer as the table HANDED_IN. Raises errors.Error."""
        named = [{"place": offer.place, "name": offer.name} for offer in offers]
        self._exchanging({"take": named, "part": part}, request)

    def begin_load(self, request: Execute) -> None:
        """Start a statement there that reads the rows handed in so far, and all that follow. Raises errors.Error."""
        self._exchanging({"load": "begin"}, request)
        self._unconfirmed_bytes = 0

    def end_load(self) -> int:
        """All rows were handed in. Returns how many the statement has written, or raises its errors.Error."""
        self._unconfirmed_bytes = None
        return int(self._exchanging({"load": "end"})[0][0])

    def release(self) -> str:
        """Allow another connection to adopt the session there; the secret for that. Raises errors.Error."""
        secret = secrets.token_hex(16)
        self._exchanging({"release": secret})
        return secret

    def adopt(self, secret: str) -> None:
        """Continue a released session of that node in the place of this one. Raises errors.Error."""
        self._exchanging({"adopt": secret})

    def _exchanging(self, exchange: dict[str, Any], request: Execute = _NOTHING) -> list[Row]:
        self._exchange = exchange
        try:
            with closing(complete(self.submit([request]))) as result:
                return result.fetchall() if result.columns else []
        finally:
            self._exchange = None

    def _wishes(self, arrow: WantsArrow | None) -> dict[str, Any]:
        if self._exchange is not None:
            return {"exchange": self._exchange}
        if arrow is lossless:
            return {"casts": True, "arrow": True}
        if isinstance(arrow, Always) and arrow.is_exact:
            return {"arrow": True}  # As nodes of earlier versions know it, too.
        return {} if arrow is None else super()._wishes(arrow)  # A node knows beforehand what it wants.

    @property
    def was_closed(self) -> bool:
        """As `closed`, for other threads: it does not look at the connection."""
        return super().closed

    @property
    def closed(self) -> bool:
        """Whether `close` was called, or the connection was lost."""
        self.notice_loss()
        return super().closed


class NodeConnection(LinesConnection):
    """The end at which the session is. client: who it works for, as the other node says."""

    is_limited = False  # The client was counted where it connected.
    is_trusted = True

    def __init__(
        self, server: Server, client: Client, exchange: Exchange, released: dict[str, Session]
    ) -> None:
        super().__init__(server)
        self._client = client
        self._offers = exchange
        self._all_released = released
        self._offer = ""
        """The name of the rows that it offers to other nodes."""
        self._released = ""
        """The secret under which its session waits for another connection."""
        self._load: LoadStream | None = None
        self._state = State.READY
        self.is_heard_first = False
        self._reader = requests.Reader(_LINE_BYTES_MAX, self._read)
        self._carrier = Carrier()

    def _read(self, line: bytes) -> requests.Request | None:
        if line.startswith(request_codec.START):
            return request_codec.decode(line)
        return None if self._carrier.takes(line) else legacy_protocol.read_line(line)

    def answer_at_once(self, data: bytes) -> Task[None] | None:
        """Return a task for one short line of requests, unless rows are being exchanged."""
        is_busy = self._sent is not None or self._load is not None or self._offer or self._held is not None
        if is_busy or len(data) > _SHORT_BYTES or not self.has_session or not self.server.may_run.is_set():
            return None
        if not self._reader.splitter.is_at_boundary or data[-1:] != b"\n":
            return None
        first, _, line = data[:-1].rpartition(b"\n")
        if (
            not line.startswith(request_codec.START)
            or b"\n" in first
            or (first and not self._carrier.takes(first))
        ):
            return None
        request = request_codec.decode(line)
        if not isinstance(request, requests.Statements) or request.exchange is not None:
            return None
        return None if first_word(request.sql) == "SUBSCRIBE" else self._serve(self._new_job(request))

    def _serve(self, job: Job) -> Task[None]:
        self.listening.statements += 1
        try:
            result = yield from self.session.submit(job.request.batch, wishes_of(job.request))
            is_short = not (result.streaming or result.comes_as_arrow or self.session.context.notices)
            if is_short and (not result.columns or self.session.context.execution.is_point):
                rows = result.fetchall() if result.columns else []
                if reply := request_codec.short_reply(job.request.id, result, rows, self._transaction):
                    self.send(reply)
                    return
                result = Result(result.columns, result.tag, rows=rows, rowcount=result.rowcount)
            self._answer(job, result, more=False)
        except ConnectionLost:
            raise
        except Exception as error:
            self._fail(job.request, error)
        finally:
            self._end_job(job)

    def send(self, data: bytes, *more: Piece) -> None:
        """As `Connection.send`, for whole lines and frames."""
        super().send(self._carrier.before(data), *more)

    def greet(self) -> None:
        """Nothing has to be said, since both ends know each other."""
        self.logged_in()

    def client(self) -> Client:
        """For whom the session works."""
        return self._client

    def initial_settings(self) -> Mapping[str, str]:
        """The client's own node sends what is set there."""
        return {}

    def handle(self, message: Message) -> None:
        """One request. Raises ConnectionLost."""
        super().handle(message)
        if self._offer and self._load is None and not self.in_transaction:
            self._withdraw()

    def execute(self, sql: str, request: requests.Statements) -> Result:
        """Run one statement of a request, over the rows that came ahead if it reads them. Raises errors.Error."""
        if request.exchange == {"load": "end"}:
            return self._end_load()
        if request.exchange == {"load": "confirm"}:
            self._running_load().check()
            return Result((), "LOAD")
        if self._load is not None:
            self._forget_rows()
        is_from_coordinator = is_coordinator(self.served.gateway, self._client)
        batch = request.batch or [
            legacy_protocol.request_of(sql, request.parameters, is_from_coordinator=is_from_coordinator)
        ]
        if request.exchange == {"load": "begin"}:
            return self._begin_load(batch)
        if request.exchange is not None:
            return self._exchanging(batch, request.exchange)
        if self._sent is None or HANDED_IN not in sql:
            return self._submit(batch, wishes_of(request))
        fencing.check(self.session.context, Statement(sql))  # The rows stay, for when it is sent again.
        try:
            return self._submit(batch, wishes_of(request), self._sent.reader())
        finally:
            self._forget_rows()

    def _submit(
        self, batch: Sequence[Request], arrow: WantsArrow | None, rows: pa.RecordBatchReader | None = None
    ) -> Result:
        return complete(self.session.submit(batch, arrow, rows))

    def _begin_load(self, batch: Sequence[Request]) -> Result:
        if self._sent is None:
            raise primary_changed()
        session = self.session
        fencing.check(session.context, Statement(batch[-1].sql))
        self._load = LoadStream(session.context, partial(self._submit, batch, None), self._sent.reader())
        return Result((), "LOAD")

    def _running_load(self) -> LoadStream:
        if self._load is None:
            raise primary_changed()
        return self._load

    def _end_load(self) -> Result:
        load = self._running_load()
        try:
            return Result([Column("rows", "BIGINT")], "LOAD", rows=[(load.finish(),)])
        finally:
            self._forget_rows()

    def _keep(self, data: bytes | Frame) -> None:
        if self._load is None or not data:
            super()._keep(data)
            return
        for batch in unpacked(data):
            self._load.put(batch)

    def _forget_rows(self) -> None:
        load, self._load = self._load, None
        if load is not None:
            load.abort()
        super()._forget_rows()

    def _after_statements(self) -> None:
        """Rows wait for the statement that reads them: others may have to prepare for it."""

    def _exchanging(self, batch: Sequence[Request], told: Mapping[str, Any]) -> Result:
        """Run a statement that offers its rows, or reads what others offer. Raises errors.Error."""
        if "release" in told or "adopt" in told:
            self._hand_over(told)
            return Result((), "HANDOVER")
        if "take" in told:
            rows = self._offers.fetch([Offer(**one) for one in told["take"]], told["part"])
            with rows:
                return self._submit(batch, None, rows)
        from duckraft.engine.cluster.distributed.queries.shuffle_source import offer  # Late: it needs Arrow.

        self._withdraw()
        result = self._submit(batch, exactly)
        offered = offer(result, self.server.database.gateway.scratch.path, is_dealt=told["is_dealt"])
        self._offer = told["offer"]
        self._offers.offer(self._offer, offered)
        columns = Column("rows", "BIGINT"), Column("bytes", "BIGINT")
        return Result(columns, result.tag, rows=[(offered.rows, offered.bytes)])

    def _hand_over(self, told: Mapping[str, str]) -> None:
        """Whoever takes a released session from the list owns it: its new connection, or the old one as it ends."""
        released, session = self._all_released, self.session
        if "release" in told:
            self._released, self._session = told["release"], None
            released[self._released] = session
        elif (adopted := released.pop(told["adopt"], None)) is not None:
            self._session = adopted
            session.close()
        else:
            raise primary_changed()

    def _withdraw(self) -> None:
        self._offers.withdraw(self._offer)
        self._offer = ""

    def ended(self) -> None:
        """The connection is over."""
        self._withdraw()
        if (session := self._all_released.pop(self._released, None)) is not None:
            session.close()
        super().ended()

    @property
    def is_private(self) -> bool:
        """Nodes encrypt, or do not, for everything that they say."""
        return True
