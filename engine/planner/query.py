"""A query as the planner knows it, once it has looked at its tables and conditions."""

from __future__ import annotations

from ..lazy import dataclass
from .analysis import Analysis, TableRef
from .conditions import Conditions
from .plan import TableRoute


@dataclass(frozen=True, slots=True)
class Query:
    """What a query reads, what its conditions say of that, and which shards each table therefore needs."""

    analysis: Analysis
    conditions: Conditions
    routes: dict[TableRef, TableRoute]
    copies_rows: bool = False
    """The rows that leave a shard are copied, so the plan should return few."""
