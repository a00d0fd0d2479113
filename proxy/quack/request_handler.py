"""The requests of one Quack session are handled on the event loop, where many can wait concurrently.

In version 3, a statement's rows stay available until they are fetched or canceled, whatever runs after it. At most
`MAX_OPEN_QUERIES` statements stay open. A client that stops reading rows keeps its transaction. `attachment.py` manages
the session and its worker, and `runner.py` executes statements.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Callable, Coroutine, Sequence
from concurrent.futures import Future
from dataclasses import field
from functools import cached_property
from typing import Any

from duckraft.engine.errors import Error, InternalError, OperationalError
from duckraft.engine.lazy import dataclass

from . import wire
from .attachment import Attachment, CancelScope
from .batches import Batches
from .failures import interrupted, result_closed
from .rows import Rows
from .runner import Runner
from .streams import Call, Stream, find_calls
from .wire import Chunk, Kind, LogicalType

log = logging.getLogger("duckraft.quack")

_INLINE_ROWS = 24_576
"""A PREPARE response includes this many rows by default, as in DuckDB's server."""
MAX_OPEN_QUERIES = 16
_MAX_CONCURRENT_UPLOADS = 4
_UUID_BITS = 126
_SMALL_BYTES = 16 << 10
"""A request of up to this size is decoded in the event loop, unless it has rows."""


@dataclass(slots=True, eq=False)
class Query(CancelScope):
    """A `Query` is the state of one PREPARE. Only the worker uses `rows`; `streams` is keyed by stream ID."""

    batches: Batches = field(default_factory=Batches)
    rows: Rows | None = None
    streams: dict[str, Stream] = field(default_factory=dict)
    arrived: asyncio.Event = field(default_factory=asyncio.Event)
    """This event is set when all upload streams have ended or been abandoned."""
    has_given_rows: bool = False
    failure: Exception | None = None


class RequestHandler:
    """A `RequestHandler` handles the requests of an authenticated session."""

    def __init__(self, attachment: Attachment, version: int) -> None:
        self.attachment = attachment
        self.version = version
        self.uploads = asyncio.Semaphore(_MAX_CONCURRENT_UPLOADS)
        """This limits how many large requests are read at once. The rest wait in the network buffers."""
        self._queries: dict[int, Query] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        attachment.has_rows_open = lambda: any(
            not query.batches.is_done for query in list(self._queries.values())
        )
        attachment.over.add_done_callback(lambda over: self._close_all(over.result()))

    @cached_property
    def _runner(self) -> Runner:
        """Return the session's statement runner, creating it on first use."""
        return Runner(self.attachment.session, self.version, self._before_statement)

    def _before_statement(self, waits_while_paused: bool) -> None:
        """Wait out any server pause that applies to a statement, check for cancellation, and count it."""
        attachment = self.attachment
        if waits_while_paused and not attachment.in_transaction:
            attachment.wait_while_paused()
        attachment.check_cancelled()
        attachment.listening.statements += 1

    async def answer(self, kind: Kind, body: bytes) -> wire.Response:
        """Decode and execute a Quack request, and return its response message. Raises errors.Error.

        Canceling the call cancels its statement.
        """
        if kind is Kind.HEARTBEAT_REQUEST:  # A heartbeat must not reset the session's idle timeout.
            return await self._send_result(wire.decode_request(body, self.version))
        self.attachment.count_request(1)
        try:
            if len(body) <= _SMALL_BYTES and kind is not Kind.SEND_DATA_REQUEST:
                request = wire.decode_request(body, self.version)
            else:
                request = await self._run_in_thread(lambda: wire.decode_request(body, self.version))
            return await self._send_result(request)
        finally:
            self.attachment.count_request(-1)

    async def _send_result(self, request: wire.Request) -> wire.Response:
        """Execute a decoded request according to its type, and return the response."""
        match request:
            case wire.PrepareRequest():
                return await self._prepare(request)
            case wire.FetchRequest():
                return await self._fetch(request)
            case wire.SendDataRequest():
                await self._receive_upload(request)
                return wire.SendDataResponse()
            case wire.AppendRequest():
                await self.attachment.call(lambda: self._runner.append(request))
            case wire.CancelRequest(uuid):
                for key, query in self._queries.items():
                    if uuid in (0, key):
                        self._cancel(query, is_meant=not uuid)
            case wire.Acknowledgement(uuid) if uuid in self._queries:
                batches = self._queries[uuid].batches
                batches.acknowledge(batches.count)
            case wire.Disconnect():
                self.attachment.close()
                await asyncio.shield(self.attachment.over)
        return wire.SuccessResponse()

    # Statements.

    async def _prepare(self, request: wire.PrepareRequest) -> wire.PrepareResponse:
        """Handle PREPARE: start the statement, return its columns and first rows, and prefetch the rest."""
        calls = find_calls(request.sql) if self.version > 1 else []
        is_fetched = self.version == 1 or request.query_uuid != 0
        if calls and not is_fetched:
            raise OperationalError("a statement that reads a stream requires a query_uuid", sqlstate="08P01")
        key = request.query_uuid or secrets.randbits(_UUID_BITS)
        uuid = key if is_fetched else 0
        query = self._open(key)
        try:
            if calls:
                types, names = await self._begin_upload(query, request.sql, calls)
                return wire.PrepareResponse(types, names, True, (), uuid)
            inline = _INLINE_ROWS if request.inline_rows is None else request.inline_rows
            rows, chunks = await self._begin(query, request, inline if is_fetched else None)
        except Exception as error:
            self._close(query, error)
            raise
        finally:
            if not is_fetched:
                self._queries.pop(key, None)
        query.has_given_rows = bool(chunks)
        if rows.is_over:
            query.batches.add([], is_last=True)
        else:
            self._spawn(query, query.batches.fill(lambda: self._next_batch(query, rows)))
        return wire.PrepareResponse(rows.types, rows.names, not rows.is_over, chunks, uuid)

    def _open(self, key: int) -> Query:
        """Register a new query, releasing finished ones and evicting one if the limit is reached."""
        if key in self._queries:
            self._close(self._queries.pop(key), result_closed())
        for query in self._queries.values():
            # Clients never acknowledge the last batches, but may still fetch the end.
            if query.batches.is_done:
                query.batches.acknowledge(query.batches.count)
            elif self.version == 1 and query.rows is not None:
                # A version 1 client does not say when it stops reading.
                self._close(query, result_closed())
        if len(self._queries) >= MAX_OPEN_QUERIES:
            done = (old for old, query in self._queries.items() if query.batches.is_done)
            oldest = next(done, next(iter(self._queries)))
            self._close(self._queries.pop(oldest), result_closed())
        self._queries[key] = Query()
        return self._queries[key]

    async def _begin(
        self, query: Query, request: wire.PrepareRequest, inline: int | None
    ) -> tuple[Rows, list[Chunk]]:
        """Run a statement in the worker, and return its result with about `inline` rows, or all if None.

        If the request's socket closes meanwhile, the statement is canceled, unless it is a COMMIT.
        """

        def begin() -> tuple[Rows, list[Chunk]]:
            rows = self._runner.run(request.sql, is_clients_own=not request.query_uuid)
            try:
                chunks = rows.first(inline)
            except BaseException:
                rows.close()
                raise
            query.rows = rows
            return rows, chunks

        outcome = self.attachment.call(begin, query)
        try:
            return await asyncio.shield(outcome)
        except asyncio.CancelledError:  # The request's socket has closed.
            is_commit = request.sql.strip("; \n").upper() == "COMMIT"
            if not is_commit:
                self._cancel(query, is_meant=True)
            outcome.add_done_callback(lambda _: self._on_response_lost(query, outcome.exception(), is_commit))
            raise

    def _on_response_lost(self, query: Query, failure: BaseException | None, is_commit: bool) -> None:
        """Close a query whose response was lost. Log a COMMIT's outcome, since the client cannot ask for it."""
        self._close(query, result_closed())
        if is_commit:
            attachment = self.attachment
            outcome = "00000" if failure is None else getattr(failure, "sqlstate", "XX000")
            name = attachment.session_name or ""
            log.warning("client of session %s did not receive the result of its COMMIT: %s", name, outcome)
            record = attachment.server.database.gateway.access.record
            attachment.server.workers.start(
                lambda: record(attachment.client(), "statement", "COMMIT", outcome, session=name)
            )

    def _next_batch(self, query: Query, rows: Rows) -> asyncio.Future[tuple[list[Chunk], bool]]:
        """Have the worker read the next batch. Return a future of its chunks and whether it is the last."""
        return self.attachment.call(lambda: (rows.batch(), rows.is_over), query)

    async def _fetch(self, request: wire.FetchRequest) -> wire.FetchResponse:
        """Handle FETCH: release acknowledged batches, and return the requested one or, at the end, their count."""
        query = self._queries.get(request.query_uuid)
        if query is None:
            raise result_closed()
        batches = query.batches
        if self.version == 1:
            index, chunks = await batches.fetch_next()
        else:
            # When it fetches the row count of an INSERT, a client acknowledges the very batch that it requests.
            batches.acknowledge(min(request.ack_index, request.batch_index - 1))
            index, chunks = request.batch_index, await batches.numbered(request.batch_index)
        query.has_given_rows = True
        return (
            wire.FetchResponse(chunks, index) if chunks else wire.FetchResponse(total_batches=batches.count)
        )

    # Statements that read uploaded rows.

    async def _begin_upload(
        self, query: Query, sql: str, calls: Sequence[Call]
    ) -> tuple[list[LogicalType], list[str]]:
        """Create buffers for the rows that a client will upload, and schedule the statement to run after them.

        Return the types and names of the statement's result columns.
        """
        directory = self.attachment.served.gateway.scratch.path
        rows = {call.stream_id: call.row for call in calls}
        query.streams = {stream_id: Stream(row, directory) for stream_id, row in rows.items()}
        try:
            types, names = await self.attachment.call(lambda: self._runner.describe(sql, calls), query)
        except asyncio.CancelledError:
            self._close(query, interrupted())
            raise
        self._spawn(query, self._run_after_upload(query, sql, calls, types))
        return types, names

    async def _run_after_upload(
        self, query: Query, sql: str, calls: Sequence[Call], types: list[LogicalType]
    ) -> None:
        """Wait until all uploaded rows have arrived, then run the statement and produce its result batches."""

        def run() -> tuple[Rows, list[Chunk]]:
            try:
                rows = query.rows = self._runner.run_with_streams(sql, calls, query.streams)
            finally:
                for stream in query.streams.values():
                    stream.close()
            if list(rows.types) != types:
                raise InternalError(
                    "the statement was executed, but its result columns differ from those announced",
                    outcome_known=False,
                )
            return rows, rows.batch()

        await query.arrived.wait()
        rows, chunks = await self.attachment.call(run, query)
        query.batches.add(chunks, rows.is_over)
        await query.batches.fill(lambda: self._next_batch(query, rows))

    async def _receive_upload(self, request: wire.SendDataRequest) -> None:
        """Handle SEND_DATA: store a batch in its stream, and let the statement run once all streams have ended."""
        query = next(
            (query for query in reversed(self._queries.values()) if request.stream_id in query.streams), None
        )
        if query is None:
            raise OperationalError("no statement is reading a stream with this id", sqlstate="08P01")
        stream = query.streams[request.stream_id]

        def take() -> None:
            if request.chunks or request.batch_index is not None:
                stream.add(request.batch_index or 0, request.chunks)
            if request.total_batches is not None:
                stream.end(request.total_batches)

        try:
            await self._run_in_thread(take)
        except Error as error:
            if not query.arrived.is_set():
                self._close(query, error)
            raise query.failure or error from None
        if all(stream.has_ended for stream in query.streams.values()):
            query.arrived.set()

    # Cancellation and cleanup.

    def _cancel(self, query: Query, *, is_meant: bool) -> None:
        """Cancel a statement. If it completes anyway, it reports its result rather than the cancellation.

        `is_meant` marks an explicit request to stop. Otherwise the client may simply have read enough rows.
        """
        if query.rows is not None or (query.streams and not query.arrived.is_set()):
            self._close(query, interrupted())
        query.is_cancelled = True
        # Interrupting the next batch would fail the session's transaction and its latest statement.
        has_others = any(other is not query and not other.batches.is_done for other in self._queries.values())
        if is_meant or not query.has_given_rows or not (has_others or self.attachment.in_transaction):
            self.attachment.interrupt(query)

    def _close(self, query: Query, why: Exception) -> None:
        """Release a statement's resources. Later requests for it get the error `why`, or an earlier one."""
        if query.failure is not None:
            return
        was_done = query.batches.is_done
        query.failure, query.is_cancelled = why, True
        query.batches.fail(why)
        query.arrived.set()

        def close() -> None:
            for resource in (*query.streams.values(), query.rows):
                if resource is not None:
                    resource.close()

        if not was_done:
            self.attachment.call(close).add_done_callback(asyncio.Future.exception)

    def _close_all(self, why: Error) -> None:
        """Fail all of the session's statements with `why`, and discard their uploaded rows."""
        for query in self._queries.values():
            self._close(query, why)
            for stream in query.streams.values():
                stream.close()

    def _spawn(self, query: Query, work: Coroutine[Any, Any, None]) -> None:
        """Run a statement's remaining work as a background task, and fail the statement if that task raises."""

        async def run() -> None:
            try:
                await work
            except Exception as error:
                self._close(query, error)

        task = asyncio.create_task(run())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _run_in_thread[T](self, work: Callable[[], T]) -> asyncio.Future[T]:
        """Run work that needs no session in a separate worker, so that it does not wait for statements."""
        done: Future[T] = Future()

        def run() -> None:
            if done.set_running_or_notify_cancel():
                try:
                    done.set_result(work())
                except Exception as error:
                    done.set_exception(error)

        self.attachment.server.workers.start(run)
        return asyncio.wrap_future(done)
