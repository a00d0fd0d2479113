"""These patches of the planner's statistics give small tables the plans of large ones."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from math import prod
from random import Random
from typing import Any
from unittest.mock import patch

from duckraft.engine.executor.queries.sampling import Samples
from duckraft.engine.planner.plan import ExchangeKind


@contextmanager
def misestimated(seed: int) -> Iterator[None]:
    """Patch in random statistics, so that small tables get the plans of large ones. The plan cache is bypassed."""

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
    """Patch in the given row counts by table and distinct counts by column. The plan cache is bypassed."""
    with patch.multiple(
        Samples,
        rows=lambda _, table: rows[table.name],
        size_classes=lambda _: object(),
        selectivity=lambda *_: None,
        distinct=lambda _self, _table, values, _: prod(distinct[one.strip('"')] for one in values),
    ):
        yield


JOINS = (ExchangeKind.BROADCAST, ExchangeKind.REPARTITION, ExchangeKind.KEYS)


def favoring(kind: ExchangeKind):
    """Patch the statistics so that a two-table join uses this kind of exchange. A reduction also needs a filter."""

    def rows(samples: Samples, table: Any) -> int:
        first = min(one.name for one in (table, *samples._tables) if one is table or not one.is_reference)
        return (
            1000 if table.is_reference or (kind is ExchangeKind.BROADCAST and table.name != first) else 10**9
        )

    return patch.multiple(
        Samples,
        rows=rows,
        selectivity=lambda *_: 0.01 if kind is ExchangeKind.KEYS else 1.0,
        distinct=lambda self, table, *_: rows(self, table),
    )
