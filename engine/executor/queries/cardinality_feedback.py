"""The true numbers of rows that a plan was chosen by, where running it tells them anyway.

Promises: nothing is run, profiled or read for it. Only whole counts are taken, never those of rows that were left.
Leaves to others: what is made of them (`planner/estimates.py`).
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING

from ...gateway.results.result import Result
from ...monitoring.recorder import recorded
from ...planner.estimates import Counted, Estimate
from ..context import Context

if TYPE_CHECKING:
    from ...planner.costs import Cost, Costs
    from ...planner.plan import Plan


def learn_from_run(context: Context, plan: Plan, result: Result) -> Result:
    """Learn from a plan that has just been started, and from its result once that is read. Returns this."""
    execution = context.execution
    if costs := recorded():
        _learn_from_streams(context, plan, costs)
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


def learn_from_costs(context: Context, plan: Plan, costs: Costs, *, is_streamed: bool) -> None:
    """Learn from what EXPLAIN ANALYZE has measured."""
    if is_streamed:
        _learn_from_streams(context, plan, costs.fragments)
    if (estimate := plan.estimate) is not None:
        _learn(context, estimate, costs.rows if estimate.counted is Counted.RESULT else costs.groups)


def _learn_from_streams(context: Context, plan: Plan, costs: Mapping[str, Mapping[int, Cost]]) -> None:
    """Moves are read once and to their end before the merge begins; so are fragments, if there are several."""
    fragments = plan.fragments()
    whole = [one for one in plan.all_fragments() if len(fragments) > 1 or one not in fragments]
    for fragment in whole:
        if fragment.estimate is not None and (by_shard := costs.get(fragment.name)):
            _learn(context, fragment.estimate, sum(cost.rows for cost in by_shard.values()))


def _learn(context: Context, estimate: Estimate, rows: int | None) -> None:
    if rows is not None and context.gateway.statistics.estimates.learn(estimate, rows):
        context.plans.forget(estimate.question)
