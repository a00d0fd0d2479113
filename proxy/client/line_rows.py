"""A statement's rows are read from a server as values or as Arrow.

The server sends values without being asked, except for the rest of a long result. The client requests Arrow where the
values are not sufficient.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, Protocol

from duckraft.engine.api import ARROW_BATCH_ROWS, are_exact
from duckraft.engine.data_api import Piece
from duckraft.engine.errors import Error, InterfaceError, QueryCanceledError
from duckraft.engine.types import Column, Row

from ..lines.framing import Frame
from ..lines.requests import AHEAD_ROWS, MAX_ROWS_PER_LINE, PLAIN
from ..lines.rows import row_decoder

if TYPE_CHECKING:
    import pyarrow as pa

    from duckraft.engine.api import ArrowRows


class _Session(Protocol):
    """This is the part of a remote session through which its result is read."""

    transaction_state: str
    _running: int | None
    _cancelled: int | None
    _rows: LineRows | None

    @property
    def closed(self) -> bool:
        """Return whether `close` was called or the connection was lost."""

    def _resume(self, identifier: int | None, rows: LineRows) -> None:
        """Mark the last statement as running again, so that its rows can be fetched a second time."""

    def _discard_rows(self, *, waits: bool) -> None:
        """Ask the server to stop sending the current result, without aborting the transaction."""

    def _handle_end(self, reply: dict[str, Any]) -> int | None:
        """Record the transaction state and notices of a statement's final reply; return its row count or None."""

    def _request_line(self, request: dict[str, Any], identifier: int | None) -> bytes:
        """Encode a statement or fetch request, asking for the fastest row framing that the server supports."""

    def _send(self, line: bytes, *more: Piece) -> None:
        """Send a line or a frame. Raises errors.Error."""

    def _read(self, *, skips_rows: bool = ..., read_rows: Callable[[bytes | Frame], Any] = ...) -> Any:
        """Read the next reply, and return an object, or the result of `read_rows` for a frame or line of rows."""


class LineRows:
    """This `RowSource` reads the rows of one statement from the server's lines and frames."""

    def __init__(self, session: _Session, columns: tuple[Column, ...]) -> None:
        self._session = session
        self._id = session._running
        self._columns = columns
        self._decoder = row_decoder(columns)
        self._read_batches: Callable[[bytes | Frame], list[pa.RecordBatch]] | None = None
        """This is set once the rows arrive as Arrow. Each batch then counts as one row."""
        self._ready: list[Row] = []
        self._next = 0
        self._is_finished = False
        self._is_held = False
        """This is true while the server waits for a fetch request before sending the rest."""
        self._has_fetched = False
        """This is true once the caller has fetched rows."""

    def fetchmany(self, size: int) -> list[Row]:
        """Return up to `size` more rows, or an empty list at the end. Raises errors.Error."""
        self._has_fetched = True
        while self._next >= len(self._ready):
            if self._is_finished:
                return []
            self._load()
        if self._next == 0 and size >= len(self._ready):
            rows, self._ready = self._ready, []
            return rows
        rows = self._ready[self._next : self._next + size]
        self._next += len(rows)
        return rows

    def fetchall(self) -> list[Row]:
        """Return all remaining rows. Raises errors.Error."""
        rows: list[Row] = []
        while more := self.fetchmany(MAX_ROWS_PER_LINE):
            rows += more
        return rows

    def arrow(self, schema: str) -> ArrowRows:
        """Switch to decoding the server's replies as Arrow, and return a lazy stream of their batches.

        `schema` is the encoded schema from the result's header.
        """
        # Imported lazily: these modules load Arrow.
        from duckraft.engine.api import ArrowRows

        from ..lines.batches import read_batches, read_schema

        def batches() -> Iterator[pa.RecordBatch]:
            while found := self.fetchmany(1):
                yield found[0][0]

        self._read_batches = read_batches
        return ArrowRows(read_schema(schema), batches(), self.abandon, waits=True)

    def held_arrow(self) -> ArrowRows | None:
        """Ask the server to send an unread result again as Arrow, and return its batches. Raises errors.Error.

        Return None if the caller should convert the rows of `fetchmany` instead. This requires a header with `again`,
        and must be called before the session's next request.
        """
        # Imported lazily: it loads Arrow.
        from duckraft.engine.api import rows_of_values

        session = self._session
        if self._has_fetched:
            return None
        while not (self._is_finished or self._is_held):
            if len(self._ready) > AHEAD_ROWS:
                return None  # The server is sending all rows as values.
            self._load()
        has_all = self._is_finished
        if has_all:
            if session._cancelled == self._id or are_exact(self._columns, self._ready):
                return None
            self._is_finished = False
            session._resume(self._id, self)
        try:
            header = self._fetch({"arrow": PLAIN})
        except Error:
            if not (has_all and session.closed):
                raise
            self._is_finished = True  # The connection is gone, but all rows have already arrived.
            return None
        if "zone" in header:
            return rows_of_values(self._columns, self.fetchmany, ARROW_BATCH_ROWS, header["zone"])
        if "schema" not in header:
            return None
        self._ready = []
        return self.arrow(header["schema"])

    def abandon(self) -> None:
        """Discard the remaining rows. This never blocks, because the garbage collector may call it."""
        self._ready, self._next = [], 0
        if not self._is_finished:
            self._session._discard_rows(waits=False)

    def drain(self) -> None:
        """Read and discard the rest of the result."""
        session = self._session
        session._discard_rows(waits=True)
        try:
            while not (self._is_finished or self._is_held):
                self._load(skips_rows=True)
        except Error:
            if session.closed:
                raise
        self._ready, self._is_finished = [], True
        session._running = session._rows = None

    def _load(self, *, skips_rows: bool = False) -> None:
        """Read the next reply, and buffer its rows or note the result's end.

        If the server has paused the result, request the rest first.
        """
        session = self._session
        if self._is_held:
            self._fetch({})
        line = self._line(skips_rows=skips_rows)
        if not isinstance(line, dict):
            self._ready, self._next = self._ready[self._next :] + line, 0
        elif isinstance(line.get("end"), dict) and line["end"].get("held"):
            self._is_held = True
            session.transaction_state = str(line["end"]["transaction"])
        elif "columns" not in line:  # A header here belongs to a fetch whose caller was interrupted.
            self._is_finished = True
            session._handle_end(line)
        elif "schema" in line and not skips_rows:
            self.drain()
            raise QueryCanceledError("canceling statement due to user request")

    def _fetch(self, options: dict[str, Any]) -> Any:
        """Request the rows that the server is holding, and return their header."""
        self._check_is_current()
        self._is_held = False
        self._session._send(self._session._request_line({"fetch": True, **options}, self._id))
        return self._line()

    def _line(self, *, skips_rows: bool = False) -> Any:
        """Return the server's next reply, as decoded rows or an object. An error ends the result."""
        self._check_is_current()
        try:
            return self._session._read(skips_rows=skips_rows, read_rows=self._decode)
        except Error:
            self._is_finished = True
            raise

    def _decode(self, reply: bytes | Frame) -> list[Row]:
        """Decode the rows of a line or frame. Raises ValueError."""
        if self._read_batches is not None:
            return [(batch,) for batch in self._read_batches(reply)]
        if isinstance(reply, Frame):
            raise ValueError("received a binary frame instead of values")
        return self._decoder.line(reply)

    def _check_is_current(self) -> None:
        """Raise InterfaceError if this is no longer the session's open result, as after a close."""
        if self._session._rows is not self:
            raise InterfaceError("the session was closed")
