"""In a distributed query, each group executes its fragments, and this process merges the results.

Local tables are sent to the groups if that moves less data. All other inputs are joined with the groups' rows here.
Outside a transaction, a query is retried if a node is lost before it has produced rows.

Other modules handle planning (`group_plans.py`), snapshots of the groups (`transactions/consistent_snapshots.py`) and
of local tables (`transactions/local_tables.py`), and merging (`executor/queries/streamed_binding.py`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Generator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from .... import interruption
from ....adapter import duck
from ....adapter.composed_sql import at_position
from ....adapter.returning import Texts
from ....admin.system_tables.population import fill_system_tables
from ....errors import Error, OperationalError, ProgrammingError
from ....executor.context import Context
from ....executor.queries import streamed_binding
from ....executor.queries.cardinality_feedback import learn_from_run
from ....executor.remote.failover_wait import is_no_primary_error
from ....executor.remote.group_sessions import GroupSessions, is_node_unavailable
from ....gateway.results.query_start import AlwaysArrow, WantsArrow, always, exact_arrow
from ....gateway.results.result import Result
from ....gateway.schema.user_types import inline_user_types
from ....lazy import logger
from ....monitoring.recorder import recording
from ....node_requests import Hint
from ....parser.pivots import with_values
from ....planner.replica_scan_cost import bytes_read
from ....planner.tier import Tier
from ....types import Parameters
from ....wal.rows import INPUT_ROWS
from ..connections import replicas
from ..names.named_tables import distributed_tables_of
from ..transactions import consistent_snapshots
from ..transactions.local_tables import read_with_local_tables
from .exchanges import GroupExchanges, stand_in
from .group_plans import GroupPlan, cached_group, plan_distributed, plan_gather, single_group
from .statistics import GroupStatistics

if TYPE_CHECKING:
    import pyarrow as pa

    from ....catalog.objects import DistributedTable
    from ....executor.queries.scan_counts import FragmentRun
    from ....gateway.connections import SessionConnections
    from ....planner.plan import Fragment


log = logger("duckraft.planner")

_BIND_ERRORS = frozenset({"42601", "42703", "42803", "42804", "42883", "42000"})
"""DuckDB raises these SQLSTATEs for SQL that it cannot parse or bind."""
_MAX_ATTEMPTS = 4
_WAITED_S = 2.0
"""A query that is refused after this long has already waited for a group's new primary."""


class _ReaderLostError(OperationalError):
    """The connection to a node that read a group has ended. The client's own has not."""

    sqlstate = "57P03"
    retryable = True


class GroupReads:
    """This class reads one plan's fragments in the groups, with the interface of `executor/queries/replica_scan.py`.

    `close` returns the sessions to `lender`, which is None if they belong to the user's transaction.
    """

    def __init__(
        self,
        context: Context,
        sessions: GroupSessions,
        planned: GroupPlan,
        parameters: Parameters,
        lender: GroupSessions | None,
    ) -> None:
        self._sessions = sessions
        self._planned = planned
        self._lender = lender
        self._is_in_transaction = lender is None
        self._exchanges = GroupExchanges(context, sessions, planned, parameters, is_lent=lender is not None)

    def take_snapshots(
        self, connections: SessionConnections, numbers: Collection[int], *, moves: bool
    ) -> dict[int, duck.Connection]:
        """Return an empty mapping of snapshot connections, since the groups take their own snapshots."""
        del connections, numbers, moves
        return {}

    def text(self, fragment: Fragment, shard: int) -> str:
        """Return the SQL that a group runs for a fragment. Tables have their user-visible names there."""
        return self._exchanges.text(fragment, shard)

    are_groups = True

    def bring(self, fragment: Fragment) -> None:
        """Run the exchanges that deliver a fragment's inputs to its groups. Raises errors.Error."""
        self._exchanges.bring(fragment)

    def stand_in(self, fragment: Fragment) -> str:
        """Return a query that the coordinator can bind to find the columns of a plan fragment."""
        return stand_in(fragment)

    def lanes(self, shards: Sequence[int], place: Callable[[int], int]) -> list[list[int]]:
        """Return the lists of shards to scan in parallel: one list, with a single shard, for each group.

        A group stores all its parts of a table as one table.
        """
        return [[shard] for shard in {place(shard): shard for shard in shards}.values()]

    def node_of(self, shard: int) -> str:
        """Return the group that reads a shard."""
        return self._planned.group_of(shard)

    def is_elsewhere(self, shard: int) -> bool:
        """Return whether a shard is stored in a group rather than locally."""
        return shard < len(self._planned.groups)

    def rows(
        self,
        shard: int,
        settings: Sequence[tuple[str, Parameters]],
        sql: str,
        parameters: Parameters,
        here: Callable[[], Generator[pa.RecordBatch]],
        run: FragmentRun | None,
    ) -> Generator[pa.RecordBatch | None]:
        """Run a query in a group and yield its batches. Raises errors.Error."""
        del settings, here  # The group's session already has the settings.
        group = self.node_of(shard)
        reader = self._sessions.reader(group)
        try:
            with (
                self._exchanges.profiled(group, self._planned.hints, run) as hints,
                closing(
                    reader.execute(
                        group, sql, parameters, arrow=exact_arrow, hints=hints, ticket=self._exchanges.ticket
                    )
                ) as result,
            ):
                yield from result.batches()
        except Error as error:
            raise _client_error(error) from None

    def close(self) -> None:
        """Release the sessions and the exchanged rows. This is idempotent."""
        lender, self._lender = self._lender, None
        if lender is not None:
            lender.give_back(self._sessions)  # Their rollback drops the exchanged rows.
        elif self._is_in_transaction:
            self._exchanges.drop()


def run_query(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[DistributedTable],
    sql: str,
    parameters: Parameters,
) -> Result:
    """Run a query that reads these distributed tables. Raises errors.Error."""
    if group := _group_of_original(context, sessions, parameters) or cached_group(
        context, tables, sql, parameters
    ):
        context.execution.tier, context.execution.was_known, context.execution.routed_sql = (
            Tier.ROUTE,
            True,
            sql,
        )
        return _run_in_group(context, sessions, group, sql, parameters)
    fill_system_tables(context.gateway, sql)
    sql = with_pivot_values(context, sql)
    planned = plan_distributed(context, sessions, tables, sql, parameters)
    try:
        return _run_with_retries(context, sessions, planned, sql, parameters)
    except ProgrammingError as error:
        # The text binds, so the plan has a fault. Once a transaction has failed, nothing can run in it any more.
        is_autocommit = context.connections.transactions.current is None
        if not planned.plan.is_bound or not is_autocommit or error.sqlstate not in _BIND_ERRORS:
            raise
        log.warning("distributed plan failed, running the query without it: %s", error.message)
        planned = plan_gather(context, sessions, tables, sql, parameters, error.message)
        return _run_with_retries(context, sessions, planned, sql, parameters)


def _group_of_original(context: Context, sessions: GroupSessions, parameters: Parameters) -> str | None:
    """Return the single group that answers the query of `Call.routed_as`, or None. Raises errors.Error."""
    if (original := context.call.routed_as) is None:
        return None
    sessions.planned.add(tables := distributed_tables_of(context, original))
    sql = inline_user_types(context.gateway, original.text)
    return single_group(context, tables, context.call.routed_views, sql, parameters)


def with_pivot_values(context: Context, sql: str) -> str:
    """Add explicit value lists to a query's PIVOTs, since DuckDB cannot find them in groups. Raises errors.Error."""
    return with_values(
        sql, lambda query: [value for (value,) in context.with_format(None).run(query).fetchall()]
    )


def _run_with_retries(
    context: Context, sessions: GroupSessions, planned: GroupPlan, sql: str, parameters: Parameters
) -> Result:
    """Run a query until it produces rows, retrying on the remaining nodes if one is lost before then."""
    transaction = context.connections.transactions.current
    is_bound = transaction is not None and (
        sessions.begun or sessions.reads_to_write or not transaction.isolation.has_statement_snapshots
    )
    is_once = is_bound or INPUT_ROWS in sql or (transaction is not None and planned.reads_here)
    left = 1 if is_once else _MAX_ATTEMPTS
    while True:
        began_s, left = time.monotonic(), left - 1
        try:
            with recording():  # The recorded row counts improve later estimates.
                return run_plan(context, sessions, planned, sql, parameters)
        except Error as error:
            has_waited = (
                is_no_primary_error(error)
                and not isinstance(error, _ReaderLostError)
                and time.monotonic() - began_s > _WAITED_S
            )
            if has_waited or not left or not is_node_unavailable(error):
                raise _client_error(error) from None
        interruption.check()


def _client_error(error: Error) -> Error:
    """Translate an error that the client would mistake for the loss of its own connection."""
    if error.sqlstate not in ("08001", "08006"):
        return error
    return _ReaderLostError(
        "a node running part of this query became unreachable",
        detail=error.message,
        hint="Retry the query. Another node of the same replication group will be used.",
    )


def run_plan(
    context: Context, sessions: GroupSessions, planned: GroupPlan, sql: str, parameters: Parameters
) -> Result:
    """Run a planned query in its one group, or else on a snapshot of all that it reads. Raises errors.Error."""
    plan = planned.plan
    context.execution.plan, context.execution.tier = plan, plan.tier
    if plan.tier is Tier.ROUTE and plan.shard is not None:
        return _run_in_group(context, sessions, planned.group_of(plan.shard), sql, parameters)
    start = partial(_start, context, sessions, planned, None if plan.is_bound else parameters)
    has_rowid = "rowid" in sql.lower()
    is_over_views = plan.is_bound and not has_rowid
    if planned.reads_here:
        return read_with_local_tables(
            context, sessions, planned.groups_read(), sql, start, is_over_views=is_over_views
        )
    known = GroupStatistics(context, sessions, planned.groups)
    read_by = consistent_snapshots.read_sessions(
        context,
        sessions,
        planned.groups_read(),
        # Each replica numbers rows in its own way, and a write by rowid goes by the primary's.
        is_large=not has_rowid and bytes_read(plan, known.bytes) >= replicas.LARGE_BYTES,
        is_over_views=is_over_views,
    )
    return start(read_by, {})


def _run_in_group(
    context: Context, sessions: GroupSessions, group: str, sql: str, parameters: Parameters
) -> Result:
    """Run the user's SQL unchanged in one group."""

    wants, hints = context.call.wants_arrow, context.call.request.hints & Hint.PLANNED
    requested = _format_for_group(wants)

    def run(by: GroupSessions) -> Result:
        execute = partial(
            by.execute, group, sql, parameters, is_harmless=True, hints=hints, ticket=sessions.ticket
        )
        if wants is not None and requested is None and context.session.was_rerun(sql):
            result = execute(
                arrow=always
            )  # As values, the rows would probably have to be computed twice again.
            if (casts := wants(result.columns)) and (casts is True or not any(casts)):
                return wrap_group_result(result)
            result.close()
        return wrap_group_result(execute(arrow=requested))

    if consistent_snapshots.enlist_if_needed(context, sessions, [group]):
        return run(sessions)
    return replicas.read_from_replica(context, sessions, group, run) or run(sessions)


def _start(
    context: Context,
    sessions: GroupSessions,
    planned: GroupPlan,
    parameters: Parameters,
    read_by: GroupSessions,
    substitutes: Mapping[str, str],
) -> Result:
    """Start a plan's fragments in the groups and its merge SQL here, and return the streaming result.

    `substitutes` are text replacements for the merge SQL.
    """
    for old, new in substitutes.items():
        merge = tuple(
            piece.replace(old, new) if isinstance(piece, str) else piece for piece in planned.plan.merge
        )
        planned = replace(planned, plan=replace(planned.plan, merge=merge))
    reads = GroupReads(context, read_by, planned, parameters, None if read_by is sessions else sessions)
    try:
        with at_position(None):
            result = streamed_binding.start(
                context.connections,
                planned.plan,
                parameters,
                context.session.collations.has,
                planned.plan.places(),
                context.call.wants_arrow,
                reads,
                planned.forms,
            )
    except BaseException:
        reads.close()
        raise
    return learn_from_run(context, planned.plan, result)


def wrap_group_result(result: Result) -> Result:
    """Wrap a group's result as a result of this session."""
    if not result.columns:
        return Result((), result.tag, rowcount=result.rowcount)
    own = partial(Result, result.columns, result.tag, rowcount=result.rowcount, on_close=result.close)
    if not result.comes_as_arrow:
        return own(source=result)
    from ....gateway.results.arrow import ArrowRows  # Imported lazily: it needs Arrow.

    return own(arrow=ArrowRows(result.fetch_record_batch().schema, result.batches(), waits=True))


def _format_for_group(wants: WantsArrow | None) -> WantsArrow | None:
    """Return the client's format if a request can name it, or None to request Python values.

    Any other callback belongs to a client that reruns the query as `AlwaysArrow` if those values are inexact.
    """
    return wants if isinstance(wants, AlwaysArrow | Texts) else None
