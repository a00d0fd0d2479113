"""Cardinality feedback reports actual row counts for the estimates that a plan was chosen by.

It uses only counts that execution yields anyway, and runs, profiles and reads nothing extra. Counts of partly read
results are ignored. `planner/estimates.py` applies the feedback.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from ...gateway.results.result import Result
from ...planner.estimates import CardinalitySource, Estimate
from ..context import Context
from .plan_cache import shared_plans

if TYPE_CHECKING:
    from ...planner.costs import Costs
    from ...planner.plan import Plan


def learn_from_run(context: Context, plan: Plan, result: Result) -> Result:
    """Arrange for a plan that has just started to report its row count once that is known. Return `result`."""
    execution = context.execution
    estimate, measure = plan.estimate, execution.measure
    if estimate is None:
        return result
    if estimate.counted is CardinalitySource.RESULT:
        result.on_counted = partial(_learn, context, estimate)
    elif measure is not None:

        def measure_and_learn() -> Costs:
            measured = measure()
            _learn(context, estimate, measured.groups)
            return measured

        execution.measure = measure_and_learn
    return result


def learn_from_costs(context: Context, plan: Plan, costs: Costs) -> None:
    """Correct a plan's cardinality estimate with the row count that EXPLAIN ANALYZE has measured."""
    if (estimate := plan.estimate) is not None:
        _learn(
            context, estimate, costs.rows if estimate.counted is CardinalitySource.RESULT else costs.groups
        )


def _learn(context: Context, estimate: Estimate, rows: int | None) -> None:
    """Record the actual row count for an estimate, and evict the plans based on it if they need replanning."""
    if rows is not None and context.gateway.statistics.estimates.learn(estimate, rows):
        shared_plans(context.gateway).forget(estimate.question)
