"""These helpers check that distributed plans are used, and that they are correct under any estimates."""

from __future__ import annotations

import json
from typing import Any

from duckraft.engine.planner.plan import Plan
from duckraft.engine.planner.tier import Tier
from tests.engine.cluster.distributed.both import Both


def check(both: Both, sql: str, parameters: Any = None) -> Plan | None:
    """Assert that a query's result matches DuckDB's and does not come from the fallback plan.

    Return the plan, or None if a cached route made planning unnecessary.
    """
    both.check(sql, parameters)
    execution = both.session.context.execution
    if execution.tier is not Tier.ROUTE and not execution.plan.is_bound:
        read = {route.table.key for route in execution.plan.routes}
        assert read.isdisjoint(both.home.gateway.catalog.grouped), execution.plan.reason
    return execution.plan


def analyzed(both: Both, sql: str, parameters: Any = None) -> dict[str, Any]:
    """Return a query's EXPLAIN ANALYZE output as parsed JSON."""
    ((output,),) = both.session.execute(f"EXPLAIN (ANALYZE, FORMAT json) {sql}", parameters).fetchall()
    return json.loads(output)
