"""The distributed planner turns DuckDB's bound plan into fragments for the groups and the coordinator's merge SQL."""

from __future__ import annotations

from dataclasses import replace

from ...types import Parameters
from ..plan import Plan
from .decorrelation import decorrelate
from .distribution import Distribution
from .environment import ExchangeContext
from .expressions import ColumnFactory
from .fragments import build_fragments
from .operators import UnsupportedError
from .pruning import prune
from .pushdown import push_filters
from .reader import read_query


def plan_bound(sql: str, parameters: Parameters, exchanges: ExchangeContext, catalog_version: int) -> Plan:
    """Bind a query in DuckDB and distribute its plan. Raises UnsupportedError."""
    environment, columns = exchanges.environment, ColumnFactory()
    exported = environment.export(sql, parameters)
    try:
        query = push_filters(read_query(exported, environment, columns))
        if query.ctes:
            query = push_filters(decorrelate(query))
        distribution = Distribution(prune(query), environment, exchanges.statistics, columns)
        distributed = prune(distribution.distributed())
        estimator = distribution.planning.estimator if exchanges.with_estimates else None
        plan = build_fragments(distributed, environment, catalog_version, estimator)
        return replace(plan, needs_statistics=distribution.planning.needs_statistics)
    except RecursionError:
        raise UnsupportedError("the query is nested too deeply") from None
