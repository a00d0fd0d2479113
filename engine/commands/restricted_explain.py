"""This is EXPLAIN for a statement under row-level security. It shows the rewritten text and the routes by shard key.

Estimates, join orders, pruning by statistics and scan counts all depend on hidden rows, so it shows none of them.
"""

from __future__ import annotations

import time
from collections.abc import Callable

from ..errors import NotSupportedError
from ..executor.context import Context
from ..gateway.results.result import Result
from ..parser.classify import StatementKind
from ..parser.locks import without_row_locks
from ..parser.statement import Statement
from ..planner.analysis import analyse
from ..planner.conditions import collect
from ..planner.explain import Values
from ..planner.route import routers
from ..row_security.enforcement import Secured
from .explain import discard_rows, explain_result, routes_result


def explain_secured(
    context: Context, explain: Statement, secured: Secured, run: Callable[[], Result]
) -> Result:
    """Return EXPLAIN under row-level security: the rewritten SQL and its shards, but no plan or estimates.

    `run` executes the statement, for ANALYZE. Raises errors.Error.
    """
    context.connections.transactions.check_usable()
    sql = secured.statement.text.strip()
    analysis = analyse(without_row_locks(sql), context.gateway.placed)
    session, found = context.session, {}
    if analysis is not None:
        found = routers(analysis, collect(analysis, session.collations.has, session.calls_macro))
    routes = [router.route(secured.parameters) for router in found.values()]
    if explain.kind is StatementKind.EXPLAIN_ROUTE:
        return routes_result(
            [
                (route.table.name, shard, None, None, route.reason)
                for route in routes
                for shard in route.shards
            ]
        )
    if explain.explain.format not in ("text", "json"):
        raise NotSupportedError(
            "this format of EXPLAIN is not supported with row-level security", hint="Use TEXT or JSON."
        )
    shards = [
        f"{route.table.name}: {len(route.shards)} of {route.table.strategy.shard_count} shards"
        for route in routes
    ]
    values: Values = {"tier": "other", "statement": sql, "routes": shards}
    lines = [
        "row-level security (the plan is hidden)",
        *(f"  {line}" for line in (*sql.splitlines(), *shards)),
    ]
    if explain.explain.analyze:
        start_s = time.perf_counter()
        result = run()
        values["rows"] = max(discard_rows(result), result.rowcount)
        values["execution_ms"] = round((time.perf_counter() - start_s) * 1000, 3)
        lines.append(f"  total: {values['rows']:,} rows in {values['execution_ms']:,.1f} ms")
    return explain_result(lines, values, explain.explain)
