"""Queries over tables whose shards are groups: each group answers its part of a plan, this process merges.

What else a query reads is read here: tables of this database go to the groups where that moves less, all others meet
the rows of the groups here.
Leaves to others: plans (`planning.py`), which moment the groups show (`moments.py`), what is seen here (`beside.py`),
bringing the parts together (`reading/streamed.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Iterable, Sequence
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING

from ...errors import DataError, ProgrammingError
from ...planner.tier import Tier
from ...results.opening import exactly
from ...results.result import Result
from ...storage import duck
from ...system_tables.filling import fill_system_tables
from ...types import Parameters, quote_identifier
from ..context import Context
from ..explaining import check_binds
from ..reading import streamed
from . import moments
from .beside import read_beside
from .moved_rows import MovedRows
from .planning import GroupPlan, plan_over
from .sessions import GroupSessions

if TYPE_CHECKING:
    import pyarrow as pa

    from ...catalog.model import GroupedTable, Table
    from ...gateway.connections import SessionConnections
    from ...planner.plan import Fragment, Move


class GroupReads:
    """As `reading/spread.py` has it: who reads what of one plan.

    lender: who gets the sessions back when nothing more is read; None if they are in the user's transaction.
    """

    def __init__(self, sessions: GroupSessions, planned: GroupPlan, lender: GroupSessions | None) -> None:
        self._sessions = sessions
        self._planned = planned
        self._lender = lender
        self._moved = MovedRows(sessions)

    def look(
        self, connections: SessionConnections, numbers: Collection[int], *, moves: bool
    ) -> dict[int, duck.Connection]:
        """Connections that know the columns of the tables, and no rows. The groups look when they are asked."""
        del moves
        return {number: connections.new_shard(None) for number in numbers}

    def text(self, fragment: Fragment, shard: int, moved: Callable[[Move], str] | None = None) -> str:
        """What a group runs. It has the tables under the names that users give them."""
        del shard
        return fragment.sql(_name, moved or self._moved.name)

    takes_rows = True

    def take(self, shard: int, move: Move, batches: Iterable[pa.RecordBatch], select: str) -> None:
        """Bring rows to the group that needs them. Raises errors.Error."""
        self._moved.take(self.node_of(shard), move, batches, select)

    def lanes(self, shards: Sequence[int], place: Callable[[int], int]) -> list[list[int]]:
        """Each group reads once: it has all its parts of a table as one."""
        return [[shard] for shard in {place(shard): shard for shard in shards}.values()]

    def node_of(self, shard: int) -> str:
        """The group that reads."""
        return self._planned.group_of(shard)

    def is_elsewhere(self, shard: int) -> bool:
        """Whether a group has it."""
        return shard < len(self._planned.groups)

    def rows(
        self,
        shard: int,
        settings: Sequence[tuple[str, Parameters]],
        sql: str,
        parameters: Parameters,
        here: Callable[[], Generator[pa.RecordBatch]],
    ) -> Generator[pa.RecordBatch | None]:
        """The rows of a query in a group. Raises errors.Error."""
        del settings, here  # The session there has them.
        group = self.node_of(shard)
        with closing(self._sessions.execute(group, sql, parameters, arrow=exactly)) as result:
            yield from result.batches()

    def close(self) -> None:
        """Nothing more is read. Closing twice is fine."""
        lender, self._lender = self._lender, None
        if lender is not None:
            self._sessions.roll_back()  # What it has made goes with it.
        self._moved.drop()
        if lender is not None:
            lender.give_back(self._sessions)


def run_query(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[GroupedTable],
    sql: str,
    parameters: Parameters,
) -> Result:
    """Run a query that reads these tables over groups. Raises errors.Error."""
    fill_system_tables(context.gateway, sql)
    planned = plan_over(context, sessions, tables, sql, parameters)
    try:
        return run_plan(context, sessions, planned, sql, parameters)
    except (ProgrammingError, DataError) as error:
        if planned.plan.tier is Tier.ROUTE:
            raise
        if context.connections.snapshots.is_held:
            raise  # The error has ended DuckDB's transaction, in which nothing can be asked any more.
        check_binds(
            context, sql, 0, parameters
        )  # It tells what is wrong, and where, of the text as it was written.
        if context.connections.transactions.explicit is not None:
            raise error from None
        planned = plan_over(context, sessions, tables, sql, parameters, as_written=True)
        return run_plan(context, sessions, planned, sql, parameters)


def run_plan(
    context: Context, sessions: GroupSessions, planned: GroupPlan, sql: str, parameters: Parameters
) -> Result:
    """Run a query by its plan. Raises errors.Error."""
    plan = planned.plan
    context.execution.plan, context.execution.tier = plan, plan.tier
    if plan.tier is Tier.ROUTE and plan.shard is not None:
        group = planned.group_of(plan.shard)
        moments.has_entered(context, sessions, [group])
        return passed_on(sessions.execute(group, sql, parameters, is_harmless=True))
    start = partial(_start, context, sessions, planned, parameters)
    if planned.reads_here:
        return read_beside(context, sessions, planned.groups_read(), sql, start)
    return start(moments.reading(context, sessions, planned.groups_read()))


def _start(
    context: Context,
    sessions: GroupSessions,
    planned: GroupPlan,
    parameters: Parameters,
    read_by: GroupSessions,
) -> Result:
    reads = GroupReads(read_by, planned, None if read_by is sessions else sessions)
    try:
        return streamed.start(
            context.connections,
            planned.plan,
            parameters,
            context.collations.has,
            planned.places(),
            context.wants_arrow,
            reads,
        )
    except BaseException:
        reads.close()
        raise


def passed_on(result: Result) -> Result:
    """A result from a group, as one of this session."""
    if not result.columns:
        return Result((), result.tag, rowcount=result.rowcount)
    return Result(result.columns, result.tag, rowcount=result.rowcount, source=result, on_close=result.close)


def _name(table: Table) -> str:
    """What a user of a group's database calls a table: a group plans as well as any database, if it knows the names."""
    return f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
