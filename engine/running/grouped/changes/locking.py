"""LOCK TABLE and SELECT … FOR UPDATE over groups: each group locks its rows, in one order for all statements."""

from __future__ import annotations

from collections.abc import Sequence

from ....catalog.grouped import groups_for, planned_over
from ....catalog.model import GroupedTable
from ....errors import NotSupportedError, ProgrammingError
from ....planner.analysis import analyse
from ....planner.conditions import collect
from ....planner.route import routers
from ....results.result import Result
from ....sql.fingerprint import number_parameters
from ....sql.locking import Wait, parse_row_locks
from ....types import Parameters
from ...context import Context
from ..connections.sessions import GroupSessions
from ..queries.reading import run_query
from .changing import Done, change_in


def lock_tables(
    context: Context, sessions: GroupSessions, tables: Sequence[GroupedTable], sql: str
) -> Result:
    """LOCK TABLE, of tables that are in the same groups. Raises errors.Error."""
    if context.connections.transactions.explicit is None:
        raise ProgrammingError(
            "LOCK TABLE can only be used in transaction blocks",
            sqlstate="25P01",
            hint="Run BEGIN first. The lock is held until the end of the transaction.",
        )
    groups = {frozenset(one.groups) for one in tables}
    if len(groups) > 1:
        raise NotSupportedError(
            "LOCK TABLE requires all tables to be in the same replication groups",
            hint="Lock the tables in separate statements.",
        )
    change_in(sorted(groups.pop()), context, sessions, sql, None, Done())
    return Result((), "LOCK")


def select_locking(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[GroupedTable],
    sql: str,
    parameters: Parameters,
) -> Result:
    """A query that ends with FOR UPDATE or FOR SHARE. Raises errors.Error.

    Where several groups have its rows, each locks those that it would give alone, and the query is run over all then.
    """
    locking = parse_row_locks(sql)
    groups = groups_for(tables)
    text = number_parameters(sql if locking is None else locking.sql)
    analysis = analyse(text, planned_over(context.gateway.catalog, groups))
    if locking is None or analysis is None or len(analysis.refs) != 1 or analysis.others:
        raise NotSupportedError(
            "a query that locks rows of a distributed table cannot read other tables",
            hint="Lock the rows first, and join them in the next query.",
        )
    (ref,) = analysis.refs
    if not ref.table.is_reference:
        route = routers(analysis, collect(analysis, context.collations.has))[ref].route(parameters)
        groups = [groups[place] for place in sorted({ref.table.placements[n] for n in route.shards or (0,)})]
    done = Done(ref.table.is_reference)
    if len(groups) > 1 and any(lock.wait is Wait.SKIP for lock in locking.locks):
        raise NotSupportedError(
            "SKIP LOCKED is only supported for queries on a single replication group",
            hint="Add a condition on the shard key to the WHERE clause.",
        )
    change_in(groups, context, sessions, sql, parameters, done)
    if len(groups) == 1 or done.is_copied:
        return done.result("SELECT")
    return run_query(context, sessions, tables, locking.sql, parameters)
