"""Conditions that name rows by a unique key without the shard key: which values they leave.

Promises: if values are told, every row that satisfies the conditions has one of them.
Leaves to others: which shards have them (`gateway/constraints/locator.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product
from math import prod
from typing import Any

from ..catalog.model import Table, UniqueKey
from ..sharding.strategy import OneOf
from ..types import Parameters
from .comparison import Comparison, Operator

MOST_VALUES = 64

OfColumn = tuple[Comparison, str, str]
"""A comparison, with the name and the type of its column."""


def named_key(
    table: Table, comparisons: Sequence[Comparison]
) -> tuple[UniqueKey, tuple[OfColumn, ...]] | None:
    """A unique key of which each column is said to equal constants, and these comparisons."""
    if not (keys := table.global_keys):
        return None
    equal = {one.column.lower(): one for one in reversed(comparisons) if one.operator is Operator.IN}
    kinds = {column.name: column.type for column in table.columns}
    for key in keys:
        if key.is_plain and all(name.lower() in equal for name in key.columns):
            return key, tuple((equal[name.lower()], name, kinds[name]) for name in key.columns)
    return None


def named_values(
    comparisons: Sequence[OfColumn], parameters: Parameters, literals: Sequence[str] | None = None
) -> list[tuple[Any, ...]] | None:
    """The values of the key, of its types; None if they are not certain, or many."""
    columns = []
    for comparison, _, kind in comparisons:
        predicate = comparison.predicate(kind, parameters, literals)
        if not isinstance(predicate, OneOf):
            return None
        columns.append(predicate.values)
    return list(product(*columns)) if prod(map(len, columns)) <= MOST_VALUES else None
