"""In the streamed binding, fragments run on per-shard connections and return Arrow.

A fragment is registered with the gateway's DuckDB as a relation. Every scan of it runs the fragment again, a few shards
at a time. If a plan has several fragments, all are materialized before the merge begins, because DuckDB estimates a
stream at one row when it orders joins. Small results stay in memory as Arrow. Large ones, and the rows of exchanges,
are stored until the statement ends in an in-memory database, which DuckDB can spill to disk. Each such table gets a
database of its own, since open transactions see a new table only in a new database.

All shards are read from a consistent snapshot. Only a few batches per scan are in flight. The first error of any shard
ends the statement, and is the one reported. `close` releases everything that was opened or registered.

Other nodes of a cluster may read some of the shards (`replica_scan.py`). They exchange nothing, since each has all
rows. Replication groups have only their own rows, and exchange the rest.

`planner/distributed` plans the exchanges, and `gateway/connections/transport.py` handles types that Arrow changes.
"""

from __future__ import annotations

import contextvars
import queue
import threading
from collections.abc import Callable, Collection, Generator, Iterator, Sequence
from contextlib import closing, contextmanager, nullcontext, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Protocol

from ...adapter import duck, hidden_databases
from ...catalog.objects import REFERENCE_SHARD, Table
from ...errors import Error, QueryCanceledError, invariant
from ...gateway.connections import SessionConnections
from ...gateway.results.query_start import QueryStart, WantsArrow
from ...gateway.results.result import Result
from ...gateway.shards.binding import attached_sql, attached_text, row_view_name, union_of
from ...gateway.shards.stub_tables import ROWID, rowid_view_name, stub_name
from ...monitoring.recorder import expect, work
from ...parser.parameters import check_parameters, parameters_in
from ...planner.plan import ExchangeKind, Fragment, Plan, PlannedExchange
from ...threads import start_thread
from ...types import Parameters, Row, quote_identifier
from ..remote.fragment_schemas import FragmentSchemas, describe_fragment
from .channel import Channel
from .memory import limit_bytes
from .scan_counts import FragmentRun, counted_run

if TYPE_CHECKING:
    import pyarrow as pa

    from ...adapter.row_buffer import RowBuffer

BATCH_ROWS = 32_768
QUEUED_BATCHES = 4
MAX_CONCURRENT_SHARDS = 4
"""One scan reads at most this many shards per node concurrently."""

_INTERRUPT_INTERVAL_S = 0.02
_DESTINATION = "__duckraft_destination"


class RemoteReaders(Protocol):
    """This is the interface to remote readers of shards: other nodes (`replica_scan.py`), or replication groups.

    Shard numbers are those of the database, except in `text` and `lanes`, where they are the fragment's.
    """

    def take_snapshots(
        self, connections: SessionConnections, numbers: Collection[int], *, moves: bool
    ) -> dict[int, duck.Connection]:
        """Take snapshots of these shards, and return the local connections to those whose files this process has."""
        ...

    def text(self, fragment: Fragment, shard: int) -> str:
        """Return the SQL to run for one shard of a fragment."""
        ...

    @property
    def are_groups(self) -> bool:
        """Return whether the readers are replication groups, each with only its own rows and a single session."""
        ...

    def bring(self, fragment: Fragment) -> None:
        """Deliver the rows of a fragment's exchanges to its readers. Raises errors.Error."""
        ...

    def stand_in(self, fragment: Fragment) -> str:
        """Return SQL that binds on this node with a fragment's columns. It has the rows too if they are stored here."""
        ...

    def lanes(self, shards: Sequence[int], place: Callable[[int], int]) -> list[list[int]]:
        """Group the shards of a fragment by their reader."""
        ...

    def node_of(self, shard: int) -> str:
        """Return the name of the node or group that reads a shard."""
        ...

    def is_elsewhere(self, shard: int) -> bool:
        """Return whether another process reads a shard."""
        ...

    def rows(
        self,
        shard: int,
        settings: Sequence[tuple[str, Parameters]],
        sql: str,
        parameters: Parameters,
        here: Callable[[], Generator[pa.RecordBatch]],
        run: FragmentRun | None,
    ) -> Generator[pa.RecordBatch | None]:
        """Yield the rows of a query on a shard, and None periodically while waiting. Raises errors.Error.

        `here` reads the rows locally. `run` receives the query's scan counts.
        """
        ...

    def close(self) -> None:
        """Stop the remote reads of the query, and release what they hold. This is idempotent."""
        ...


class Streams:
    """This class manages the streams for one execution of a plan. The caller must call `close`.

    `stays` returns true for a table that cannot be streamed, whose fragments read the attached shards instead.
    `numbers` are the database shards to read, and `spread` the remote readers, if any. `forms` caches the fragments'
    schemas. `failure` is the first error of a shard, or the cancellation.
    """

    def __init__(
        self,
        connections: SessionConnections,
        parameters: Parameters,
        stays_attached: Callable[[Table], bool],
        numbers: Collection[int],
        spread: RemoteReaders | None = None,
        *,
        moves: bool = False,
        forms: FragmentSchemas | None = None,
    ) -> None:
        self._schemas = {} if forms is None else forms
        self._stays_attached = stays_attached
        self._remote = spread
        self.failure: Exception | None = None
        self._connections = connections
        self._gateway = connections.gateway
        self._parameters = parameters
        self._context = contextvars.copy_context()  # Copy it now: DuckDB starts scans from its own threads.
        self._lock = threading.Lock()
        self._closed = False
        self._registered: list[str] = []
        self._views: list[str] = []
        self._tables: dict[str, str] = {}
        """This maps each exchange and materialized fragment to the table that stores its rows."""
        self._databases: list[str] = []
        self._channels: list[Channel[pa.RecordBatch]] = []
        self._threads: list[threading.Thread] = []
        self._readers: set[duck.Connection] = set()
        if spread is None:
            self._snapshots = connections.snapshots.take(numbers)
        else:
            self._snapshots = spread.take_snapshots(connections, numbers, moves=moves)
        connections.on_interrupt.add(self.interrupt)

    def bind(self, plan: Plan) -> str:
        """Run a plan's shuffles, expose its fragments to DuckDB as streams or tables, and return the final query's SQL.

        Raises errors.Error.
        """
        fragments = plan.fragments()
        materializes = len(fragments) > 1 or plan.reads_more or _is_recursive(plan)
        if plan.is_bound or (self._remote is not None and self._remote.are_groups):
            materializes = materializes or _has_ctes(plan)  # A CTE may be scanned twice concurrently.
        buffer = None
        # A copy stands for a table, so it needs statistics: `bitstring_agg` fails without.
        if materializes and not plan.copies and not plan.needs_statistics:
            from ...adapter.row_buffer import RowBuffer  # Imported lazily: it needs Arrow.

            buffer = RowBuffer(limit_bytes(self._connections))
        bound = {fragment.name: self._bind_fragment(fragment, materializes, buffer) for fragment in fragments}
        for copy in plan.copies:
            self._substitute(copy, bound[copy.name])
        return plan.merge_sql(lambda fragment: bound[fragment.name])

    def _substitute(self, copy: Fragment, relation: str) -> None:
        """Shadow a distributed table with a temporary view of its fetched rows. Columns not fetched are NULL."""
        table = copy.routes[0].table
        copied = {column.name for column in self._schemas[copy.name].columns}
        columns = ", ".join(
            ("" if column.name in copied else f"CAST(NULL AS {column.type}) AS ")
            + quote_identifier(column.name)
            for column in table.columns
        )
        query = f"SELECT {columns} FROM {relation}"
        if self._stays_attached(table):  # A union has the collations of any of its branches.
            query = f"SELECT {columns} FROM {stub_name(table)} UNION ALL {query}"
        view = quote_identifier(
            rowid_view_name(table) if table.columns[-1] is ROWID else row_view_name(table)
        )
        self._views.append(view)
        duck.execute(self._gateway, f"CREATE TEMP VIEW {view} AS {query}")

    def _bind_fragment(self, fragment: Fragment, materializes: bool, buffer: RowBuffer | None) -> str:
        """Expose a fragment's rows to the gateway's DuckDB, and return the subquery that reads them.

        They are streamed, or with `materializes` stored first in the buffer or a table.
        """
        relation, stream = self._relation(fragment)
        if stream is None:
            return relation
        rows: object = stream
        if buffer is not None:
            import pyarrow as pa

            rows = buffer.read(stream.scan())
            materializes = isinstance(rows, pa.RecordBatchReader)
        if materializes:
            return f"(FROM {self._materialize(fragment.name, fragment, relation, rows)})"
        duck.register(self._gateway, _stream_name(fragment), rows)
        self._registered.append(_stream_name(fragment))
        return relation

    def interrupt(self) -> None:
        """End every stream because the statement was cancelled. May be called from any thread."""
        self.fail(QueryCanceledError("the statement was canceled"))
        with self._lock:
            for connection in self._readers:
                duck.interrupt(connection)

    def fail(self, error: Exception) -> None:
        """End every stream, and record this error unless there is an earlier one. May be called from any thread."""
        with self._lock:
            self.failure = self.failure or error
            channels = list(self._channels)
        for channel in channels:
            channel.close()

    def close(self) -> None:
        """End every stream, join its threads, and remove what was registered. This is idempotent."""
        self._connections.on_interrupt.discard(self.interrupt)
        with self._lock:
            if self._closed:
                return
            self._closed = True
            channels, threads = list(self._channels), list(self._threads)
        for channel in channels:
            channel.close()
        for thread in threads:
            while thread.is_alive():
                if isinstance(self.failure, QueryCanceledError):
                    self.interrupt()  # DuckDB ignores an interrupt that arrives before the fragment starts.
                thread.join(_INTERRUPT_INTERVAL_S)
        if self._remote is not None:
            self._remote.close()
        with suppress(Error):
            duck.discard_result(self._gateway)
        for name in self._registered:
            with suppress(Error):
                duck.guarded(partial(self._gateway.unregister, name))
        for view in self._views:
            with suppress(Error):
                duck.clean_up(self._gateway, f"DROP VIEW IF EXISTS temp.{view}")
        self._connections.snapshots.give_back(self._gateway, self._snapshots)
        if self._databases:
            with self._connections.reader(None) as connection, suppress(Error):
                for database in self._databases:
                    hidden_databases.detach(connection, database)

    @contextmanager
    def _reader(self, shard: int | None) -> Iterator[duck.Connection]:
        """Yield a connection to a shard, or to the gateway for None, that `interrupt` can cancel."""
        snapshot = None if shard is None else self._snapshots.get(shard)
        with self._connections.reader(shard) if snapshot is None else nullcontext(snapshot) as connection:
            with self._lock:
                self._readers.add(connection)
            try:
                if self.failure is not None:
                    raise self.failure
                yield connection
            finally:
                with self._lock:
                    self._readers.discard(connection)

    def _relation(self, fragment: Fragment) -> tuple[str, _Relation | None]:
        """Return a subquery for the fragment's rows, and the stream that it reads as `_stream_name`, if any."""
        place = fragment.place(fragment.shards[0])
        are_groups = self._remote is not None and self._remote.are_groups
        if self._remote is not None and are_groups and not self._remote.is_elsewhere(place):
            return f"({self._remote.stand_in(fragment)})", None
        is_here = place == REFERENCE_SHARD and (self._remote is None or not self._remote.is_elsewhere(place))
        stays_attached = fragment.collates() or any(
            self._stays_attached(route.table) for route in fragment.routes
        )
        if is_here or (stays_attached and not are_groups):
            return f"({union_of(fragment)})", None
        if self._remote is None:
            for move in fragment.moves():
                self._move(move)
            first = self._sql(fragment, fragment.shards[0])
        else:
            self._remote.bring(fragment)
            first = self._remote.stand_in(fragment)
        if fragment.name not in self._schemas:
            with self._reader(None if are_groups else place) as reader:
                self._schemas[fragment.name] = describe_fragment(
                    fragment, reader, first, self._parameters, is_remote=are_groups or bool(fragment.row_type)
                )
        form = self._schemas[fragment.name]
        if form.schema is None:
            return f"({' UNION ALL '.join(self._sql(fragment, shard) for shard in fragment.shards)})", None
        name = quote_identifier(_stream_name(fragment))
        stream = _Relation(form.schema, partial(self._scan, fragment, form.leaving, form.schema))
        return f"(SELECT {form.arrived} FROM {name})", stream

    def _move(self, move: PlannedExchange) -> None:
        """Materialize the rows of an exchange for its destination shards."""
        number = "" if move.number_sql is None else f", {move.number_sql} AS {_DESTINATION}"
        for shard in move.destinations:
            name, source = _exchange_table(move, shard)
            if name not in self._tables:
                self._materialize(name, source, *self._relation(source), number)

    def _materialize(
        self, name: str, fragment: Fragment, relation: str, stream: object, more: str = ""
    ) -> str:
        """Store a fragment's rows in a table of a new in-memory database, and return the table's name.

        `more` follows `SELECT *`.
        """
        database = hidden_databases.new_name()
        table = f"{database}.main.{quote_identifier(name)}"
        self._tables[name] = table
        self._databases.append(database)
        try:
            with self._reader(None) as connection:
                if stream is not None:
                    duck.register(connection, _stream_name(fragment), stream)
                hidden_databases.attach(connection, database)
                sql = f"CREATE TABLE {table} AS SELECT *{more} FROM {relation}"
                duck.execute(connection, sql, parameters_in(relation, self._parameters))
        except Error as error:
            raise self.failure or error from None
        if self.failure is not None:
            raise self.failure
        return table

    def _exchange_relation(self, move: PlannedExchange, shard: int) -> str:
        """Return the relation with the rows that an exchange has delivered to a shard."""
        table = self._tables[_exchange_table(move, shard)[0]]
        if move.number_sql is None:
            return table
        return f"(SELECT * EXCLUDE ({_DESTINATION}) FROM {table} WHERE {_DESTINATION} = {shard})"

    def _sql(self, fragment: Fragment, shard: int) -> str:
        """Return the SQL that runs a fragment on one of its shards, locally or on a remote reader."""
        if self._remote is not None:
            return self._remote.text(fragment, shard)
        return attached_text(fragment, shard, self._exchange_relation)

    def _scan(self, fragment: Fragment, select: str, schema: pa.Schema) -> pa.RecordBatchReader:
        """Start threads that run a fragment on all its shards, and return one Arrow reader of their batches."""
        import pyarrow as pa

        lanes: list[Sequence[int]] = [fragment.shards]
        if self._remote is not None:
            lanes = [*self._remote.lanes(fragment.shards, fragment.place)]
        self._context.copy().run(
            expect, fragment.name, {shard: self._node(fragment, shard) for shard in fragment.shards}
        )
        counts = [min(MAX_CONCURRENT_SHARDS, len(lane)) for lane in lanes]
        # A group that waits for DDL will refuse the query, which can be retried only if it has returned no rows.
        are_groups = self._remote is not None and self._remote.are_groups
        channel: Channel[pa.RecordBatch] = Channel(QUEUED_BATCHES, sum(counts), waits_for_all=are_groups)

        def read(waiting: queue.SimpleQueue[int]) -> None:
            try:
                while (shard := _next(waiting)) is not None and self._read(
                    fragment, shard, select, schema, channel
                ):
                    pass
            except Exception as error:  # The statement's thread re-raises it.
                self.fail(error)
            finally:
                channel.done()

        queues: list[queue.SimpleQueue[int]] = []
        for lane, count in zip(lanes, counts, strict=True):
            shards: queue.SimpleQueue[int] = queue.SimpleQueue()
            for shard in lane:
                shards.put(shard)
            queues += [shards] * count
        try:
            with self._lock:
                if self._closed or self.failure is not None:
                    channel.close()
                    queues = []
                self._channels.append(channel)
                for waiting in queues:
                    run = self._context.copy().run
                    self._threads.append(
                        start_thread(run, read, waiting, name=f"duckraft-{fragment.name}", daemon=None)
                    )
        except Error as error:  # The statement's thread re-raises it.
            self.fail(error)
        return pa.RecordBatchReader.from_batches(schema, _receive_batches(channel, self))

    def _node(self, fragment: Fragment, shard: int) -> str:
        """Return the name of the node that reads a fragment's shard, or "" if there are no remote readers."""
        return "" if self._remote is None else self._remote.node_of(fragment.place(shard))

    def _read(
        self,
        fragment: Fragment,
        shard: int,
        select: str,
        schema: pa.Schema,
        channel: Channel[pa.RecordBatch],
    ) -> bool:
        """Send the rows of one shard to the channel. Return False if the channel was closed."""
        with work(fragment.name, shard) as done, closing(self._rows(fragment, shard, select)) as rows:
            done.bytes = 0
            for batch in rows:
                if batch is None:
                    if channel.has_ended:
                        return False
                    continue
                invariant(batch.schema.equals(schema), "all that read a fragment give rows of one form")
                done.rows += batch.num_rows
                done.bytes += batch.nbytes
                with done.waiting():
                    wanted = not batch.num_rows or channel.put(batch)
                if not wanted:
                    return False
        return True

    def _rows(self, fragment: Fragment, shard: int, select: str) -> Generator[pa.RecordBatch | None]:
        """Return the batches of a fragment on a local or remote shard, with None periodically while waiting."""
        place, text = fragment.place(shard), self._sql(fragment, shard)
        sql, parameters = f"SELECT {select} FROM ({text})", parameters_in(text, self._parameters)
        run = counted_run()

        def here() -> Generator[pa.RecordBatch]:
            with self._reader(place) as connection, run.profiling(connection) if run else nullcontext():
                yield from duck.arrow_stream(connection, sql, parameters, BATCH_ROWS)

        if self._remote is None or not self._remote.is_elsewhere(place):
            return here()
        settings = list(self._connections.settings.values())
        return self._remote.rows(place, settings, sql, parameters, here, run)


class _Relation:
    """DuckDB scans this relation through Arrow's PyCapsule interface, and requests a new stream for every scan.

    A pyarrow dataset could also be rescanned, but DuckDB 2.0 leaves filtering to a dataset, and Arrow compares NaN
    differently from DuckDB.
    """

    def __init__(self, schema: pa.Schema, scan: Callable[[], pa.RecordBatchReader]) -> None:
        self._schema = schema
        self.scan = scan

    def __arrow_c_schema__(self) -> object:
        return self._schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.scan().__arrow_c_stream__(requested_schema)


class StreamedRows:
    """This class fetches the rows of a merge over streams like a connection, but raises the streams' own errors."""

    def __init__(self, connection: duck.Connection, streams: Streams) -> None:
        self.connection = connection
        self._streams = streams

    def fetchmany(self, size: int) -> list[Row]:
        """Return up to `size` more rows, or an empty list at the end. Raises errors.Error."""
        return self._fetched(lambda: self.connection.fetchmany(size))

    def fetchall(self) -> list[Row]:
        """Return all remaining rows. Raises errors.Error."""
        return self._fetched(self.connection.fetchall)

    def _fetched(self, fetch: Callable[[], list[Row]]) -> list[Row]:
        """Return the rows of `fetch`. On failure, close the streams and raise a shard's error in preference."""
        try:
            return duck.guarded(fetch)
        except Exception as error:
            self._streams.close()
            raise self._streams.failure or error from None


def start(
    connections: SessionConnections,
    plan: Plan,
    parameters: Parameters,
    stays: Callable[[Table], bool],
    numbers: Collection[int],
    wants_arrow: WantsArrow | None = None,
    spread: RemoteReaders | None = None,
    forms: FragmentSchemas | None = None,
) -> Result:
    """Start a plan whose fragments stream from their shards as Arrow, and return the merged result.

    Raises errors.Error, and so does reading the result. `Streams` describes `stays`, `numbers`, `spread` and `forms`.
    """
    connection = connections.gateway
    if plan.is_bound:
        parameters = None  # A bound plan already contains their values.
    else:
        # Each text gets only the parameters that it uses, so DuckDB would not notice a surplus one.
        check_parameters(attached_sql(plan), parameters)
    duck.discard_result(connection)
    moves = any(fragment.moves() for fragment in plan.fragments())
    streams = Streams(connections, parameters, stays, numbers, spread, moves=moves, forms=forms)
    try:
        sql = streams.bind(plan)
        used = parameters_in(sql, parameters)
        query_start = QueryStart(
            connection, sql, used, None, wants_arrow, plan.names, failure=lambda: streams.failure
        )
        query_start.run()
        return query_start.result(
            source=StreamedRows(connection, streams), on_close=streams.close, interrupt=streams.interrupt
        )
    except Exception as error:
        streams.close()
        raise streams.failure or error from None


def _exchange_table(move: PlannedExchange, shard: int) -> tuple[str, Fragment]:
    """Return the name of the table that stores an exchange's rows for a shard, and the fragment that fills it."""
    if move.kind is ExchangeKind.MATERIALIZE:
        return f"{move.name}_{shard}", replace(move.source, shards=(shard,))
    return move.name, move.source


def _stream_name(fragment: Fragment) -> str:
    """Return the name under which a fragment's stream is registered."""
    return f"duckraft_{fragment.name}"


def _is_recursive(plan: Plan) -> bool:
    """Return whether the merge SQL may be recursive, and so scan the same fragment many times."""
    return any(isinstance(piece, str) and "RECURSIVE" in piece.upper() for piece in plan.merge)


def _has_ctes(plan: Plan) -> bool:
    """Return whether the merge SQL may have CTEs, which DuckDB may evaluate once per reference."""
    return any(isinstance(piece, str) and "WITH" in piece.upper() for piece in plan.merge)


def _next(waiting: queue.SimpleQueue[int]) -> int | None:
    """Take the next shard from the queue without blocking, or return None if it is empty."""
    try:
        return waiting.get_nowait()
    except queue.Empty:
        return None


def _receive_batches(channel: Channel[pa.RecordBatch], streams: Streams) -> Iterator[pa.RecordBatch]:
    """Yield the batches of one scan, then raise any failure so that it does not look like the end of the rows."""
    yield from channel
    if streams.failure is not None:
        raise streams.failure
