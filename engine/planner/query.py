"""The planner's view of a query holds its analyzed tables and conditions."""

from __future__ import annotations

from ..lazy import dataclass
from .analysis import Analysis, TableRef
from .conditions import Conditions
from .plan import TableRoute


@dataclass(frozen=True, slots=True)
class Query:
    """A `Query` holds a query's table references, their conditions, and the shards that each needs."""

    analysis: Analysis
    conditions: Conditions
    routes: dict[TableRef, TableRoute]
    copies_rows: bool = False
    """The rows that leave a shard are copied, so the plan should return few."""
