"""EXPLAIN, EXPLAIN ANALYZE and EXPLAIN ROUTE also cover queries on distributed tables.

They show the plan that would run (`queries/query_execution.py`), with each group as one shard, and run nothing without
ANALYZE. `planner/explain.py` formats the plan. To see how a group executes its part, run EXPLAIN in that group.
"""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...adapter.composed_sql import at_position, part_of_statement
from ...commands.explain import (
    check_binds,
    discard_rows,
    explain_result,
    group_routes,
    key_value_result,
    routes_result,
)
from ...executor.context import Context
from ...executor.queries.row_numbers import with_rowids
from ...executor.queries.scan_counts import counting_scans, scans_of
from ...executor.queries.scan_report import add_scans, scan_values
from ...gateway.results.result import Result
from ...gateway.shards.names import user_table
from ...monitoring.recorder import recording
from ...parser.classify import StatementKind
from ...parser.clauses import parse_create_table
from ...parser.explain import AS_SQL, ExplainParts
from ...parser.locks import without_row_locks
from ...parser.statement import Statement
from ...planner.costs import Costs
from ...planner.explain import Values, plan_values
from ...planner.explain import explain as lines_of
from ...planner.plan import Fragment
from ...planner.tier import Tier
from ...types import Parameters, Row
from .queries.group_plans import GroupPlan, plan_distributed
from .queries.query_execution import run_plan, with_pivot_values
from .transactions.consistent_snapshots import enlist_if_needed

if TYPE_CHECKING:
    from ...catalog.objects import DistributedTable
    from ...executor.remote.group_sessions import GroupSessions


def explain(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[DistributedTable],
    statement: Statement,
    parameters: Parameters,
) -> Result | None:
    """Explain a query on `tables`, or return None if the statement contains no query. Raises errors.Error."""
    inner = statement.explained
    start = len(statement.text) - len(inner.written)
    if inner.kind is StatementKind.ROW_LOCKS:
        inner = Statement(without_row_locks(inner.text))
    is_query = inner.kind is StatementKind.QUERY
    if statement.kind is StatementKind.EXPLAIN_ROUTE:
        return _explain_route(context, sessions, tables, inner, start, parameters) if is_query else None
    parts = statement.explain
    if inner.kind is StatementKind.CREATE_TABLE and not parts.analyze:
        create = parse_create_table(inner.text)
        parts = replace(parts, body_start=start + create.query_start)
        return _explain_query(context, sessions, tables, create.query or "", parameters, parts)
    return _explain_query(context, sessions, tables, inner.text, parameters, parts) if is_query else None


def _explain_query(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[DistributedTable],
    body: str,
    parameters: Parameters,
    parts: ExplainParts,
) -> Result:
    """Return a distributed query's plan as an EXPLAIN result. With ANALYZE, run and measure it first."""
    body = with_pivot_values(context, with_rowids(context, body))
    check_binds(context, body, parts.body_start, parameters)
    start = time.perf_counter()
    found = plan_distributed(context, sessions, tables, body, parameters, is_explained=True)
    plan = found.plan
    if parts.format == AS_SQL:
        return key_value_result("sql", plan.merge_sql(_inlined) or body)
    planned, costs, scans = time.perf_counter(), None, list[Values]()
    if parts.analyze:
        with part_of_statement(parts.body_start), recording() as recorder, at_position(None):
            # The client's format is for the plan.
            count, scans = _analyze(context.with_format(None), sessions, found, body, parameters)
        spent_ms = (time.perf_counter() - planned) * 1000
        costs = Costs(count, (planned - start) * 1000, spent_ms, recorder.parts)

    def name_of(place: int) -> str:
        return found.group_of(place)

    lines = lines_of(plan, body, name_of, costs, shard_of=lambda place: name_of(place or 0))
    read = sorted(found.groups_read())
    if read:
        lines.insert(2, f"  groups: {', '.join(read)}")
    values = plan_values(plan, body, name_of, costs)
    add_scans(scans, lines, values)
    return explain_result(lines, values, parts)


def _analyze(
    context: Context, sessions: GroupSessions, found: GroupPlan, body: str, parameters: Parameters
) -> tuple[int, list[Values]]:
    """Run a query, discard its rows, and return the row count and the statistics of its table scans."""
    plan = found.plan
    # A group's own EXPLAIN ANALYZE reads the latest commit, which is not what every transaction sees.
    if plan.tier is Tier.ROUTE and not enlist_if_needed(context, sessions, ()):
        sql = f"EXPLAIN (ANALYZE, FORMAT json) {body}"
        ((text,),) = run_plan(context, sessions, found, sql, parameters).fetchall()
        report = json.loads(text)
        return report["rows"], report.get("scans", [])
    with counting_scans() as runs:
        count = discard_rows(run_plan(context, sessions, found, body, parameters))
    return count, scan_values(context.gateway.placed, plan, body, scans_of(runs))


def _inlined(fragment: Fragment) -> str:
    """Return the SQL of a fragment as a subquery over whole tables."""
    return f"({fragment.sql(user_table, lambda move: _inlined(move.source))})"


def _explain_route(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[DistributedTable],
    inner: Statement,
    start: int,
    parameters: Parameters,
) -> Result:
    """Return the result of EXPLAIN ROUTE: for each table of a query, the groups that would be read."""
    body = with_pivot_values(context, inner.text)
    check_binds(context, body, start, parameters)
    routes = plan_distributed(context, sessions, tables, body, parameters).plan.routes
    rows: list[Row] = []
    for route in routes:
        if route.table.key in context.gateway.catalog.grouped:
            rows += group_routes(context.gateway, route, route.shards)
        else:
            rows.append((route.table.name, 0, "all rows", "", "read in the metadata group"))
    return routes_result(rows)
