"""Memory for sorts, joins and groupings over several shards.

DuckDB gives each branch of a UNION ALL states of its own in the operator above it, and keeps those of the finished
branches in memory: sorted runs, partitions of a join's rows. It decides whether to go to disk by the branch that it is
reading, so it learns too late. Where memory is short, each table is therefore read through a *funnel*: one stream of
the rows of all shards, above which DuckDB sees what it would see of one table. That costs a copy of each row, and the
filters that joins hand down to scans.
Promises: a funnel changes no answer. What fits into memory with ease runs without, and is asked nothing more.
Leaves to others: how much DuckDB expects to keep (`memory_estimate.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from ...cache import BoundedCache
from ...errors import Error, OperationalError, ProgrammingError, QueryCanceledError
from ...gateway.connections.reach import reached
from ...gateway.results.query_start import Opening
from ...gateway.shards.binding import rows_name
from ...node_requests import Hint
from ...parser.fingerprint import fingerprint, number_parameters
from ...parser.parameters import parameters_in
from ...parser.sequences import draws
from ...planner.spreading import bytes_read
from ...storage import duck
from ...storage.error_monitor import OUT_OF_MEMORY
from ...types import Parameters, quote_identifier

if TYPE_CHECKING:
    from ...catalog.model import Table
    from ...gateway.connections import SessionConnections
    from ...gateway.gateway import Gateway
    from ...gateway.results.result import Result
    from ...planner.plan import Plan
    from ..context import Context

_FITTING = 8
"""What is read so many times fits with all that DuckDB keeps beside each row."""
_UNDERRATED = 5
"""DuckDB expects a condition to leave a fifth of the rows. It may leave all."""
_SHAPES = 1024
_TEMPORARY_VIEWS = "SELECT view_name FROM system.main.duckdb_views() WHERE database_name = 'temp'"

_FUNNEL = "WITH shards AS MATERIALIZED (FROM {rows}) SELECT shards.* FROM shards, (SELECT system.main.unnest([true]))"
"""The rows of such a CTE stream. DuckDB pushes them straight into what reads them, branch by branch, unless there is an
operator for which it cannot: then they pass a bounded buffer. A cross product is one, and lets conditions through."""


def limit_bytes(connections: SessionConnections) -> int | None:
    """The `memory_limit` of a session's database; None if it has none. Raises errors.Error."""
    return connections.transactions.shared.memory.limit_bytes


def run_in_room(
    context: Context, plan: Plan, sql: str, parameters: Parameters, run_plan: Callable[[], Result]
) -> Result:
    """Start a query: by its plan, or through funnels if memory is expected to be short, or turns out to be.

    Raises errors.Error.
    """
    gateway, connections = context.gateway, context.connections
    if _reads_moved_rows(context, sql):
        read = 0  # No estimate is possible: it is made on another connection, which does not have those rows.
    elif plan.fragments() and not plan.reads_more:
        read = bytes_read(plan, partial(_bytes_of, gateway))
    else:
        read = _bytes_in(gateway, _sharded_tables(gateway, sql))
    # An error ends a snapshot that is held; neither a stream that was lent nor a sequence gives the same twice.
    is_final = (
        connections.snapshots.is_held
        or bool(context.borrowed)
        or (bool(gateway.catalog.sequences) and draws(sql))
    )
    if not gateway.shared(_Room).is_short(connections, sql, parameters, read, is_final=is_final):
        try:
            return run_plan()
        except QueryCanceledError:
            raise
        except OperationalError as error:
            if error.sqlstate != OUT_OF_MEMORY or is_final or not _sharded_tables(gateway, sql):
                raise
    return _run_funnelled(context, sql, parameters)


def _reads_moved_rows(context: Context, sql: str) -> bool:
    return Hint.PLANNED in context.request.hints and 'temp."move_' in sql


def needs_funnels(context: Context, sql: str) -> bool:
    """Whether `run_in_room` would read through funnels for a fragment on a held snapshot. Raises errors.Error."""
    gateway = context.gateway
    read = 0 if _reads_moved_rows(context, sql) else _bytes_in(gateway, _sharded_tables(gateway, sql))
    return gateway.shared(_Room).is_short(context.connections, sql, None, read, is_final=True)


@contextmanager
def room_for(
    gateway: Gateway, connections: SessionConnections, query: str, parameters: Parameters
) -> Iterator[None]:
    """Have funnels, if a query is expected to need them, while the block runs it on the connection to the gateway.

    parameters: of the whole statement. Raises errors.Error.
    """
    if not (tables := _sharded_tables(gateway, query)):
        yield
        return
    with closing(_Funnels(connections.gateway, tables)) as funnels:
        text, read = number_parameters(query), _bytes_in(gateway, tables)
        if gateway.shared(_Room).is_short(
            connections, text, parameters_in(text, parameters), read, is_final=True
        ):
            funnels.open()
        yield


def _run_funnelled(context: Context, sql: str, parameters: Parameters) -> Result:
    """Run the user's own text over the gateway's views."""
    connection, snapshots = context.connections.gateway, context.connections.snapshots
    context.connections.watch(connection)
    context.execution.measure = None  # Another text runs than the plan's.
    # Tables of one shard, too: a funnel is also the shield that a plan gives the scans below a FULL JOIN.
    catalog = context.gateway.catalog
    funnels = _Funnels(connection, reached(sql, catalog, catalog.ready_tables()))
    opening = Opening(connection, sql, parameters, wants_arrow=context.wants_arrow)

    def give_up() -> None:
        opening.give_up()
        funnels.close()

    def run() -> None:
        try:
            funnels.open()
            opening.run()
        except BaseException:
            give_up()
            raise

    def close() -> None:
        funnels.close()
        snapshots.end_reading(connection)

    snapshots.read_together(list(context.gateway.transactions.stores), run, give_up=give_up)
    return opening.result(text=sql, on_close=close)


def _sharded_tables(gateway: Gateway, sql: str) -> list[Table]:
    """The tables of several shards that a text may read."""
    catalog = gateway.catalog
    tables = [table for table in catalog.ready_tables() if table.strategy.shard_count > 1]
    return reached(sql, catalog, tables)


def _bytes_in(gateway: Gateway, tables: Sequence[Table]) -> int:
    return sum(
        _bytes_of(gateway, table, shard) for table in tables for shard in range(table.strategy.shard_count)
    )


def _bytes_of(gateway: Gateway, table: Table, shard: int) -> int:
    """0 if that cannot be told, as while the table is altered or dropped: no statement fails for an estimate."""
    try:
        return gateway.statistics.recent_bytes(table, shard)
    except ProgrammingError:
        return 0


class _Room:
    """Whether queries have memory enough, for all sessions of a database. Safe for threads."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._fitting: BoundedCache[tuple[str | int, int, int], None] = BoundedCache(_SHAPES)
        """Queries that were found to keep little, with the limit and the magnitude of what they read."""

    def is_short(
        self, connections: SessionConnections, sql: str, parameters: Parameters, read: int, *, is_final: bool
    ) -> bool:
        """Whether a query over the gateway's views needs funnels, by estimate. Raises errors.Error.

        read: about how many bytes it reads. is_final: it cannot be run again if this was wrong. Then the worst is
        assumed of conditions, and DuckDB's guess at the number of groups counts, which is mostly far too high.
        """
        limit = limit_bytes(connections)
        if limit is None or read * _FITTING < limit:
            return False
        # Other values may keep more, which only a query that can be run again may find out by itself.
        query = hash((sql, repr(parameters))) if is_final else (fingerprint(sql) or (sql,))[0]
        key = (query, limit, read.bit_length())
        if key in self._fitting:
            return False
        from .memory_estimate import kept_bytes  # Late: most databases have memory enough.

        try:
            # On a connection of its own, where a mistake in the text ends no transaction.
            with connections.reader(None) as connection:
                kept = kept_bytes(self._gateway, connection, sql, parameters, with_groups=is_final)
        except QueryCanceledError:  # Whatever its SQLSTATE. A cancel that is ignored is not repeated.
            raise
        except Error:
            return False  # It is wrong, or names what only the session has.
        if kept > limit // (2 * _UNDERRATED if is_final else 2):
            return True
        self._fitting[key] = None
        return False


class _Funnels:
    """Temporary views in the place of those with the rows of tables, for one statement on a connection to the gateway.

    They are to be closed in the DuckDB transaction in which they were opened.
    """

    def __init__(self, connection: duck.Connection, tables: Sequence[Table]) -> None:
        self._connection = connection
        self._tables = tables
        self._made: list[str] = []

    def open(self) -> None:
        """Make them, but where the rows that a transaction has written are in that place. Raises errors.Error."""
        taken = {name for (name,) in duck.rows(self._connection, _TEMPORARY_VIEWS)}
        for table in self._tables:
            if rows_name(table) not in taken:
                name = quote_identifier(rows_name(table))
                funnel = _FUNNEL.format(rows=f"memory.{quote_identifier(table.schema)}.{name}")
                self._made.append(name)
                duck.execute(self._connection, f"CREATE TEMP VIEW {name} AS {funnel}")

    def close(self) -> None:
        """Drop them, unless their transaction or the connection has taken them along. Closing twice is fine."""
        while self._made:
            with suppress(Error):
                duck.clean_up(self._connection, f"DROP VIEW IF EXISTS temp.{self._made.pop()}")
