"""EXPLAIN, EXPLAIN ANALYZE and EXPLAIN ROUTE of statements about tables over groups: each group is a shard.

Promises: the plan is the one that runs. Without ANALYZE nothing is run.
Leaves to others: the plans themselves (`queries/reading.py`), how they look (`planner/explain.py`), what a group does
with its part: EXPLAIN tells that there.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from ...catalog.grouped import groups_for, planned_over
from ...errors import NotSupportedError
from ...gateway.composed import at_position, part_of_statement
from ...gateway.recording import recording
from ...planner.analysis import analyse
from ...planner.conditions import collect
from ...planner.costs import Costs
from ...planner.explain import explain as lines_of
from ...planner.explain import explain_change, values_of, values_of_change
from ...planner.plan import TableRoute
from ...planner.route import routers
from ...results.result import Result
from ...results.row_source import BATCH_ROWS
from ...sql.classify import StatementKind
from ...sql.explain import ExplainParts, parse_explain
from ...sql.fingerprint import number_parameters
from ...sql.insert import parse_insert
from ...sql.locking import without_row_locks
from ...sql.statement import Statement
from ...system_tables.grouped import groups_of, holds, places_of
from ...types import Parameters
from ..changing.columns import described_columns
from ..context import Context
from ..explaining import check_binds, routes_result, told
from .changes.inserting import only_group
from .names.naming import explained, target_of
from .queries.planning import plan_over
from .queries.reading import run_plan

if TYPE_CHECKING:
    from ...catalog.model import GroupedTable
    from .connections.sessions import GroupSessions


def explain(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[GroupedTable],
    statement: Statement,
    parameters: Parameters,
    change: Callable[[Statement], Result],
) -> Result:
    """Tell how a statement about these tables runs. change: runs one that changes something. Raises errors.Error."""
    inner = explained(statement)
    start = len(statement.text) - len(inner.written)
    if inner.kind is StatementKind.ROW_LOCKS:
        inner = Statement(without_row_locks(inner.text))
    has_target = inner.kind not in (StatementKind.QUERY, StatementKind.TRUNCATE)
    if has_target and target_of(context, inner) is None:
        raise NotSupportedError(
            "EXPLAIN is not supported for a write that reads distributed tables into another table",
            hint="Run EXPLAIN on its query, which is executed first with the same plan.",
        )
    if statement.kind is StatementKind.EXPLAIN_ROUTE:
        return _explain_route(context, sessions, tables, inner, start, parameters)
    parts = parse_explain(statement.text)
    if inner.kind is StatementKind.QUERY:
        return _explain_query(context, sessions, tables, inner.text, parameters, parts)
    with part_of_statement(start):
        began = time.perf_counter()
        routes = _routes_of_change(context, tables, inner, parameters)
        planned, costs = time.perf_counter(), None
        if parts.analyze:
            count = max(change(inner).rowcount, 0)
            costs = Costs(count, (planned - began) * 1000, (time.perf_counter() - planned) * 1000)
    verb, names = inner.kind.value.upper(), groups_of(tables[0])
    return told(
        explain_change(verb, routes, names.__getitem__, costs, {}),
        values_of_change(verb, routes, names.__getitem__, costs, {}),
        parts,
    )


def _explain_query(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[GroupedTable],
    body: str,
    parameters: Parameters,
    parts: ExplainParts,
) -> Result:
    check_binds(context, body, parts.body_start, parameters)
    start = time.perf_counter()
    found = plan_over(context, sessions, tables, body, parameters, is_explained=True)
    plan = found.plan
    planned, costs = time.perf_counter(), None
    if parts.analyze:
        count = 0
        with part_of_statement(parts.body_start), recording() as recorder, at_position(None):
            result = run_plan(context, sessions, found, body, parameters)
            try:
                while batch := result.fetchmany(BATCH_ROWS):
                    count += len(batch)
            finally:
                result.close()
        spent_ms = (time.perf_counter() - planned) * 1000
        costs = Costs(count, (planned - start) * 1000, spent_ms, recorder.parts)

    def name_of(place: int) -> str:
        return found.group_of(place)

    lines = lines_of(plan, body, name_of, costs, shard_of=lambda place: name_of(place or 0))
    read = sorted(found.groups_read())
    if read:
        lines.insert(2, f"  groups: {', '.join(read)}")
    return told(lines, values_of(plan, body, name_of, costs), parts)


def _explain_route(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[GroupedTable],
    inner: Statement,
    start: int,
    parameters: Parameters,
) -> Result:
    if inner.kind is StatementKind.QUERY:
        check_binds(context, inner.text, start, parameters)
        routes = plan_over(context, sessions, tables, inner.text, parameters).plan.routes
    else:
        with part_of_statement(start):
            routes = _routes_of_change(context, tables, inner, parameters)
    places = places_of(context.gateway)
    known = {one.table.key: one for one in tables}
    rows = []
    for route in routes:
        one = known.get(route.table.key)
        if one is None:
            rows.append((route.table.name, 0, "all rows", "", "read in the metadata group"))
            continue
        for number in route.shards:
            group = groups_of(one)[number]
            rows.append((one.table.name, number, holds(one, group), places.get(group, group), route.reason))
    return routes_result(rows)


def _routes_of_change(
    context: Context, tables: Sequence[GroupedTable], statement: Statement, parameters: Parameters
) -> tuple[TableRoute, ...]:
    """The groups that a change can touch."""
    target, text = tables[0], number_parameters(statement.text)
    planned = planned_over(context.gateway.catalog, groups_for(tables))
    table = planned.tables[target.table.key]
    everywhere = tuple(range(len(groups_of(target))))
    if target.table.is_reference:
        return (TableRoute(table, table.name, everywhere, "reference table: every write goes to every copy"),)
    match statement.kind:
        case StatementKind.INSERT:
            parts = parse_insert(text)
            described = described_columns(context.gateway, target.table)
            group = None if parts is None else only_group(context, target, described, parts, text, parameters)
            if group is None:
                return (
                    TableRoute(
                        table, table.name, everywhere, "each row is routed to a group by its shard key"
                    ),
                )
            number = groups_of(target).index(group)
            return (TableRoute(table, table.name, (number,), "all listed keys belong to this group"),)
        case StatementKind.MERGE:
            return (
                TableRoute(table, table.name, everywhere, "each row is routed to a group by its shard key"),
            )
        case StatementKind.TRUNCATE:
            return (TableRoute(table, table.name, everywhere, "all rows are deleted"),)
        case StatementKind.UPDATE | StatementKind.DELETE if (analysis := analyse(text, planned)) is not None:
            found = routers(analysis, collect(analysis, context.collations.has))
            return tuple(found[ref].route(parameters) for ref in analysis.refs)
        case _:
            raise NotSupportedError(
                f"EXPLAIN is not supported for this {statement.kind.value.upper()} on a distributed table",
                hint="EXPLAIN supports queries, INSERT, UPDATE, DELETE and TRUNCATE.",
            )
