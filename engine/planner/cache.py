"""The plan cache avoids parsing and planning repeated statements.

Single-shard routes are cached by statement shape. Whole plans are cached by text, parameter types, and the shards that
the parameter values select.

The cache is bounded, each entry is valid for one catalog version, and a hit equals what planning again would give. A
shape omits only literal and parameter values, and routing is reevaluated for those each time.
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
from .unique_keys import lookup_values

CAPACITY = 1024
MAX_CACHED_LENGTH = 65_536
"""Statements with more characters rarely repeat, and their plans are large."""


def plan_key(text: str, parameters: Parameters) -> str | None:
    """Return the cache key for a plan that depends on parameter types but not values.

    The result is None if a type is uncertain; DuckDB gives each value the narrowest type that holds it.
    """
    if parameters is None:
        return text
    values = list(parameters.items()) if isinstance(parameters, Mapping) else list(enumerate(parameters))
    kinds = [(name, _parameter_type(value)) for name, value in values]
    return None if any(kind is None for _, kind in kinds) else f"{text}\0{kinds}"


def _parameter_type(value: object) -> str | None:
    """Return a label for the type that DuckDB gives a parameter value, for cache keys, or None if uncertain."""
    if isinstance(value, int) and not isinstance(value, bool):
        bits = next((bits for bits in (31, 63) if -(1 << bits) <= value < 1 << bits), None)
        return None if bits is None else f"int{bits}"  # Wider integers map to several types.
    if isinstance(value, Decimal):
        _, digits, exponent = value.as_tuple()
        return f"Decimal({len(digits)},{exponent})"
    if value is None or isinstance(value, (bool, float, str, bytes, date, datetime, time, timedelta, UUID)):
        aware = getattr(value, "tzinfo", None) is not None
        return f"{type(value).__name__}{' with time zone' if aware else ''}"
    return None


class PlanCache:
    """`PlanCache` stores routed shapes and whole plans, and evicts the oldest first. It is thread-safe."""

    def __init__(self, capacity: int = CAPACITY) -> None:
        self._shapes: BoundedCache[str, RoutedShape] = BoundedCache(capacity)
        self._plans: BoundedCache[str, Plan] = BoundedCache(capacity)
        self._routers: BoundedCache[str, tuple[int, tuple[RefRouter, ...]]] = BoundedCache(capacity)
        self._has_unique_keys = False

    def __len__(self) -> int:
        return len(self._shapes)

    def shard(self, text: str, parameters: Parameters, catalog_version: int) -> int | None:
        """Return the one database shard that can answer a statement, or None if the cache does not know one."""
        found = self.routed_shape(text, catalog_version)
        return None if found is None else found[0].shard(parameters, found[1])

    def routed_shape(self, text: str, catalog_version: int) -> tuple[RoutedShape, Sequence[str]] | None:
        """Return the routing rule cached for a statement's fingerprint, with the statement's literals, or None."""
        if not self._shapes or len(text) > MAX_CACHED_LENGTH or (found := fingerprint(text)) is None:
            return None
        shape = self._shapes.get(found[0])
        return None if shape is None or shape.catalog_version != catalog_version else (shape, found[1])

    def route(
        self, text: str, parameters: Parameters, catalog_version: int
    ) -> tuple[int, list[RowFilter]] | None:
        """Return the one shard that can answer a statement and its row filter per table, or None if not cached."""
        shape, literals = self.routed_shape(text, catalog_version) or (None, ())
        if shape is None or (shard := shape.shard(parameters, literals)) is None:
            return None
        return shard, [one.filter.bind(parameters, literals) for one in shape.routers]

    def by_unique_key(
        self, text: str, parameters: Parameters, catalog_version: int
    ) -> tuple[Table, UniqueKey, list[tuple[Any, ...]]] | None:
        """Return the table, unique key and key values that select a statement's rows, or None if not cached."""
        if not self._has_unique_keys or len(text) > MAX_CACHED_LENGTH:
            return None
        found = fingerprint(text)
        shape = None if found is None else self._shapes.get(found[0])
        if found is None or shape is None or shape.unique is None or shape.catalog_version != catalog_version:
            return None
        values = lookup_values(shape.routers[0].comparisons, parameters, found[1])
        return None if values is None else (shape.routers[0].table, shape.unique, values)

    def keep(self, text: str, shape: RoutedShape) -> None:
        """Cache a statement's shard routing, for reuse by statements that differ only in their literals.

        Nothing is cached unless each routing constant can be located in the text unambiguously.
        """
        found = fingerprint(text) if len(text) <= MAX_CACHED_LENGTH else None
        if found is None:
            return
        placed = _with_slots(shape, found[1])
        if placed is None:
            return
        self._shapes[found[0]] = placed
        if shape.unique is not None:
            self._has_unique_keys = True

    def plan(self, key: str, parameters: Parameters, catalog_version: int) -> Plan | None:
        """Return the valid cached plan for a key and the shards that the parameters select, or None."""
        if parameters is not None:
            version, routers = self._routers.get(key, (None, ()))
            # Routers for an outdated layout would find the plan of different shards.
            if version != catalog_version:
                return None
            key = _with_shards(key, routers, parameters)
        plan = self._plans.get(key)
        return plan if plan is not None and plan.catalog_version == catalog_version else None

    def store_plan(self, key: str, parameters: Parameters, planned: Planned) -> None:
        """Cache a query plan under its key and, if it has parameters, the shards that they select.

        Skip very long keys.
        """
        if len(key) > MAX_CACHED_LENGTH:
            return
        if parameters is not None:
            self._routers[key] = (planned.plan.catalog_version, planned.routers)
            key = _with_shards(key, planned.routers, parameters)
        self._plans[key] = planned.plan

    def forget(self, estimate_key: str) -> None:
        """Drop the plans that were chosen by an estimate which has proved wrong."""
        self._plans.discard_if(
            lambda plan: plan.estimate is not None and plan.estimate.question == estimate_key
        )

    def clear(self) -> None:
        """Remove all entries."""
        self._shapes.clear()
        self._plans.clear()
        self._routers.clear()


def _with_shards(key: str, routers: Sequence[RefRouter], parameters: Parameters) -> str:
    """Extend a plan cache key with the shards that the parameter values select for each table."""
    return f"{key}\0{[router.shards(parameters) for router in routers]}"


def _with_slots(shape: RoutedShape, literals: Sequence[str]) -> RoutedShape | None:
    """Return a routing rule whose constants refer to a statement's literals by position, so that it fits other values.

    Return None if the position of a routing constant is ambiguous.
    """
    values = [literal_value(literal) for literal in literals]
    routers: list[RefRouter] = []
    for router in shape.routers:
        comparisons: list[tuple[Comparison, str, str]] = []
        for comparison, column, kind in router.comparisons:
            if (placed := _with_literal_slots(comparison, values)) is None:
                return None
            comparisons.append((placed, column, kind))
        equalities = tuple(
            (known, field)
            for one, field in router.filter.equalities
            if (known := _with_literal_slots(one, values))
        )
        routers.append(
            replace(
                router, comparisons=tuple(comparisons), filter=replace(router.filter, equalities=equalities)
            )
        )
    return replace(shape, routers=tuple(routers))


def _with_literal_slots(comparison: Comparison, values: Sequence[Any]) -> Comparison | None:
    """Return a comparison whose literals record their positions among the statement's literal `values`.

    Return None unless each occurs exactly once.
    """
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
