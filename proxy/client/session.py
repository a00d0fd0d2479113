"""A session on a server has the interface of an embedded session.

Values, columns, tags and errors match those of the embedded database. A result stays readable while later statements
run, because its remaining rows are read ahead, into a file if there are many. Any thread may cancel.

`login.py` logs in, and `wire.py` and `duckraft.proxy.lines` implement the protocol.
"""

from __future__ import annotations

import itertools
import json
import tempfile
import time
import weakref
from collections import deque
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from duckraft.engine import forking
from duckraft.engine.api import BATCH_ROWS, Result, WantsArrow, always, exact_arrow
from duckraft.engine.errors import (
    Error,
    InterfaceError,
    Notice,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    QueryCanceledError,
)
from duckraft.engine.parser.api import single_statement
from duckraft.engine.tasks import BLOCKING, Task, complete
from duckraft.engine.types import Column, Parameters

from ..lines.framing import Frame
from ..lines.requests import LOSSLESS, MAX_ROWS_PER_LINE, PLAIN, rows_request
from ..lines.values import encode_parameters
from .line_rows import LineRows
from .login import error_of
from .wire import Wire

if TYPE_CHECKING:
    import pyarrow as pa

    from duckraft.engine.data_api import Piece

_UNBLOCKED_BYTES = 1 << 14
"""An idle socket accepts this many bytes without blocking."""
_NOTICES_MAX = 100
"""At most this many unread notices are kept."""


def _has_rows(reply: bytes | Frame) -> bool:
    """Return whether a reply carries rows, as a binary frame or JSON array, rather than an object."""
    return isinstance(reply, Frame) or reply.startswith(b"[")


def _undecoded(rows: bytes | Frame) -> bytes | Frame:
    """Return a line or frame of rows unchanged. This is the default row decoder."""
    return rows


class RemoteSession:
    """A `RemoteSession` comes from `RemoteDatabase.session()`. Only `cancel` is thread-safe."""

    def __init__(self, wire: Wire) -> None:
        self._wire = wire
        self._request_ids = itertools.count(1)
        self._rows: LineRows | None = None
        """This is the row source of the previous statement, if it has unread rows."""
        self._open: weakref.ref[Result] | None = None
        self._running: int | None = None
        self._cancelled: int | None = None
        self._discarded: int | None = None
        self._unread: int | None = None
        """This is the ID of a request whose reply has not been read."""
        self._closed = False
        self._extra_fields: dict[str, Any] = {}
        """These fields are added to each statement request."""
        self._notices: deque[Notice] = deque(maxlen=_NOTICES_MAX)
        self.statement = ""
        """This is the text of the current or most recent statement."""
        self.since = 0.0
        """This is the Unix time at which that statement began."""
        self.transaction_state = "none"
        """This is the state of the explicit transaction: `none`, `open` or `failed`."""
        forking.guard_against_fork(self, RemoteSession._detach_result)

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | None = None,
        *,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run exactly one statement.

        `parameters` is a sequence for `?` and `$1`, or a mapping for `$name`. `rows` and `arrow` are as in an embedded
        session. For `always` and `exact_arrow` the server sends Arrow, unless it is too old. Otherwise rows arrive as
        values, and timestamps and intervals that Python cannot represent arrive as DuckDB's text.

        Raises errors.Error. A lost connection raises OperationalError 08006 with `outcome_known` false.
        """
        request = {**self._format_options(arrow), "sql": single_statement(sql) if ";" in sql else sql}
        request |= self._extra_fields
        if parameters is not None:
            request["params"] = encode_parameters(parameters)
        return complete(self._round_trip(request, sql, rows))

    def _round_trip(
        self, request: dict[str, Any], sql: str, rows: pa.RecordBatchReader | None
    ) -> Task[Result]:
        """Send a statement and any input rows to the server, and return its result, as a coroutine.

        It asks for a thread unless the whole reply arrives at once. Raises errors.Error.
        """
        if self._closed:
            raise InterfaceError("the session is closed")
        if self._rows is not None or self._unread is not None:
            yield BLOCKING
            self.set_aside()
        identifier = next(self._request_ids)
        line = self._request_line(request, identifier)
        if 0 < self._wire.max_line_bytes < len(line):
            raise ProgrammingError(
                f"statement and parameters are {len(line):,} bytes, exceeding the server limit of "
                f"{self._wire.max_line_bytes:,}",
                sqlstate="54000",
                hint="Split the rows across several statements.",
            )
        if rows is not None or len(line) > _UNBLOCKED_BYTES:
            yield BLOCKING
        self.statement, self.since = sql, time.time()
        self._running = identifier
        if rows is not None:
            self._upload_rows(rows, identifier)
        try:
            self._send(line)
            if self._cancelled == identifier:
                self._send(_cancel_line(identifier))  # The first cancel may have overtaken the statement.
            yield self._wire.descriptor
            if not self._wire.has_received(b'{"id":%d,"end"' % identifier):
                yield BLOCKING
            return self._result(self._reply())
        except Error:
            self._running = None
            raise
        except BaseException:
            self._unread = identifier  # Ctrl-C: the answer is still to come.
            self._abandon()
            raise

    def _request_line(self, request: dict[str, Any], identifier: int | None) -> bytes:
        """Encode a statement or fetch request, asking for the fastest row framing that the server supports."""
        request = {**request, "id": identifier, "rows_per_line": MAX_ROWS_PER_LINE}
        if "arrow" in request and self._wire.supports_frames:
            request["frames"] = True
        return json.dumps(request).encode() + b"\n"

    def _format_options(self, arrow: WantsArrow | None) -> dict[str, Any]:
        """Return the request fields that select the result format."""
        if arrow in (always, exact_arrow):
            return {"arrow": LOSSLESS if arrow == exact_arrow else PLAIN, "exact": True}
        return {"hold": True} if arrow is None else {"exact": True}

    def _upload_rows(self, rows: pa.RecordBatchReader, identifier: int) -> None:
        """Upload a statement's input rows. On any error, the server discards those already sent."""
        from ..lines.batches import rows_requests  # Imported lazily: it loads Arrow.

        try:
            if not self._wire.takes_arrow:
                raise NotSupportedError(
                    "server version is too old to accept Arrow data",
                    hint="Upgrade the server, or send the rows with executemany.",
                )
            for request in rows_requests(rows, self._wire.max_line_bytes, frames=self._wire.supports_frames):
                if self._cancelled == identifier:
                    raise QueryCanceledError("canceling statement due to user request")
                self._send(request)
        except BaseException:
            self._running = None
            if self._wire.takes_arrow and not self._closed:
                self._send(rows_request((), frames=self._wire.supports_frames))
            raise

    def undefined(self, names: Sequence[str]) -> list[str]:
        """Return the names that match no table or view, and so may refer to data frames. Raises errors.Error.

        The result is empty for an older server that does not accept data frames.
        """
        if self._closed:
            raise InterfaceError("the session is closed")
        if not self._wire.takes_arrow:
            return []
        self.set_aside()
        identifier = self._unread = next(self._request_ids)
        self._send(json.dumps({"undefined": list(names), "id": identifier}).encode() + b"\n")
        try:
            found = self._reply().get("undefined")
        except Error:
            self._unread = None
            raise
        self._unread = None
        if not isinstance(found, list):
            raise self._protocol_error("unexpected response to a name lookup")
        return found

    def take_notices(self) -> list[Notice]:
        """Return and clear the notices of the statements that succeeded since the last call."""
        taken = list(self._notices)
        self._notices.clear()
        return taken

    @property
    def address(self) -> str:
        """Return the client's address as the server sees it, unless it is translated on the way."""
        return self._wire.address

    def cancel(self) -> None:
        """Cancel the running statement, if any, so that it raises QueryCanceledError. Any thread may call this."""
        identifier = self._running
        if identifier is not None and identifier != self._cancelled and not self._closed:
            self._cancelled = identifier
            self._wire.send(_cancel_line(identifier))

    def _abandon(self) -> None:
        """Cancel a statement whose result is no longer wanted, if that is possible without blocking."""
        identifier = self._running
        if identifier is not None and identifier != self._cancelled and not self._closed:
            line = _cancel_line(identifier)
            if self._wire.try_send(line):
                self._cancelled = identifier

    def _discard_rows(self, *, waits: bool) -> None:
        """Ask the server to stop sending the current result, without aborting the transaction.

        `waits` allows blocking on a full socket.
        """
        identifier = self._running
        if (
            identifier is not None
            and identifier not in (self._cancelled, self._discarded)
            and not self._closed
        ):
            line = b'{"cancel":%d,"spare":true}\n' % identifier
            if waits:
                self._wire.send(line)
            if waits or self._wire.try_send(line):
                self._discarded = identifier

    @property
    def in_transaction(self) -> bool:
        """Return whether an explicit transaction is open."""
        return self.transaction_state != "none"

    @property
    def is_running(self) -> bool:
        """Return whether a statement is running or its rows are still being read."""
        return self._running is not None

    @property
    def closed(self) -> bool:
        """Return whether `close` was called or the connection was lost."""
        return self._closed

    def notice_loss(self) -> bool:
        """Close the session if the server has disconnected and no reply is pending. Return whether it is closed."""
        if not self._closed and self._running is None and self._wire.is_lost:
            self.close()
        return self._closed

    def ping(self) -> None:
        """Check that the server responds. Raises OperationalError (08006)."""
        if self._closed:
            raise InterfaceError("the session is closed")
        self.set_aside()
        self._send(b'{"ping":true}\n')
        if "pong" not in self._reply():
            raise self._protocol_error("unexpected response to a ping")

    def close(self) -> None:
        """Close the session, which cancels any running statement. This is idempotent."""
        if not self._closed:
            self._abandon()
            self._closed = True
            self._running = self._rows = None
            self._wire.close()

    def __del__(self) -> None:
        if not self._closed:
            self._wire.close()

    def _detach_result(self) -> None:
        """Detach the open result in a forked child, because its rows go to the parent."""
        result = self._open() if self._open is not None else None
        if result is not None:
            forking.disable_inherited(result)

    def __enter__(self) -> RemoteSession:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _result(self, reply: dict[str, Any]) -> Result:
        """Build a `Result` from a statement's first reply: a tag and row count, or a stream of rows."""
        if "columns" not in reply:
            rows = self._handle_end(reply)
            return Result((), str(reply["end"]["tag"]), rowcount=-1 if rows is None else rows)
        self._collect_notices(reply)
        columns = tuple(Column(column["name"], column["type"]) for column in reply["columns"])
        result = self._streamed(reply, columns)
        self._open = weakref.ref(result)
        return result

    def _streamed(self, reply: dict[str, Any], columns: tuple[Column, ...]) -> Result:
        """Build a result whose rows have yet to be read."""
        source = self._rows = LineRows(self, columns)
        if "schema" in reply:
            arrow = source.arrow(reply["schema"])
            return Result(columns, str(reply["tag"]), rowcount=reply.get("rows", -1), arrow=arrow)
        result = Result(
            columns,
            str(reply["tag"]),
            rowcount=reply.get("rows", -1),
            source=source,
            plan=reply.get("plan"),
            on_close=source.abandon,
        )
        result.held_arrow = source.held_arrow if reply.get("again") else None
        return result

    def _resume(self, identifier: int | None, rows: LineRows) -> None:
        """Mark the last statement as running again, so that its rows can be fetched a second time."""
        self._running, self._rows = identifier, rows

    def _handle_end(self, reply: dict[str, Any]) -> int | None:
        """Record the transaction state and notices of a statement's final reply; return its row count or None."""
        end = reply.get("end")
        if not isinstance(end, dict):
            raise self._protocol_error("unexpected response")
        self._running = self._rows = None
        self.transaction_state = str(end["transaction"])
        self._collect_notices(end)
        if "route" in end:
            self._handle_route(end["route"])
        rows = end.get("rows")
        return None if rows is None else int(rows)

    def _handle_route(self, fields: dict[str, Any]) -> None:
        """Take the `route` of a final reply. Only the sessions of `direct.py` request one."""

    def _collect_notices(self, fields: dict[str, Any]) -> None:
        """Collect the notices of a header or `end` reply, ignoring fields that newer servers may add."""
        for notice in fields.get("notices", ()):
            severity: Literal["NOTICE", "WARNING"] = (
                "WARNING" if notice.get("severity") == "WARNING" else "NOTICE"
            )
            self._notices.append(
                Notice(
                    notice["message"], notice["sqlstate"], notice.get("detail"), notice.get("hint"), severity
                )
            )

    def set_aside(self) -> None:
        """Buffer or discard the pending replies of earlier statements, so that a new request can be sent."""
        while self._unread is not None:
            self._skip_reply(self._unread)
        rows, result = self._rows, self._open() if self._open is not None else None
        if rows is None:
            return
        if result is not None and result.streaming:
            # Both calls store any error for the result's reader.
            if not result.keep(BATCH_ROWS):
                result.move(Path(tempfile.gettempdir()))
            if not result.is_live:  # Otherwise it was abandoned, and rows may still be in transit.
                return
        rows.drain()

    def _skip_reply(self, identifier: int) -> None:
        """Discard the server's rows up to its next reply object, which may end an abandoned request."""
        try:
            reply = self._read(skips_rows=True)
        except Error:
            if self.closed:
                raise
            self._unread = None  # An error ends the answer as well.
            return
        if isinstance(reply, dict) and reply.get("id") == identifier and "columns" not in reply:
            if "undefined" not in reply:
                self._handle_end(reply)
            self._unread = None

    def _reply(self) -> dict[str, Any]:
        """Read the next reply, which must be an object. Raise the error that it reports, if any."""
        reply = self._read()
        if not isinstance(reply, dict):
            raise self._protocol_error("received unexpected rows")
        return reply

    def _read(
        self, *, skips_rows: bool = False, read_rows: Callable[[bytes | Frame], Any] = _undecoded
    ) -> Any:
        """Read the next reply, and return an object, or the result of `read_rows` for a frame or line of rows.

        Raises errors.Error if the reply reports an error or the connection is lost.
        """
        try:
            found = self._wire.receive()
            while skips_rows and _has_rows(found):
                found = self._wire.receive()
            reply = read_rows(found) if _has_rows(found) else json.loads(bytes(found).decode())
        except OperationalError as error:
            self.close()
            error.outcome_known = False
            raise
        except ValueError as error:
            raise self._protocol_error(f"could not parse a response: {error}") from None
        if isinstance(reply, dict) and "error" in reply:
            fields = reply["error"]
            if "id" not in reply:
                self.close()  # An error without an ID means that the server is disconnecting.
            self._running = self._rows = None
            self.transaction_state = fields.get("transaction", self.transaction_state)
            raise error_of(fields)
        return reply

    def _send(self, line: bytes, *more: Piece) -> None:
        """Send a line or a frame. Raises errors.Error."""
        try:
            self._wire.send(line, *more)
        except OperationalError:
            # The server's last message before it disconnected is more informative.
            try:
                self._read()
            finally:
                self.close()
            raise

    def _protocol_error(self, why: str) -> OperationalError:
        """Close the session, and return the error for a protocol violation by the server."""
        self.close()
        return OperationalError(
            f"protocol violation by the server: {why}", sqlstate="08P01", outcome_known=False
        )


def _cancel_line(identifier: int) -> bytes:
    """Encode the JSON line that asks the server to cancel the request with this ID."""
    return b'{"cancel":%d}\n' % identifier
