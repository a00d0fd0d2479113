"""Changes of tables whose shards are groups.

An UPDATE or DELETE goes as it stands to each group that can have matching rows. What queries in it read elsewhere is
brought along (`answering.py`), and rows whose shard key changes move on (`rekeying.py`).
Promises: all groups make the change or none; it is a part of the session's transaction.
Leaves to others: new rows (`inserting.py`), the commit (`transactions/committing.py`), all that a group does with its
rows.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from ....catalog.grouped import groups_for, planned_over
from ....catalog.model import GroupedTable
from ....errors import NotSupportedError
from ....lazy import dataclass
from ....planner.analysis import analyse
from ....planner.colocation import aligned
from ....planner.conditions import collect
from ....planner.route import routers
from ....results.result import Result
from ....sql.change import parse_change
from ....sql.fingerprint import number_parameters
from ....sql.parameters import check_parameters, parameters_in
from ....storage.returning import Kept
from ....types import Parameters, Row
from ...changing.instants import with_values
from ...changing.whole import exactly
from ...context import Context
from ..connections.answers import arrow_wanted
from ..connections.sessions import GroupSessions
from ..transactions.moments import enter
from .answering import (
    MARK,
    Asked,
    brought,
    check_evaluable,
    is_volatile_within,
    stand_alone,
    tables_taken_out,
    taken_out,
)
from .copies import check_clauses, check_steady
from .rekeying import move_strays


@dataclass(slots=True)
class Done:
    """What the groups have done so far. is_copied: they all do the same."""

    is_copied: bool = False
    count: int = 0
    rows: list[Row] | None = None
    last: Result | None = None

    def add(self, result: Result) -> None:
        """One more has."""
        if self.is_copied and self.last is not None:
            result.close()
            return
        if result.columns:
            found = (
                Kept(result.fetch_arrow_table()).rows(False) if result.comes_as_arrow else result.fetchall()
            )
            self.rows = (self.rows or []) + found
            self.count += len(found)
        else:
            self.count += max(result.rowcount, 0)
        self.last = result

    def result(self, tag: str) -> Result:
        """That of the statement."""
        columns = () if self.last is None else self.last.columns
        return exactly(Result(columns, f"{tag} {self.count}", rows=self.rows or (), rowcount=self.count))


def change_rows(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[GroupedTable],
    sql: str,
    parameters: Parameters,
) -> Result:
    """UPDATE or DELETE. tables: those that it names, its target first. Raises errors.Error."""
    text = number_parameters(sql)
    parts = parse_change(text)
    if parts is None:
        raise _reads_others()
    target = tables[0]
    groups = _groups_that_change(context, tables, text, parameters)
    asked: list[Asked] = []
    if groups is None or len(groups) > 1:
        check_parameters(text, parameters)
        sql = with_one_instant(context, text)
        if groups is None or is_volatile_within(sql):
            sql, asked, groups = _with_subqueries_run_first(context, target, sql, parameters, groups)
    check_evaluable(context, sql)
    done = Done(target.table.is_reference)
    if done.is_copied:
        check_steady(sql)
        check_clauses(context.gateway, target.table, parts.clauses)
    key = {name.lower() for name in target.table.shard_key}
    moves = any(column.lower() in key for clause in parts.clauses for column in clause.columns or ())
    with brought(context, sessions, asked, parameters, groups):
        given = parameters_in(sql, parameters) if asked else parameters
        change_in(groups, context, sessions, sql, given, done, is_whole=not moves)
        if moves and done.count:
            move_strays(context, sessions, target, groups, partial(begin, context, sessions))
    return done.result(parts.verb)


def with_one_instant(context: Context, text: str) -> str:
    """A statement with values in the place of `now()` and its like: each group would read its own clock."""
    return with_values(context.connections.gateway, text).sql


def _with_subqueries_run_first(
    context: Context, target: GroupedTable, text: str, parameters: Parameters, groups: list[str] | None
) -> tuple[str, list[Asked], list[str]]:
    """The change for the groups, what must be brought to them, and the groups. groups: if it can run as it stands."""
    changed, asked = taken_out(text)
    if asked and stand_alone(context, asked, parameters):
        found = _groups_that_change(context, [target], changed, parameters)
        if found is not None:
            return changed, asked, found
    if groups is not None:
        return text, [], groups
    changed, asked = tables_taken_out(context, text, with_others=True)
    groups = _groups_that_change(context, [target], changed, parameters)
    if groups is None:
        raise _reads_others()
    return changed, asked, groups


def _groups_that_change(
    context: Context, tables: Sequence[GroupedTable], text: str, parameters: Parameters
) -> list[str] | None:
    """The groups that can have rows for a change; None if they cannot make it as it stands, each its part."""
    groups = groups_for(tables)
    analysis = analyse(text, planned_over(context.gateway.catalog, groups, context.temporaries))
    root = None if analysis is None else analysis.root.this
    target = None if analysis is None else next((ref for ref in analysis.refs if ref.node is root), None)
    if analysis is None or target is None or any(MARK not in name for name in analysis.others):
        return None
    conditions = collect(analysis, context.collations.has)
    spread = [ref for ref in analysis.refs if not ref.table.is_reference]
    if target.table.is_reference:
        return None if spread else groups
    if not aligned(spread, conditions):
        return None
    route = routers(analysis, conditions)[target].route(parameters)
    return [groups[place] for place in sorted({target.table.placements[n] for n in route.shards or (0,)})]


def _reads_others() -> NotSupportedError:
    return NotSupportedError(
        "a write to a distributed table cannot join views, temporary tables or files",
        hint="Read them in an uncorrelated subquery, or use MERGE.",
    )


def change_in(
    groups: Sequence[str],
    context: Context,
    sessions: GroupSessions,
    sql: str,
    parameters: Parameters,
    done: Done,
    *,
    is_whole: bool = True,
) -> None:
    """Run a change as it stands in some groups, one after the other. Raises errors.Error.

    is_whole: whether it is all that the statement changes.
    """
    transaction = context.connections.transactions.current
    if is_whole and len(groups) == 1 and transaction is not None and transaction.implicit:
        # It is a transaction there, too.
        done.add(sessions.execute(groups[0], sql, parameters, arrow=arrow_wanted(context)))
        return
    for group in groups:
        begin(context, sessions, group)
        done.add(sessions.execute(group, sql, parameters, arrow=arrow_wanted(context)))


def begin(context: Context, sessions: GroupSessions, group: str) -> None:
    """What comes next in a group is a part of the open transaction, and changes something."""
    transaction = context.connections.transactions.current
    if transaction is not None:
        enter(context, sessions, transaction, group)
        sessions.changed.add(group)
