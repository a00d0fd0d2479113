"""The true numbers of rows that a plan was chosen by, where running it tells them anyway.

Promises: nothing is run, profiled or read for it. Only whole counts are taken, never those of rows that were left.
Leaves to others: what is made of them (`planner/estimates.py`).
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from ...gateway.results.result import Result
from ...planner.estimates import Counted, Estimate
from ..context import Context

if TYPE_CHECKING:
    from ...planner.costs import Costs
    from ...planner.plan import Plan


def learn_from_run(context: Context, plan: Plan, result: Result) -> Result:
    """Learn from a plan that has just been started, and from its result once that is read. Returns this."""
    execution = context.execution
    estimate, measure = plan.estimate, execution.measure
    if estimate is None:
        return result
    if estimate.counted is Counted.RESULT:
        result.on_counted = partial(_learn, context, estimate)
    elif measure is not None:

        def measure_and_learn() -> Costs:
            measured = measure()
            _learn(context, estimate, measured.groups)
            return measured

        execution.measure = measure_and_learn
    return result


def learn_from_costs(context: Context, plan: Plan, costs: Costs) -> None:
    """Learn from what EXPLAIN ANALYZE has measured."""
    if (estimate := plan.estimate) is not None:
        _learn(context, estimate, costs.rows if estimate.counted is Counted.RESULT else costs.groups)


def _learn(context: Context, estimate: Estimate, rows: int | None) -> None:
    if rows is not None and context.gateway.statistics.estimates.learn(estimate, rows):
        context.plans.forget(estimate.question)
