"""Keeps sorts, joins and aggregations over several shards within the memory limit.

DuckDB gives each branch of a UNION ALL its own state in the operator above it, and keeps the states of finished
branches in memory, such as sorted runs and join partitions. It decides whether to spill from the current branch alone,
and so decides too late. If memory is short, each table is therefore read by a *single-stream scan*, which merges all
shards into one stream that DuckDB treats like one table. That costs a copy of each row, and loses the filters that
joins push down to scans.

A single-stream scan never changes a result. A query whose input easily fits in memory runs normally, without an
estimate. `memory_estimate.py` estimates the memory of other queries.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.error_monitor import OUT_OF_MEMORY
from ...cache import BoundedCache
from ...errors import Error, OperationalError, ProgrammingError, QueryCanceledError
from ...gateway.catalog_cache import per_catalog_version
from ...gateway.connections.referenced_names import reachable_tables
from ...gateway.results.query_start import QueryStart
from ...gateway.shards.binding import row_view_name
from ...node_requests import Hint
from ...parser.fingerprint import fingerprint, number_parameters
from ...parser.parameters import parameters_in
from ...parser.sequences import may_advance_sequence
from ...planner.replica_scan_cost import bytes_read
from ...types import Parameters, quote_identifier
from ..used_tables import shards_named_in

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...gateway.connections import SessionConnections
    from ...gateway.gateway import Gateway
    from ...gateway.results.result import Result
    from ...planner.plan import Plan
    from ..context import Context

_OVERHEAD_FACTOR = 8
"""If the memory limit exceeds a query's input by this factor, the input fits with all of DuckDB's per-row overhead."""
_UNDERESTIMATE_FACTOR = 5
"""DuckDB assumes that a filter passes a fifth of the rows, but it may pass all of them."""
_CACHE_CAPACITY = 1024
_TEMPORARY_VIEWS = "SELECT view_name FROM system.main.duckdb_views() WHERE database_name = 'temp'"

_SINGLE_STREAM = (
    "WITH shards AS MATERIALIZED (FROM {rows})"
    " SELECT shards.* FROM shards, (SELECT system.main.unnest([true]))"
)
"""The rows of such a CTE are streamed.

DuckDB pushes them directly into their consumer, branch by branch, unless an operator prevents that. Then they pass
through a bounded buffer. A cross product is such an operator, and still allows filter pushdown.
"""


def limit_bytes(connections: SessionConnections) -> int | None:
    """Return the `memory_limit` of a session's database, or None if it is unlimited. Raises errors.Error."""
    return connections.transactions.shared.memory.limit_bytes


def run_within_memory(
    context: Context, plan: Plan, sql: str, parameters: Parameters, run_plan: Callable[[], Result]
) -> Result:
    """Start a query by its plan, or in a low-memory form if it is predicted to run out of memory or does so.

    That form merges each table's shards into a single stream. Raises errors.Error.
    """
    gateway, connections = context.gateway, context.connections
    if _reads_moved_rows(context, sql):
        # An estimate is impossible, because it would use another connection, which lacks these rows.
        input_bytes = 0
    elif plan.fragments() and not plan.reads_more:
        input_bytes = bytes_read(plan, partial(_shard_bytes, gateway))
    else:
        input_bytes = _total_bytes(gateway, _sharded_tables(gateway, sql))
    # These cases rule out a retry: an error ends a held snapshot, and borrowed streams and sequences are consumed.
    is_final = (
        connections.snapshots.is_held
        or bool(context.temporaries.frames)
        or (bool(gateway.catalog.sequences) and may_advance_sequence(sql))
    )
    if not _predictor(gateway).predicts_shortage(
        connections, sql, parameters, input_bytes, is_final=is_final
    ):
        try:
            return run_plan()
        except QueryCanceledError:
            raise
        except OperationalError as error:
            if error.sqlstate != OUT_OF_MEMORY or is_final or not _sharded_tables(gateway, sql):
                raise
    return _run_single_stream(context, sql, parameters)


def _reads_moved_rows(context: Context, sql: str) -> bool:
    """Return whether the SQL is a coordinator's fragment that reads the temporary rows of an exchange."""
    return Hint.PLANNED in context.call.request.hints and 'temp."move_' in sql


def needs_single_stream(context: Context, sql: str) -> bool:
    """Return whether a fragment may run out of memory unless each table's shards are scanned as one stream.

    The estimate is cautious, since the fragment cannot be retried. Raises errors.Error.
    """
    gateway = context.gateway
    input_bytes = (
        0 if _reads_moved_rows(context, sql) else _total_bytes(gateway, _sharded_tables(gateway, sql))
    )
    return _predictor(gateway).predicts_shortage(context.connections, sql, None, input_bytes, is_final=True)


@contextmanager
def single_stream_scans_for(
    gateway: Gateway, connections: SessionConnections, query: str, parameters: Parameters
) -> Iterator[None]:
    """During the block, scan each table's shards as one stream if the query would otherwise be short of memory.

    `parameters` are those of the whole statement. Raises errors.Error.
    """
    if not (tables := _sharded_tables(gateway, query)):
        yield
        return
    with closing(_SingleStreamViews(connections.gateway, tables)) as views:
        text, input_bytes = number_parameters(query), _total_bytes(gateway, tables)
        if _predictor(gateway).predicts_shortage(
            connections, text, parameters_in(text, parameters), input_bytes, is_final=True
        ):
            views.open()
        yield


def _run_single_stream(context: Context, sql: str, parameters: Parameters) -> Result:
    """Start the user's SQL over temporary views that merge each table's shards into one stream, to save memory."""
    connection, snapshots = context.connections.gateway, context.connections.snapshots
    context.connections.watch(connection)
    context.execution.measure = None  # The SQL that runs is not the plan's.
    # Include single-shard tables: these views also act as the barrier that a plan puts on scans below a FULL JOIN.
    catalog = context.gateway.catalog
    views = _SingleStreamViews(connection, reachable_tables(sql, catalog, catalog.ready_tables()))
    query_start = QueryStart(connection, sql, parameters, wants_arrow=context.call.wants_arrow)

    def give_up() -> None:
        query_start.give_up()
        views.close()

    def run() -> None:
        try:
            views.open()
            query_start.run()
        except BaseException:
            give_up()
            raise

    def close() -> None:
        views.close()
        snapshots.end_reading(connection)

    snapshots.read_on_snapshot(shards_named_in(context, sql), run, give_up=give_up)
    return query_start.result(text=sql, on_close=close)


def _sharded_tables(gateway: Gateway, sql: str) -> list[Table]:
    """Return the tables with several shards that the SQL may read."""
    catalog = gateway.catalog
    tables = [table for table in catalog.ready_tables() if table.strategy.shard_count > 1]
    return reachable_tables(sql, catalog, tables)


def _total_bytes(gateway: Gateway, tables: Sequence[Table]) -> int:
    """Return the estimated total size of these tables over all their shards, in bytes."""
    return sum(
        _shard_bytes(gateway, table, shard) for table in tables for shard in range(table.strategy.shard_count)
    )


def _shard_bytes(gateway: Gateway, table: Table, shard: int) -> int:
    """Return a shard's estimated size, or 0 if it is unavailable, as during DDL. An estimate fails no statement."""
    try:
        return gateway.statistics.recent_bytes(table, shard)
    except ProgrammingError:
        return 0


class _ShortagePredictor:
    """This class predicts memory shortages for the queries of all sessions of a database. It is thread-safe."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._fitting: BoundedCache[tuple[str | int, int, int], None] = BoundedCache(_CACHE_CAPACITY)
        """These queries need little memory. Each key includes the limit and the magnitude of the input."""

    def predicts_shortage(
        self,
        connections: SessionConnections,
        sql: str,
        parameters: Parameters,
        input_bytes: int,
        *,
        is_final: bool,
    ) -> bool:
        """Predict whether a query's sorts and joins need too much of `memory_limit` to scan its shards separately.

        `input_bytes` is the approximate input size in bytes. `is_final` means that the query cannot be retried if the
        estimate is wrong. Filters are then assumed to pass all rows, and DuckDB's estimate of the group count is
        included, although it is usually far too high. Raises errors.Error.
        """
        limit = limit_bytes(connections)
        if limit is None or input_bytes * _OVERHEAD_FACTOR < limit:
            return False
        # Other values may need more memory, so only retryable queries share an entry by shape.
        query = hash((sql, repr(parameters))) if is_final else (fingerprint(sql) or (sql,))[0]
        key = (query, limit, input_bytes.bit_length())
        if key in self._fitting:
            return False
        from .memory_estimate import (
            estimate_memory_bytes,
        )  # Imported lazily: most databases have enough memory.

        try:
            # Use a separate connection, where invalid SQL aborts no transaction.
            with connections.reader(None) as connection:
                needed_bytes = estimate_memory_bytes(
                    self._gateway, connection, sql, parameters, with_groups=is_final
                )
        except QueryCanceledError:
            # Regardless of its SQLSTATE, since an ignored cancellation is not repeated.
            raise
        except Error:
            return False  # The query is invalid, or uses objects that only the session has.
        if needed_bytes > limit // (2 * _UNDERESTIMATE_FACTOR if is_final else 2):
            return True
        self._fitting[key] = None
        return False


@per_catalog_version
def _predictor(gateway: Gateway) -> _ShortagePredictor:
    """Return the predictor that the database's sessions share."""
    return _ShortagePredictor(gateway)


class _SingleStreamViews:
    """These temporary views shadow the tables' row views with single-stream scans, for one gateway statement.

    They must be closed in the DuckDB transaction in which they were opened.
    """

    def __init__(self, connection: duck.Connection, tables: Sequence[Table]) -> None:
        self._connection = connection
        self._tables = tables
        self._created: list[str] = []

    def open(self) -> None:
        """Shadow each table with a temporary view that merges its shards into one stream. Raises errors.Error.

        A table that already has a view of uncommitted writes is skipped.
        """
        taken = {name for (name,) in duck.rows(self._connection, _TEMPORARY_VIEWS)}
        for table in self._tables:
            if row_view_name(table) not in taken:
                name = quote_identifier(row_view_name(table))
                scan = _SINGLE_STREAM.format(rows=f"memory.{quote_identifier(table.schema)}.{name}")
                self._created.append(name)
                duck.execute(self._connection, f"CREATE TEMP VIEW {name} AS {scan}")

    def close(self) -> None:
        """Drop the views, unless they have ended with their transaction or connection. This is idempotent."""
        while self._created:
            with suppress(Error):
                duck.clean_up(self._connection, f"DROP VIEW IF EXISTS temp.{self._created.pop()}")
