"""A node opens sessions on another for its clients, with typed requests over the line protocol.

    sessions = NodeSessions(links)             # on both nodes
    sessions.serve(server)                     # on the remote node, once its server runs
    session = sessions.open(2, client, 10.0)   # on this node; used like an embedded session

The remote session acts for the same client, who logs in only once, and checks that user's privileges as usual. Nodes
trust each other about the client's identity, because they have proved their membership. Rows that a remote statement
reads are uploaded before it, streamed into it (`LoadStream`), or fetched from third nodes (`exchange.py`).

`duckraft.engine.executor` decides what to send, and `links` provides the connections.
"""

from __future__ import annotations

import asyncio
import base64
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

from duckraft.engine.api import (
    AlwaysArrow,
    Client,
    EncodedResult,
    Result,
    Session,
    WantsArrow,
    always,
    exact_arrow,
    lossless,
)
from duckraft.engine.data_api import INPUT_ROWS, Piece, deserialize_batches, stream_pieces
from duckraft.engine.errors import Error, InterfaceError, OperationalError, ProgrammingError
from duckraft.engine.node_api import (
    LoadStream,
    Offer,
    fencing,
    is_coordinator,
    no_primary_error,
    primary_changed,
)
from duckraft.engine.node_requests import Execute, Request, StageBatch
from duckraft.engine.parser.api import Statement, first_word
from duckraft.engine.tasks import BLOCKING, Task, complete
from duckraft.engine.types import Column, Parameters, Row

from ..client.session import RemoteSession
from ..client.target import Target
from ..client.wire import Wire
from ..lines import requests
from ..lines.connection import LinesConnection, Message
from ..lines.framing import Frame, frame_header
from ..lines.jobs import Job
from ..lines.states import State
from ..server import Server
from ..wire_protocol import ConnectionLost
from . import legacy_protocol, request_codec
from .clock_propagation import ClockPropagator, ClockWire
from .encoded_results import encode_result, format_for
from .exchange import Exchange
from .links.links import Links
from .links.services import Peer

if TYPE_CHECKING:
    import pyarrow as pa

_SERVICES = (
    "session-with-row-locks",
    "session-with-staging",
    "session-with-requests",
    *legacy_protocol.SERVICES,
)
"""These are the service names, newest first. There is no greeting: the accepted name shows what a node supports."""
_NO_OP = Execute("SELECT 1")
_SHORT_BYTES = 1 << 16
_STARTED_S = 10.0
"""An incoming session waits this long for this node's server, which may still be starting."""
_LOAD_WINDOW_BYTES = 3 << 20
"""This is below `Limits.inbox_bytes`, so a stalled load waits for a reply and its cancel request is still read."""
_LINE_BYTES_MAX = 256 << 20
"""The limit is raised because PostgreSQL clients may send longer statements than line protocol clients."""


class NodeSessions:
    """This class manages a node's outgoing and incoming sessions. Any thread may call its methods."""

    def __init__(self, links: Links) -> None:
        self._links = links
        self._released: dict[str, Session] = {}
        """These sessions are being handed from one connection to another, and are keyed by their secrets."""
        self.exchange = Exchange(links)
        self._server: Future[Server] = Future()
        self._opened: dict[int, weakref.WeakSet[NodeSession]] = {}
        """These are the outgoing sessions, by node number."""
        for service in _SERVICES:
            links.serve_sockets(service, self._accept)

    def serve(self, server: Server) -> None:
        """Accept sessions from other nodes on this server's database, until the server stops."""
        self._server.set_result(server)

    def open(self, node: int, client: Client, timeout_s: float) -> NodeSession:
        """Open a session on another node, which runs or rejects each statement but never forwards it.

        Raises OperationalError (57P03, retryable) if that node cannot be reached.
        """
        return self.open_as_local_client(node, replace(client, node=self._links.me.name), timeout_s)

    def open_as_local_client(self, node: int, client: Client, timeout_s: float) -> NodeSession:
        """Open a session on another node that counts as that node's own client, and need not know the primary.

        Raises OperationalError (57P03, retryable) if that node cannot be reached.
        """
        fields = asdict(client)
        del fields["role"]  # The role can change, so it is sent later as a setting.
        if client.identity == client.user.lower():
            del fields["identity"]  # Older nodes assume this identity, and do not know the field.
        if not client.is_reader:
            del fields["is_reader"]
        try:
            connected, service = self._connect(node, json.dumps(fields).encode(), timeout_s)
        except OperationalError as error:
            raise OperationalError(
                error.message, sqlstate="57P03", detail=error.detail, hint=error.hint, retryable=True
            ) from None
        connected.setblocking(False)
        wire = ClockWire(Target(f"node-{node}", sslmode="disable"), connected)
        wire.established()
        wire.max_line_bytes = _LINE_BYTES_MAX
        wire.takes_arrow, wire.supports_frames = (
            service != legacy_protocol.WITHOUT_ROWS,
            service in _SERVICES[:4],
        )
        session = NodeSession(
            wire, takes_rows=wire.takes_arrow, is_legacy=service in legacy_protocol.SERVICES
        )
        session.has_batch_requests, session.has_row_locks = service in _SERVICES[:2], service == _SERVICES[0]
        self._opened.setdefault(node, weakref.WeakSet()).add(session)
        return session

    def _connect(self, node: int, argument: bytes, timeout_s: float) -> tuple[socket.socket, str]:
        """Connect to the newest service that a node supports, and return the socket and name. Raises errors.Error."""
        for service in _SERVICES[:-1]:
            with suppress(ProgrammingError):  # The node does not know this service.
                return self._links.open_socket(node, service, argument, timeout_s), service
        return self._links.open_socket(node, _SERVICES[-1], argument, timeout_s), _SERVICES[-1]

    def has_open_sessions(self, node: int) -> bool:
        """Return whether this node has open sessions on another node."""
        return not all(session.was_closed for session in list(self._opened.get(node, ())))

    def give_up(self, node: int) -> None:
        """Close all sessions on a node as if their connections were lost, so that nothing waits for it."""
        for session in list(self._opened.pop(node, ())):
            session.close()

    def _accept(self, peer: Peer, argument: bytes, connected: socket.socket) -> None:
        """Serve another node's session on an incoming socket, for the client that it names. Runs in a worker.

        Raises OperationalError (57P03) if this node's server is not running.
        """
        fields = json.loads(argument)
        client = Client(**{"identity": fields["user"].lower(), **fields})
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
    """A `NodeSession` is the client end of a session. It closes as soon as the other node is known to be gone.

    `takes_rows` means that the other end supports `upload_rows`. If the other node belongs to another cluster, `whose`
    names that cluster in unavailability errors. `place` is the address from which the node's offers are fetched.
    """

    def __init__(self, wire: Wire, *, takes_rows: bool, is_legacy: bool = False) -> None:
        super().__init__(wire)
        self.takes_rows = takes_rows
        self.is_legacy = is_legacy
        self.has_batch_requests = self.has_row_locks = False
        self.whose = ""
        self.place = ""
        self._exchange: dict[str, Any] | None = None
        self._unconfirmed_bytes: int | None = None
        """During a load, this counts the bytes sent since the other end's last confirmation."""

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | None = None,
        *,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run one statement on the other node. Raises errors.Error."""
        return complete(self.submit([Execute(sql, parameters)], arrow, rows))

    def submit(
        self,
        batch: Sequence[Request],
        arrow: WantsArrow | None = None,
        rows: pa.RecordBatchReader | None = None,
    ) -> Task[Result]:
        """Run requests in order on the other node, as a task, and return the last result or raise the first error."""
        try:
            if self.is_legacy:
                yield BLOCKING
                return self._submit_to_legacy(batch, arrow, rows)
            return (
                yield from self._round_trip(
                    request_codec.encode(batch) | self._format_options(arrow), batch[-1].sql, rows
                )
            )
        except InterfaceError:
            if not (self.whose and self.closed):
                raise
            # Another thread has closed the session since its last use. Nothing was sent.
            raise no_primary_error(f"{self.whose} is unavailable: its primary is unreachable") from None
        except OperationalError as error:
            if self.whose and error.sqlstate == "57P03":
                error.message = f"{self.whose} is unavailable: {error.message}"
            raise

    def _submit_to_legacy(
        self, batch: Sequence[Request], arrow: WantsArrow | None, rows: pa.RecordBatchReader | None
    ) -> Result:
        """Run requests on a node of an earlier release as separate SQL statements, and return the last result."""
        try:
            for request in batch[:-1]:
                super().execute(*legacy_protocol.statement_of(request)).close()
            return super().execute(*legacy_protocol.statement_of(batch[-1]), rows, arrow=arrow)
        except Error as error:
            legacy_protocol.add_reason(error)
            raise

    def _result(self, reply: dict[str, Any]) -> Result:
        """Build the result that begins with this reply, which may be one line that already has all its rows."""
        if "encoded" in (end := reply.get("end", ())):
            self._handle_end(reply)
            return EncodedResult(base64.b64decode(end["encoded"]), end["rows"])
        if "values" not in end:
            return super()._result(reply)
        self._handle_end(reply)
        columns, rows = [Column(*column) for column in end["columns"]], [*map(tuple, end["values"])]
        return Result(columns, end["tag"], rows=rows, rowcount=end["rows"], kept_rows=len(rows))

    def upload_rows(self, rows: pa.RecordBatch | None) -> None:
        """Upload rows, which the next statement reads as the table INPUT_ROWS. None discards the uploaded rows."""
        if rows is None:
            self.set_aside()  # Else both ends might wait for the other one to read.
            self._unconfirmed_bytes = None
        elif self._unconfirmed_bytes is not None:
            if self._unconfirmed_bytes and self._unconfirmed_bytes + rows.nbytes > _LOAD_WINDOW_BYTES:
                self._run_exchange({"load": "confirm"})
                self._unconfirmed_bytes = 0
            self._unconfirmed_bytes += rows.nbytes
        frames = self._wire.supports_frames
        # LZ4 costs more than it saves in a frame, unless a single huge value would not fit otherwise.
        compresses = rows is not None and (not frames or rows.nbytes > _LINE_BYTES_MAX // 2)
        stream = [] if rows is None else stream_pieces([rows], compresses=compresses)
        if frames:
            self._send(frame_header(stream), *stream)
        else:
            self._send(requests.rows_request(stream, frames=False))

    def offer(self, request: Execute, *, is_partitioned: bool) -> Offer:
        """Run a query on the other node, which keeps its rows for a shuffle, and return their location and size.

        Raises errors.Error.
        """
        name = secrets.token_hex(16)
        sizes = self._run_exchange({"offer": name, "is_dealt": is_partitioned}, request)
        return Offer(self.place, name, *(sizes[0] if sizes else ()))

    def take(self, request: Execute, offers: Sequence[Offer], part: int) -> None:
        """Run a remote statement on one partition of other nodes' shuffle outputs, as the table INPUT_ROWS.

        Raises errors.Error.
        """
        named = [{"place": offer.place, "name": offer.name} for offer in offers]
        self._run_exchange({"take": named, "part": part}, request)

    def begin_load(self, request: Execute) -> None:
        """Start a remote statement that reads the rows uploaded so far and all that follow. Raises errors.Error."""
        self._run_exchange({"load": "begin"}, request)
        self._unconfirmed_bytes = 0

    def end_load(self) -> int:
        """End the upload, and return how many rows the statement wrote. Raises the statement's errors.Error."""
        self._unconfirmed_bytes = None
        return int(self._run_exchange({"load": "end"})[0][0])

    def release(self) -> str:
        """Detach the remote session from this connection, and return the secret with which another takes it over.

        Raises errors.Error.
        """
        secret = secrets.token_hex(16)
        self._run_exchange({"release": secret})
        return secret

    def adopt(self, secret: str) -> None:
        """Close the remote session, and take over the one that another connection detached under `secret`.

        Both must be on the same node. Raises errors.Error.
        """
        self._run_exchange({"adopt": secret})

    def _run_exchange(self, exchange: dict[str, Any], request: Execute = _NO_OP) -> list[Row]:
        """Run a request on the other node with a shuffle, load or handover instruction, and return its rows."""
        self._exchange = exchange
        try:
            with closing(complete(self.submit([request]))) as result:
                return result.fetchall() if result.columns else []
        finally:
            self._exchange = None

    def _format_options(self, arrow: WantsArrow | None) -> dict[str, Any]:
        """Return the request fields for a pending shuffle, load or handover, or else for the result format."""
        if self._exchange is not None:
            return {"exchange": self._exchange}
        if arrow is lossless:
            return {"casts": True, "arrow": True}
        if isinstance(arrow, AlwaysArrow) and arrow.types:
            # Nodes of earlier versions send the rows without the casts.
            types = {} if self.is_legacy or not any(arrow.types) else {"types": list(arrow.types)}
            return self._format_options(exact_arrow if arrow.is_exact else always) | types
        if isinstance(arrow, AlwaysArrow) and arrow.is_exact:
            return {"arrow": True}  # Nodes of earlier versions understand this form too.
        # A node knows the format in advance, so rows are never held.
        return {} if arrow is None else super()._format_options(arrow)

    @property
    def was_closed(self) -> bool:
        """Return whether the session is closed, without polling the connection. Other threads use this."""
        return super().closed

    @property
    def closed(self) -> bool:
        """Return whether `close` was called or the connection was lost."""
        self.notice_loss()
        return super().closed


class NodeConnection(LinesConnection):
    """A `NodeConnection` is the server end of a session. It acts for the `client` that the other node names."""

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
        """This names the rows that the session currently offers to other nodes."""
        self._released = ""
        """The released session waits for adoption under this secret."""
        self._load: LoadStream | None = None
        self._state = State.READY
        self.defers_admission = False
        self._reader = requests.Reader(_LINE_BYTES_MAX, self._read)
        self._propagator = ClockPropagator()

    def _read(self, line: bytes) -> requests.Request | None:
        """Parse a line from another node, in the current or legacy format. A clock update returns None."""
        if line.startswith(request_codec.START):
            return request_codec.decode(line)
        return None if self._propagator.consume_time(line) else legacy_protocol.read_line(line)

    def try_fast_path(self, data: bytes) -> Task[None] | None:
        """Return a task that runs one short line of requests on the event loop, or None if a worker must.

        A worker is needed, for example, during an upload or shuffle, and for SUBSCRIBE.
        """
        is_busy = self._sent is not None or self._load is not None or self._offer or self._held is not None
        if is_busy or len(data) > _SHORT_BYTES or not self.has_session or not self.server.may_run.is_set():
            return None
        if not self._reader.splitter.is_at_boundary or data[-1:] != b"\n":
            return None
        first, _, line = data[:-1].rpartition(b"\n")
        if (
            not line.startswith(request_codec.START)
            or b"\n" in first
            or (first and not self._propagator.consume_time(first))
        ):
            return None
        request = request_codec.decode(line)
        if not isinstance(request, requests.Statements) or request.exchange is not None:
            return None
        return None if first_word(request.sql) == "SUBSCRIBE" else self._serve(self._new_job(request))

    def _serve(self, job: Job) -> Task[None]:
        """Run a batch of requests as a task, and send its error or result."""
        self.listening.statements += 1
        try:
            result = yield from self.session.submit(job.request.batch, format_for(job.request))
            self._send_result(job, result, more=False)
        except ConnectionLost:
            raise
        except Exception as error:
            self._fail(job.request, error)
        finally:
            self._end_job(job)

    def _send_result(self, job: Job, result: Result, *, more: bool, zone: str = "") -> None:
        """Send the result of a request, as a single line if it is short."""
        request = job.request.batch[-1] if job.request.batch and job.request.exchange is None else None
        if type(request) is Execute and request.encoding:
            result = encode_result(result, request.encoding) or Result((), "")
            self.session.take_notices()  # A coordinator passes none on.
        is_short = request and not (result.streaming or result.comes_as_arrow or self.session.context.notices)
        if is_short and (not result.columns or self.session.context.execution.is_point):
            rows = result.fetchall() if result.columns else []
            if reply := request_codec.short_reply(job.request.id, result, rows, self._transaction):
                self.send(reply)
                return
            result = Result(result.columns, result.tag, rows=rows, rowcount=result.rowcount)
        super()._send_result(job, result, more=more, zone=zone)

    def send(self, data: bytes, *more: Piece) -> None:
        """Send whole lines or frames, preceded by this node's commit clock if that has advanced."""
        super().send(self._propagator.before(data), *more)

    def greet(self) -> None:
        """Skip the greeting and login, since the nodes have already authenticated each other."""
        self.logged_in()

    def client(self) -> Client:
        """Return the client for which the session acts."""
        return self._client

    def initial_settings(self) -> Mapping[str, str]:
        """Return no settings, since the client's own node sends them."""
        return {}

    def handle(self, message: Message) -> None:
        """Handle one request, and discard any shuffle output whose transaction has ended. Raises ConnectionLost."""
        super().handle(message)
        if self._offer and self._load is None and not self.in_transaction:
            self._withdraw()

    def execute(self, sql: str, request: requests.Statements) -> Result:
        """Run another node's statement with any uploaded rows, or its load, shuffle or handover instruction.

        Raises errors.Error.
        """
        if request.exchange == {"load": "end"}:
            return self._end_load()
        if request.exchange == {"load": "confirm"}:
            self._running_load().check()
            return Result((), "LOAD")
        if self._load is not None:
            self._discard_upload()
        is_from_coordinator = is_coordinator(self.served.gateway, self._client)
        batch = request.batch or [
            legacy_protocol.request_of(sql, request.parameters, is_from_coordinator=is_from_coordinator)
        ]
        if request.exchange == {"load": "begin"}:
            return self._begin_load(batch)
        if request.exchange is not None:
            return self._run_exchange(batch, request.exchange)
        if self._sent is None or INPUT_ROWS not in sql:
            return self._submit(batch, format_for(request))
        # The sender repeats a request that the fence has refused, without sending its rows again.
        fencing.check(self.session.context.session, Statement(sql))
        is_refused = False
        try:
            return self._submit(batch, format_for(request), self._sent.reader())
        except Error as error:
            # DDL can commit while the statement waits. A staged batch may be refused after its write.
            is_refused = error.catalog_version is not None and not isinstance(batch[-1], StageBatch)
            raise
        finally:
            if not is_refused:
                self._discard_upload()

    def _submit(
        self, batch: Sequence[Request], arrow: WantsArrow | None, rows: pa.RecordBatchReader | None = None
    ) -> Result:
        """Run a batch of requests in this connection's session, blocking, and return the last result."""
        return complete(self.session.submit(batch, arrow, rows))

    def _begin_load(self, batch: Sequence[Request]) -> Result:
        """Start a statement in the background that reads the rows uploaded so far and all that follow."""
        if self._sent is None:
            raise primary_changed()
        session = self.session
        fencing.check(session.context.session, Statement(batch[-1].sql))
        self._load = LoadStream(session.context, partial(self._submit, batch, None), self._sent.reader())
        return Result((), "LOAD")

    def _running_load(self) -> LoadStream:
        """Return the streaming load in progress. If there is none, raise that the primary has changed."""
        if self._load is None:
            raise primary_changed()
        return self._load

    def _end_load(self) -> Result:
        """End a streaming load's input, wait for its statement, and return its row count as a result."""
        load = self._running_load()
        try:
            return Result([Column("rows", "BIGINT")], "LOAD", rows=[(load.finish(),)])
        finally:
            self._discard_upload()

    def _store_upload(self, data: bytes | Frame) -> None:
        """Feed uploaded rows to the running load, or else buffer them. Empty data discards the upload."""
        if self._load is None or not data:
            super()._store_upload(data)
            return
        for batch in deserialize_batches(data):
            self._load.put(batch)

    def _discard_upload(self) -> None:
        """Abort any running load, and discard the uploaded rows."""
        load, self._load = self._load, None
        if load is not None:
            load.abort()
        super()._discard_upload()

    def _after_statements(self) -> None:
        """Do nothing, so that uploaded rows survive the statements that precede the one that reads them."""

    def _run_exchange(self, batch: Sequence[Request], fields: Mapping[str, Any]) -> Result:
        """Publish a query's rows for a shuffle, run a statement on shuffled rows, or hand the session over.

        Raises errors.Error.
        """
        if "release" in fields or "adopt" in fields:
            self._hand_over(fields)
            return Result((), "HANDOVER")
        if "take" in fields:
            rows = self._offers.fetch([Offer(**offer) for offer in fields["take"]], fields["part"])
            with rows:
                return self._submit(batch, None, rows)
        # Imported lazily: it loads Arrow.
        from duckraft.engine.node_api import offer

        self._withdraw()
        result = self._submit(batch, exact_arrow)
        offered = offer(result, self.server.database.gateway.scratch.path, is_partitioned=fields["is_dealt"])
        self._offer = fields["offer"]
        self._offers.offer(self._offer, offered)
        columns = Column("rows", "BIGINT"), Column("bytes", "BIGINT")
        return Result(columns, result.tag, rows=[(offered.rows, offered.bytes)])

    def _hand_over(self, fields: Mapping[str, str]) -> None:
        """Detach this connection's session under a secret, or take over one that another connection detached.

        The connection that removes a session from the registry owns it: the new one, or the old one as it ends.
        """
        released, session = self._all_released, self.session
        if "release" in fields:
            self._released, self._session = fields["release"], None
            released[self._released] = session
        elif (adopted := released.pop(fields["adopt"], None)) is not None:
            self._session = adopted
            session.close()
        else:
            raise primary_changed()

    def _withdraw(self) -> None:
        """Discard the rows that this session offers to other nodes for a shuffle, if any."""
        self._offers.withdraw(self._offer)
        self._offer = ""

    def ended(self) -> None:
        """After a disconnect, discard shuffle output and uploads, and close any unclaimed detached session."""
        self._withdraw()
        if (session := self._all_released.pop(self._released, None)) is not None:
            session.close()
        super().ended()

    @property
    def is_private(self) -> bool:
        """Return True, since encryption between nodes is configured for all their traffic at once."""
        return True
