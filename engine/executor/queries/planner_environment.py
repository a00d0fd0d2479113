"""The session's DuckDB binds a query for the exchange stage, and answers the planner's questions about it.

The session's own connection binds it, since only that knows its temporary tables, macros and settings.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from ...adapter import duck
from ...cache import BoundedCache
from ...catalog.model import Catalog
from ...catalog.objects import Table
from ...errors import Error, QueryCanceledError
from ...gateway.catalog_cache import per_catalog_version
from ...gateway.connections.referenced_names import name_matcher, reachable_tables
from ...gateway.gateway import Gateway
from ...gateway.settings.setting_macros import READER
from ...gateway.shards import stub_tables
from ...gateway.shards.binding import view_name
from ...gateway.shards.names import shard_of_database
from ...parser.collations import collations_in
from ...parser.isolation import Isolation
from ...parser.pivots import max_pivot_columns
from ...planner.binder import Function
from ...planner.distributed.environment import BoundTable, ExchangeContext
from ...planner.distributed.expression_reader import CLOCK_FUNCTIONS
from ...planner.distributed.operators import UnsupportedError
from ...planner.plan import Plan
from ...types import Parameters, fold, quote_string
from ..context import Context
from .sampling import Samples

_TYPE_CACHE_CAPACITY = 4096
_MAX_PIVOT_COLUMNS = 64
"""DuckDB exports a plan with 100 pivot columns in 1.6 s, and needs minutes for 1,000."""
_CLOCK_CALL = re.compile(rf'main\."?({"|".join(CLOCK_FUNCTIONS)})"?\(\)')
_SESSION_DEPENDENT = (
    *("current_time", "current_timestamp", "localtime", "localtimestamp", "ago", "tomorrow", "yesterday"),
    *("current_user", "current_role", "current_catalog", "session_user", "user", "pg_postmaster_start_time"),
    READER,
)
"""DuckDB may replace these keywords, macros and date literals by their values when it binds a query."""


@per_catalog_version
def _type_cache(_gateway: Gateway) -> BoundedCache[str, Sequence[str]]:
    """Return the database's cache for the column types of queries that read no relation."""
    return BoundedCache(_TYPE_CACHE_CAPACITY)


class SessionEnvironment:
    """This class implements the planner's `Environment` for one statement.

    In `catalog`, the locations of each table count as its shards. `texts` are the query and its views and macros.
    """

    def __init__(self, context: Context, catalog: Catalog, group_count: int, texts: Iterable[str]) -> None:
        self._texts = texts
        self._context = context
        self._catalog = catalog
        self._literals: dict[str, tuple[str, str]] = {}
        self.group_count = group_count

    def export(self, sql: str, parameters: Parameters) -> str:
        """Return the bound plan of a query as SQL. Raises UnsupportedError, also for an invalid query."""
        if max(map(max_pivot_columns, self._texts)) > _MAX_PIVOT_COLUMNS:
            raise UnsupportedError(f"a PIVOT has more than {_MAX_PIVOT_COLUMNS} columns")
        with self._binding_connection() as connection:
            ((was_enabled,),) = duck.rows(
                connection, "SELECT system.main.current_setting('enable_optimizer')"
            )
            try:
                # The optimizer would conclude from the empty tables here that the result is empty.
                duck.execute(connection, "SET SESSION enable_optimizer = false")
                # DuckDB replaces some calls of now() and leaves others: one transaction gives all the same time.
                duck.begin(connection)
                try:
                    text = str(duck.rows(connection, f"EXPLAIN (SQL) {sql}", parameters)[0][1])
                    for name in set(_CLOCK_CALL.findall(text)):
                        self._literals[name] = _literal(connection, f"system.main.{name}()")
                finally:
                    duck.clean_up(connection, "ROLLBACK")
            finally:
                duck.clean_up(connection, f"SET SESSION enable_optimizer = {was_enabled}")
        return text

    def table(self, name: Sequence[str], *, has_rowid: bool) -> BoundTable | None:
        """Resolve a name in a bound plan to its `BoundTable`, or return None if it is not a duckraft table.

        Raises UnsupportedError if the planner cannot distribute this use of the table.
        """
        database, key = name[0], (fold(name[-2]), fold(name[-1]))
        shard = shard_of_database(database)
        if database != stub_tables.DATABASE and shard is None:
            return None
        known, planned = self._context.gateway.catalog, self._catalog.tables.get(key)
        if planned is not None and shard is None and key in known.grouped:
            if stub_tables.has_states(known.grouped[key]):  # The planner would mistake them for plain values.
                raise UnsupportedError(f'the table "{planned.name}" has aggregate states')
            made_by = known.grouped[key].made_by[:1]
            planned = stub_tables.with_rowid(planned) if has_rowid else planned
            return BoundTable(planned, 1, dict(pair for sql in made_by for pair in collations_in(sql)))
        local = known.tables.get(key)
        if planned is None or local is None or has_rowid or shard != local.placements[0]:
            raise UnsupportedError(f'the plan reads "{name[-1]}" in a way that is not distributed')
        if self._context.session.collations.has(local):
            raise UnsupportedError(f'the local table "{local.name}" has a collation')
        return BoundTable(planned, local.strategy.shard_count - 1, {})

    def name_at_coordinator(self, table: Table) -> str:
        """Return the SQL name of the view through which the coordinator reads all of a table's rows."""
        return view_name(table)

    def functions(self) -> Mapping[str, Function]:
        """Return the properties of the functions that the session can call, by name."""
        return self._context.binder.functions()

    def types(self, query: str, *, is_constant: bool = True) -> Sequence[str]:
        """Ask DuckDB for a query's column types, and cache them for all sessions if `is_constant`."""
        known = _type_cache(self._context.gateway)
        if (types := known.get(query)) is None:
            with self._binding_connection() as connection:
                types = [str(row[1]) for row in duck.rows(connection, f"DESCRIBE {query}")]
            if is_constant:
                known[query] = types
        return types

    def literal(self, call: str) -> tuple[str, str]:
        """Evaluate a call such as `now()` once per statement, and return its value as an SQL literal and its type."""
        key = call.removesuffix("()").rpartition(".")[2].strip('"') if call.endswith("()") else call
        if key not in self._literals:
            with self._binding_connection() as connection:
                self._literals[key] = _literal(connection, call)
        return self._literals[key]

    def values(self, constants: Sequence[str]) -> Sequence[Any] | None:
        """Evaluate constant expressions in DuckDB and return their values, or None if that fails."""
        try:
            with self._binding_connection() as connection:
                return duck.rows(connection, f"SELECT {', '.join(constants)}")[0]
        except UnsupportedError:
            return None

    @contextmanager
    def _binding_connection(self) -> Iterator[duck.Connection]:
        """Yield a connection for binding, and turn errors other than cancellation into UnsupportedError."""
        try:
            with self._context.connections.probe_connection() as connection:
                yield connection
        except QueryCanceledError:
            raise
        except Error as error:
            raise UnsupportedError(f"DuckDB does not export its plan: {error.message}") from None


def local_exchanges(context: Context, sql: str, *, on_replicas: bool) -> ExchangeContext | None:
    """Return what the planner needs to shuffle a query's rows between this node's shards, or None if it may not."""
    gateway, transaction = context.gateway, context.connections.transactions.explicit
    is_repeatable = transaction is not None and transaction.isolation is Isolation.REPEATABLE_READ
    if is_repeatable or context.connections.snapshots.is_held:
        return None  # An error in the plan would end the snapshot.
    if context.session.calls_macro(sql):
        return None
    shards = set(gateway.transactions.stores)

    def accepts(plan: Plan) -> bool:
        moves = plan.moves()
        if not moves or plan.reads_more or not plan.places() <= shards:
            return False
        # Each replica computes an exchange's rows itself, so each level multiplies the work by the shard count.
        is_deep = any(inner.source.moves() for move in moves for inner in move.source.moves())
        return not on_replicas or (not is_deep and all(move.is_repeatable for move in moves))

    catalog = gateway.catalog
    environment = SessionEnvironment(context, catalog, max(shards) + 1, [sql])
    return ExchangeContext(
        environment, Samples(context, reachable_tables(sql, catalog, catalog.ready_tables())), accepts=accepts
    )


def has_stable_binding(context: Context, sql: str) -> bool:
    """Return whether a query's bound plan depends only on the catalog, the settings and its parameters."""
    mentions = name_matcher(sql, context.gateway.catalog)
    varying = (name for name, function in context.binder.functions().items() if not function.consistent)
    return not any(map(mentions, (*varying, *_SESSION_DEPENDENT)))


def _literal(connection: duck.Connection, call: str) -> tuple[str, str]:
    """Evaluate a call in DuckDB, and return its value as a quoted string or NULL, and its type."""
    ((text, sql_type),) = duck.rows(connection, f"SELECT CAST({call} AS VARCHAR), system.main.typeof({call})")
    return "NULL" if text is None else quote_string(text), sql_type
