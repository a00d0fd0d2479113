"""Checks of distributed plans: that they are used, and that they are right whatever the estimates say."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from math import prod
from random import Random
from typing import Any
from unittest.mock import patch

from duckraft.engine.cluster.distributed.queries.sampling import Samples
from duckraft.engine.planner.plan import Plan
from duckraft.engine.planner.tier import Tier
from tests.engine.cluster.distributed.both import Both


@contextmanager
def misestimated(seed: int) -> Iterator[None]:
    """Arbitrary statistics, so that small tables get the plans of large ones. No plan is found in the cache."""

    def draw(*question: object) -> float:
        return Random(repr((seed, question))).random()

    def rows(_: Samples, table: Any) -> int:
        return round(10 ** (1 + 8 * draw(table.name)))

    with patch.multiple(
        Samples,
        rows=rows,
        size_classes=lambda _: object(),
        selectivity=lambda _, table, condition: draw(table.name, condition) ** 6,
        distinct=lambda self, table, values, _: rows(self, table) ** draw(table.name, values) ** 0.3,
    ):
        yield


@contextmanager
def estimated(rows: Mapping[str, int], distinct: Mapping[str, int]) -> Iterator[None]:
    """These rows by table, and distinct values by column. No plan is found in the cache."""
    with patch.multiple(
        Samples,
        rows=lambda _, table: rows[table.name],
        size_classes=lambda _: object(),
        selectivity=lambda *_: None,
        distinct=lambda _self, _table, values, _: prod(distinct[one.strip('"')] for one in values),
    ):
        yield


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
