"""The plan cache avoids parsing and planning repeated queries that have no cached route to a single shard.

A plan is cached by its text, its parameter types, and the shards that the parameter values select. The cache is
bounded, each entry is valid for one catalog version, and a hit equals what planning again would give.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from uuid import UUID

from ..cache import BoundedCache
from ..types import Parameters
from .plan import Plan
from .planner import Planned
from .route import RefRouter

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
    """`PlanCache` stores whole plans, and evicts the oldest first. It is thread-safe."""

    def __init__(self, capacity: int = CAPACITY) -> None:
        self._plans: BoundedCache[str, Plan] = BoundedCache(capacity)
        self._routers: BoundedCache[str, tuple[int, tuple[RefRouter, ...]]] = BoundedCache(capacity)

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
        self._plans.clear()
        self._routers.clear()


def _with_shards(key: str, routers: Sequence[RefRouter], parameters: Parameters) -> str:
    """Extend a plan cache key with the shards that the parameter values select for each table."""
    return f"{key}\0{[router.shards(parameters) for router in routers]}"
