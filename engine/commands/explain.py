"""EXPLAIN, EXPLAIN ANALYZE and EXPLAIN ROUTE show how a statement is executed.

Without ANALYZE, nothing is run. With it, a query runs and its rows are discarded, and a write takes effect, as in
PostgreSQL.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterable, Sequence
from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, at_position, check, numbered_from, part_of_statement
from ..admin.system_tables.population import fill_system_tables
from ..errors import NotSupportedError, ProgrammingError
from ..executor.context import Context
from ..executor.queries.cardinality_feedback import learn_from_costs
from ..executor.queries.queries import plan_replica_scan, plan_uncached, run_profiled, shards_read, stream
from ..executor.queries.row_numbers import with_rowids
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..gateway.results.row_source import BATCH_ROWS
from ..parser.classify import DDL, DML, StatementKind
from ..parser.explain import AS_SQL, ExplainParts
from ..parser.fingerprint import number_parameters
from ..parser.locks import without_row_locks
from ..parser.statement import Statement
from ..types import Column, Parameters, Row
from . import prepared_statements

if TYPE_CHECKING:
    from ..executor.queries.replica_scan import ReplicaScan
    from ..planner.costs import Costs
    from ..planner.explain import Values
    from ..planner.plan import Plan, TableRoute

_TEXT = "VARCHAR"
_WITHOUT_PLAN = DDL | {
    StatementKind.COPY_TO,
    StatementKind.SETTING,
    StatementKind.CHECKPOINT,
    StatementKind.ATTACHMENT,
}


def explain(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run EXPLAIN [ANALYZE], and return the plan as lines of text or as one value in another format."""
    sql = statement.text
    parts = statement.explain
    executed = prepared_statements.expand_explained_execute(context, sql, parts.body_start, parameters)
    if executed is not None:
        return context.run(*executed)
    inner = statement.explained
    if inner.kind is StatementKind.EMPTY:
        raise ProgrammingError("EXPLAIN requires a statement", sqlstate="42601", position=len(sql) + 1)
    if parts.format == AS_SQL:
        return _explain_as_sql(context, sql, parameters)
    if inner.kind in (StatementKind.QUERY, StatementKind.ROW_LOCKS):
        query = with_rowids(context, without_row_locks(inner.text))
        return _explain_query(context, query, parameters, parts)
    if inner.kind in DML:
        with part_of_statement(parts.body_start):
            return _explain_dml(context, inner, parameters, parts)
    if inner.kind in _WITHOUT_PLAN:
        with part_of_statement(parts.body_start):
            return _explain_other(context, inner, parameters, parts)
    raise NotSupportedError(
        f"EXPLAIN is not supported for {inner.kind.value.upper()}",
        hint="EXPLAIN supports queries, DML, DDL, COPY and settings.",
        position=parts.body_start + 1,
    )


def _explain_as_sql(context: Context, sql: str, parameters: Parameters) -> Result:
    """Return DuckDB's own EXPLAIN (SQL). It exposes shards, views and statistics, so it requires a superuser."""
    if not context.gateway.access.is_unrestricted(context.client):
        raise ProgrammingError("permission denied: only superusers can run EXPLAIN (SQL)", sqlstate="42501")
    fill_system_tables(context.gateway, sql)
    context.gateway.transactions.flush_memtables(context.connections.snapshots.used_shards())
    return stream(context, context.connections.gateway, sql, parameters)


def _explain_other(
    context: Context, statement: Statement, parameters: Parameters, parts: ExplainParts
) -> Result:
    """Explain a statement that has no plan by reporting its verb and, with ANALYZE, its duration."""
    if statement.kind is StatementKind.CREATE_TABLE:
        create = statement.create_table
        if create.query is not None and not parts.analyze:
            return _explain_query(
                context, create.query, parameters, replace(parts, body_start=create.query_start)
            )
    else:
        duck.parse(context.connections.gateway, statement.text)
    verb = " ".join(filter(None, (statement.verb, statement.object_kind)))
    values: Values = {"tier": "other", "statement": verb}
    lines = [verb]
    if parts.analyze:
        start = time.perf_counter()
        context.run(statement.text, parameters).close()
        values["execution_ms"] = round((time.perf_counter() - start) * 1000, 3)
        lines.append(f"  total: {values['execution_ms']:,.1f} ms")
    return explain_result(lines, values, parts)


def _explain_query(context: Context, body: str, parameters: Parameters, parts: ExplainParts) -> Result:
    """Return a query's plan as an EXPLAIN result. With ANALYZE, run it and add the measured costs."""
    from ..executor.queries.scan_report import add_pending_rows, add_scans, scan_values
    from ..planner.explain import explain, plan_values

    start = time.perf_counter()
    plan = plan_uncached(context, body, parameters)
    planning_ms = (time.perf_counter() - start) * 1000
    check_binds(context, body, parts.body_start, parameters)
    plan, spread, nodes = plan_replica_scan(context, plan, body, parameters)
    costs = None
    if parts.analyze:
        with part_of_statement(parts.body_start):
            costs = _run_query(context, plan, body, parameters, planning_ms, spread)
        learn_from_costs(context, plan, costs)
    node_of = context.gateway.node_of if spread is None else spread.node_of
    values = plan_values(plan, body, node_of, costs, nodes)
    lines = explain(plan, body, node_of, costs, nodes)
    if costs is not None:
        add_scans(scan_values(context.gateway.catalog, plan, body, costs.scans), lines, values)
        add_pending_rows(context.execution, lines, values)
    if plan.shard is not None:
        _add_path(context, body, lines, values)
    if (cache := context.gateway.result_cache) is not None and cache.size_bytes:
        from ..executor.queries import result_cache

        values["result_cache"] = result_cache.explain_cache_use(context, cache, body, parameters)
        lines.insert(2, f"  result cache: {values['result_cache']}")
    return explain_result(lines, values, parts)


def _run_query(
    context: Context,
    plan: Plan,
    body: str,
    parameters: Parameters,
    planning_ms: float,
    spread: ReplicaScan | None,
) -> Costs:
    """Run a plan, throw its rows away, and return what it cost."""
    from ..executor.queries.profile import costs_of, operators_in
    from ..planner.tier import Tier

    is_routed = plan.tier in (Tier.ROUTE, Tier.LOCAL)
    if not is_routed and (context.settings.binding == "streamed" or spread is not None):
        return _run_streamed(context, plan, body, parameters, planning_ms, spread)
    start = time.perf_counter()
    operators = operators_in(run_profiled(context, plan, body, parameters))
    return costs_of(plan, operators, planning_ms, (time.perf_counter() - start) * 1000)


def _run_streamed(
    context: Context,
    plan: Plan,
    body: str,
    parameters: Parameters,
    planning_ms: float,
    spread: ReplicaScan | None,
) -> Costs:
    """Run a plan with its fragments streamed as Arrow, discard its rows, and return what it cost."""
    from ..executor.queries import streamed_binding
    from ..executor.queries.scan_counts import counting_scans, scans_of
    from ..monitoring.recorder import recording
    from ..planner.costs import Costs

    start = time.perf_counter()
    with recording() as recorder, counting_scans() as runs, at_position(None):
        context.execution.steps = recorder.steps
        numbers, stays = shards_read(context, plan, body), context.session.collations.has
        result = streamed_binding.start(context.connections, plan, parameters, stays, numbers, spread=spread)
        count = discard_rows(result)
    spent_ms = (time.perf_counter() - start) * 1000
    return Costs(count, planning_ms, spent_ms, recorder.parts, scans=scans_of(runs))


def discard_rows(result: Result) -> int:
    """Read a result to its end, close it, and return the number of its rows."""
    count = 0
    with closing(result):
        if result.comes_as_arrow:
            return sum(batch.num_rows for batch in result.batches())
        while batch := result.fetchmany(BATCH_ROWS):
            count += len(batch)
    return count


def _explain_dml(
    context: Context, statement: Statement, parameters: Parameters, parts: ExplainParts
) -> Result:
    """Return the shards that a write touches as an EXPLAIN result. With ANALYZE, run the write too."""
    from ..dml import dml
    from ..dml.changes import run_write
    from ..monitoring.recorder import CHANGE, recording
    from ..planner.costs import Costs
    from ..planner.explain import explain_write, write_plan_values
    from .truncate import truncate

    start = time.perf_counter()
    routes = dml.routes_of_change(context.gateway, context.connections, statement, parameters)
    planned = time.perf_counter()
    costs, changed = None, {}
    if parts.analyze:
        with recording() as recorder:
            context.execution.steps = recorder.steps
            run = truncate if statement.kind is StatementKind.TRUNCATE else run_write
            result = run(context, statement, parameters)
        spent_ms = (time.perf_counter() - planned) * 1000
        costs = Costs(max(result.rowcount, 0), (planned - start) * 1000, spent_ms)
        changed = recorder.parts.get(CHANGE, {})
    verb = statement.kind.value.upper()
    groups = {
        place: ", ".join(table.groups) if table.is_reference else group
        for table in (route.table for route in reversed(routes))
        for place, group in zip(table.placements, table.groups, strict=False)
    }

    def node_of(place: int) -> str:
        return groups.get(place) or context.gateway.node_of(place)

    values = write_plan_values(verb, routes, node_of, costs, changed)
    lines = explain_write(verb, routes, node_of, costs, changed)
    if routes and not groups and verb in ("INSERT", "UPDATE", "DELETE", "MERGE"):
        _add_path(context, statement.text, lines, values)
    return explain_result(lines, values, parts)


def _add_path(context: Context, sql: str, lines: list[str], values: Values) -> None:
    """Add a `path` entry to EXPLAIN's output, which says how the statement runs when it is repeated."""
    from ..dml.batch_routing import explain_path

    values["path"] = explain_path(context, sql)
    lines.append(f"  path: {values['path']}")


def explain_result(lines: list[str], values: Values, parts: ExplainParts) -> Result:
    """Return a plan in the format that the EXPLAIN statement requests."""
    if parts.format == "text":
        tree = None if values["tier"] == "other" else values
        return Result([Column("plan", _TEXT)], "EXPLAIN", rows=[(line,) for line in lines], plan=tree)
    if parts.format != "json":
        from ..planner.explain_formats import render_plan

        return key_value_result(
            "analyzed_plan" if parts.analyze else "physical_plan", render_plan(values, parts.format)
        )
    text = json.dumps(values, ensure_ascii=False, indent=2)
    return Result([Column("plan", "JSON")], "EXPLAIN", rows=[(text,)])


def key_value_result(key: str, plan: str) -> Result:
    """Return a one-row EXPLAIN result with DuckDB's columns, `explain_key` and `explain_value`."""
    return Result(
        [Column("explain_key", _TEXT), Column("explain_value", _TEXT)], "EXPLAIN", rows=[(key, plan)]
    )


def explain_route(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run EXPLAIN ROUTE, which returns one row for each table shard that the statement can touch."""
    executed = prepared_statements.expand_explained_execute(
        context, statement.text, statement.body_start, parameters
    )
    if executed is not None:
        return context.run(*executed)
    inner = statement.explained
    if inner.kind in (StatementKind.QUERY, StatementKind.ROW_LOCKS):
        body = without_row_locks(inner.text)
        check_binds(context, body, statement.body_start, parameters)
        routes = list(plan_uncached(context, body, parameters).routes)
    else:
        from ..dml import dml

        with part_of_statement(statement.body_start):
            routes = dml.routes_of_change(context.gateway, context.connections, inner, parameters)
    node_of, rows = context.gateway.catalog.shard, list[Row]()
    for route in routes:
        table = route.table
        if table.is_distributed:
            rows += group_routes(
                context.gateway, route, range(len(table.groups)) if table.is_reference else route.shards
            )
        else:
            rows += [
                (
                    table.name,
                    shard,
                    table.strategy.describe_shard(shard),
                    node_of(table.placements[shard]).node,
                    route.reason,
                )
                for shard in route.shards
            ]
    return routes_result(rows)


def group_routes(gateway: Gateway, route: TableRoute, shards: Iterable[int]) -> list[Row]:
    """Return EXPLAIN ROUTE's (table, shard, contents, node, reason) rows for a distributed table's groups."""
    # Imported lazily: few databases have groups.
    from ..admin.system_tables.distributed import describe_group_keys, group_labels, groups_of

    distributed, places = gateway.catalog.grouped[route.table.key], group_labels(gateway)
    groups = ((shard, groups_of(distributed)[shard]) for shard in shards)
    return [
        (
            distributed.table.name,
            shard,
            describe_group_keys(distributed, group),
            places.get(group, group),
            route.reason,
        )
        for shard, group in groups
    ]


def routes_result(rows: Sequence[Row]) -> Result:
    """Build the result of EXPLAIN ROUTE from (table, shard, contents, node, reason) rows."""
    kinds = {"table": _TEXT, "shard": "INTEGER", "holds": _TEXT, "node": _TEXT, "reason": _TEXT}
    columns = [Column(name, kind) for name, kind in kinds.items()]
    return Result(columns, "EXPLAIN", rows=rows, rowcount=len(rows))


def check_binds(context: Context, body: str, offset: int, parameters: Parameters) -> None:
    """Raise DuckDB's error if the query `body`, found at `offset` in the statement, does not bind."""
    fill_system_tables(context.gateway, body)
    with part_of_statement(offset), numbered_from(body):
        check(context.connections.gateway, ComposedSql(((number_parameters(body), 0),)), parameters)
