"""Checks of distributed plans: that they are used, and that they are right whatever the estimates say."""

from __future__ import annotations

import json
from typing import Any

from duckraft.engine.planner.plan import Plan
from duckraft.engine.planner.tier import Tier
from tests.engine.cluster.distributed.both import Both


def check(both: Both, sql: str, parameters: Any = None) -> Plan | None:
    """Compare the answer with DuckDB's. It must not come from the fallback. The plan, unless its shape was known."""
    both.check(sql, parameters)
    execution = both.session.context.execution
    if execution.tier is not Tier.ROUTE and not execution.plan.is_bound:
        read = {route.table.key for route in execution.plan.routes}
        assert read.isdisjoint(both.home.gateway.catalog.grouped), execution.plan.reason
    return execution.plan


def analyzed(both: Both, sql: str, parameters: Any = None) -> dict[str, Any]:
    """What EXPLAIN ANALYZE tells of a query."""
    ((told,),) = both.session.execute(f"EXPLAIN (ANALYZE, FORMAT json) {sql}", parameters).fetchall()
    return json.loads(told)
