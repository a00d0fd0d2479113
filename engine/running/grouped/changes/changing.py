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
from ....sql.lexer import significant
from ....sql.parameters import parameters_in
from ....storage.returning import Kept
from ....types import Parameters, Row
from ...changing.unsteady import unsteady_call
from ...changing.whole import exactly
from ...context import Context
from ..connections.answers import arrow_wanted
from ..connections.sessions import GroupSessions
from ..transactions.moments import enter
from .answering import MARK, bring, drop, stand_alone, tables_taken_out, taken_out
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
    """UPDATE or DELETE. tables: those that it names. Raises errors.Error."""
    text = number_parameters(sql)
    parts = parse_change(text)
    if parts is None:
        raise _reads_others()
    target = next((one for one in tables if one.table.name.lower() == parts.target[-1].lower()), tables[0])
    key = {name.lower() for name in target.table.shard_key}
    moves = any(column.lower() in key for clause in parts.clauses for column in clause.columns or ())
    done = Done(target.table.is_reference)
    if done.is_copied:
        check_steady(text)

    def change(groups: Sequence[str], sql: str, parameters: Parameters) -> None:
        if not moves:
            change_in(groups, context, sessions, sql, parameters, done)
            return
        for group in groups:
            begin(context, sessions, group)
            done.add(sessions.execute(group, sql, parameters, arrow=arrow_wanted(context)))
        if done.count:
            move_strays(context, sessions, target, groups, partial(begin, context, sessions))

    groups = _groups_that_change(context, tables, text, parameters)
    if groups is not None:
        change(groups, sql, parameters)
        return done.result(parts.verb)
    numbered, (text, asked) = text, taken_out(text)
    groups = None
    if asked and stand_alone(context, asked, parameters):
        groups = _groups_that_change(context, [target], text, parameters)
    if groups is None:
        text, asked = tables_taken_out(context, numbered, with_others=True)
        groups = _groups_that_change(context, [target], text, parameters)
    if groups is None:
        raise _reads_others()
    try:
        for one in asked:
            bring(context, sessions, one, parameters, groups)
        change(groups, text, parameters_in(text, parameters))
    finally:
        drop(sessions, asked, groups)
    return done.result(parts.verb)


def _groups_that_change(
    context: Context, tables: Sequence[GroupedTable], text: str, parameters: Parameters
) -> list[str] | None:
    """The groups that can have rows for a change; None if they cannot make it as it stands, each its part."""
    groups = groups_for(tables)
    analysis = analyse(text, planned_over(context.gateway.catalog, groups))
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
        "a change over groups can join tables of the database, and no views, temporary tables or files",
        hint="Put these into a query in parentheses that names no column of the changed row, or use MERGE.",
    )


def check_steady(text: str) -> None:
    """Refuse what gives each copy of a reference table another value."""
    call = unsteady_call(significant(text))
    if call is not None:
        raise NotSupportedError(
            f"{call.text} would give each group's copy of the table another value",
            hint="Fetch the value first, and give it as a parameter.",
        )


def truncate(context: Context, sessions: GroupSessions, table: GroupedTable, sql: str) -> Result:
    """TRUNCATE, of this table alone. Raises errors.Error."""
    done = Done(table.table.is_reference)
    change_in(sorted(set(table.groups)), context, sessions, sql, None, done)
    return Result((), "TRUNCATE", rowcount=done.count)


def change_in(
    groups: Sequence[str],
    context: Context,
    sessions: GroupSessions,
    sql: str,
    parameters: Parameters,
    done: Done,
) -> None:
    """Run a change as it stands in some groups, one after the other. Raises errors.Error."""
    transaction = context.connections.transactions.current
    if len(groups) == 1 and transaction is not None and transaction.implicit:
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
