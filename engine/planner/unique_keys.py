"""Key values are extracted from conditions on a unique key that does not include the shard key.

If values are returned, every matching row has one of them. `gateway/constraints/locator.py` finds their shards.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product
from math import prod
from typing import Any

from ..catalog.objects import Table, UniqueKey
from ..sharding.strategy import OneOf
from ..types import Parameters, fold
from .comparison import Comparison, Operator

MAX_LOOKUP_VALUES = 64

ColumnComparison = tuple[Comparison, str, str]
"""This is a comparison with its column's name and type."""


def matched_unique_key(
    table: Table, comparisons: Sequence[Comparison]
) -> tuple[UniqueKey, tuple[ColumnComparison, ...]] | None:
    """Return a unique key without the shard key whose columns are all fixed by `=` or IN, and those comparisons.

    Return None if the table has no such key.
    """
    if not (keys := table.global_keys):
        return None
    equal = {
        fold(comparison.column): comparison
        for comparison in reversed(comparisons)
        if comparison.operator is Operator.IN
    }
    kinds = {column.name: column.type for column in table.columns}
    for key in keys:
        if key.is_plain and all(fold(name) in equal for name in key.columns):
            return key, tuple((equal[fold(name)], name, kinds[name]) for name in key.columns)
    return None


def lookup_values(
    comparisons: Sequence[ColumnComparison], parameters: Parameters, literals: Sequence[str] | None = None
) -> list[tuple[Any, ...]] | None:
    """Return every key tuple that `=` and IN comparisons on a unique key allow, or None if uncertain or too many."""
    columns = []
    for comparison, _, kind in comparisons:
        predicate = comparison.predicate(kind, parameters, literals)
        if not isinstance(predicate, OneOf):
            return None
        columns.append(predicate.values)
    return list(product(*columns)) if prod(map(len, columns)) <= MAX_LOOKUP_VALUES else None
