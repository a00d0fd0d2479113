"""The plan cache: statements that are known are not parsed again.

Two things are kept: by shape, how statements that went to one shard find their shard; by text, and by the types of
the parameters and the shards that these need, whole plans.
Promises: bounded; an entry is good for one catalog version only; what is found here is what planning anew would give. A
shape leaves out only values of literals and parameters, and routing is worked out for those each time.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

from ..cache import BoundedCache
from ..catalog.model import Table, UniqueKey
from ..parser.fingerprint import fingerprint, literal_value
from ..storage.row_writes import RowFilter
from ..types import Parameters
from .comparison import Comparison, Constant
from .plan import Plan
from .planner import Planned, RoutedShape
from .route import RefRouter
from .unique_keys import named_values

CAPACITY = 1024
LONGEST_TEXT = 65_536
"""Characters; longer statements are seldom sent twice, and their plans are large."""


def plan_key(text: str, parameters: Parameters) -> str | None:
    """Under what a plan is kept that depends on the types of its parameters, but not on their values.

    None if the types cannot be told: DuckDB gives a value the narrowest type that holds it.
    """
    if parameters is None:
        return text
    values = list(parameters.items()) if isinstance(parameters, Mapping) else list(enumerate(parameters))
    kinds = [(name, _kind(value)) for name, value in values]
    return None if any(kind is None for _, kind in kinds) else f"{text}\0{kinds}"


def _kind(value: object) -> str | None:
    if isinstance(value, int) and not isinstance(value, bool):
        bits = next((bits for bits in (31, 63) if -(1 << bits) <= value < 1 << bits), None)
        return None if bits is None else f"int{bits}"  # Wider ones are of several types.
    if isinstance(value, Decimal):
        _, digits, exponent = value.as_tuple()
        return f"Decimal({len(digits)},{exponent})"
    if value is None or isinstance(value, (bool, float, str, bytes, date, datetime, time, timedelta, UUID)):
        aware = getattr(value, "tzinfo", None) is not None
        return f"{type(value).__name__}{' with time zone' if aware else ''}"
    return None


class PlanCache:
    """Routed shapes and whole plans, the least recently kept leaving first. Safe for threads."""

    def __init__(self, capacity: int = CAPACITY) -> None:
        self._shapes: BoundedCache[str, RoutedShape] = BoundedCache(capacity)
        self._plans: BoundedCache[str, Plan] = BoundedCache(capacity)
        self._routers: BoundedCache[str, tuple[int, tuple[RefRouter, ...]]] = BoundedCache(capacity)
        self._has_unique_keys = False

    def __len__(self) -> int:
        return len(self._shapes)

    def shard(self, text: str, parameters: Parameters, catalog_version: int) -> int | None:
        """The shard of the database that has everything this statement needs; None if that is not known here."""
        found = self.routed_shape(text, catalog_version)
        return None if found is None else found[0].shard(parameters, found[1])

    def routed_shape(self, text: str, catalog_version: int) -> tuple[RoutedShape, Sequence[str]] | None:
        """Return how statements of this shape are routed, and the literals of this one."""
        if not self._shapes or len(text) > LONGEST_TEXT or (found := fingerprint(text)) is None:
            return None
        shape = self._shapes.get(found[0])
        return None if shape is None or shape.catalog_version != catalog_version else (shape, found[1])

    def route(
        self, text: str, parameters: Parameters, catalog_version: int
    ) -> tuple[int, list[RowFilter]] | None:
        """Return `shard`, with the rows that the statement may read there."""
        shape, literals = self.routed_shape(text, catalog_version) or (None, ())
        if shape is None or (shard := shape.shard(parameters, literals)) is None:
            return None
        return shard, [one.filter.bind(parameters, literals) for one in shape.routers]

    def by_unique_key(
        self, text: str, parameters: Parameters, catalog_version: int
    ) -> tuple[Table, UniqueKey, list[tuple[Any, ...]]] | None:
        """The unique key by which a statement names its rows, and the values; None if that is not known here."""
        if not self._has_unique_keys or len(text) > LONGEST_TEXT:
            return None
        found = fingerprint(text)
        shape = None if found is None else self._shapes.get(found[0])
        if found is None or shape is None or shape.unique is None or shape.catalog_version != catalog_version:
            return None
        values = named_values(shape.routers[0].comparisons, parameters, found[1])
        return None if values is None else (shape.routers[0].table, shape.unique, values)

    def keep(self, text: str, shape: RoutedShape) -> None:
        """Remember how `text` was routed, if each constant of its routing can be found in the text again."""
        found = fingerprint(text) if len(text) <= LONGEST_TEXT else None
        if found is None:
            return
        placed = _with_slots(shape, found[1])
        if placed is None:
            return
        self._shapes[found[0]] = placed
        if shape.unique is not None:
            self._has_unique_keys = True

    def plan(self, key: str, parameters: Parameters, catalog_version: int) -> Plan | None:
        """The plan that is kept under this key for values that need the same shards, if it is still good."""
        if parameters is not None:
            version, routers = self._routers.get(key, (None, ()))
            if version != catalog_version:  # Those of another layout would find the plan of another key.
                return None
            key = _with_shards(key, routers, parameters)
        plan = self._plans.get(key)
        return plan if plan is not None and plan.catalog_version == catalog_version else None

    def keep_plan(self, key: str, parameters: Parameters, planned: Planned) -> None:
        """Remember a plan under the key that `plan_key` gave."""
        if len(key) > LONGEST_TEXT:
            return
        if parameters is not None:
            self._routers[key] = (planned.plan.catalog_version, planned.routers)
            key = _with_shards(key, planned.routers, parameters)
        self._plans[key] = planned.plan

    def forget(self, question: str) -> None:
        """Drop the plans that were chosen by an estimate which has proved wrong."""
        self._plans.discard_if(lambda plan: plan.estimate is not None and plan.estimate.question == question)

    def clear(self) -> None:
        """Forget everything."""
        self._shapes.clear()
        self._plans.clear()
        self._routers.clear()


def _with_shards(key: str, routers: Sequence[RefRouter], parameters: Parameters) -> str:
    return f"{key}\0{[router.shards(parameters) for router in routers]}"


def _with_slots(shape: RoutedShape, literals: Sequence[str]) -> RoutedShape | None:
    """`shape` with each literal constant tied to its place among `literals`; None if a place is not certain."""
    values = [literal_value(literal) for literal in literals]
    routers: list[RefRouter] = []
    for router in shape.routers:
        comparisons: list[tuple[Comparison, str, str]] = []
        for comparison, column, kind in router.comparisons:
            if (placed := _placed(comparison, values)) is None:
                return None
            comparisons.append((placed, column, kind))
        equalities = tuple(
            (known, field) for one, field in router.filter.equalities if (known := _placed(one, values))
        )
        routers.append(
            replace(
                router, comparisons=tuple(comparisons), filter=replace(router.filter, equalities=equalities)
            )
        )
    return replace(shape, routers=tuple(routers))


def _placed(comparison: Comparison, values: Sequence[Any]) -> Comparison | None:
    constants: list[Constant] = []
    for constant in comparison.constants:
        if constant.parameter is None and not isinstance(constant.literal, bool | None):
            places = [
                index
                for index, value in enumerate(values)
                if type(value) is type(constant.literal) and value == constant.literal
            ]
            if len(places) != 1:
                return None
            constant = replace(constant, slot=places[0])
        constants.append(constant)
    return replace(comparison, constants=tuple(constants))
