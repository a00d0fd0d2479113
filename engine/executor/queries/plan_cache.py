"""The plan cache keeps the planner's results for all sessions: routes by shape, and whole plans by text.

A route omits only the values of literals and parameters, and is evaluated again for those each time.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...gateway.catalog_cache import ShapePart, per_catalog_version
from ...gateway.gateway import Gateway
from ...gateway.settings.setting_macros import READER
from ...lazy import regex
from ...parser.fingerprint import fingerprint

if TYPE_CHECKING:
    from ...planner.cache import PlanCache
    from ...planner.planner import RoutedShape

_READS_SETTING = regex(rf"(?i)current_setting|{READER}")

ROUTE = ShapePart["RoutedShape"]()
GROUP_ROUTE = ShapePart["RoutedShape"]()
"""The placements of this route are replication groups, and not local shards."""


@per_catalog_version
def shared_plans(_gateway: Gateway) -> PlanCache:
    """Return the whole plans that a database's sessions share."""
    from ...planner.cache import PlanCache  # Imported lazily: it needs sqlglot.

    return PlanCache()


def keep_route(gateway: Gateway, part: ShapePart[RoutedShape], sql: str, route: RoutedShape) -> None:
    """Cache a query's route for all that differ only in their literals, unless one of its constants is ambiguous.

    A query that reads a setting gets none: the literal decides whether it needs a rewrite, and the gateway's macro.
    """
    if _READS_SETTING.search(sql):
        return
    _, literals = fingerprint(sql) or (sql, ())
    if (placed := _by_slot(route, literals)) is not None:
        part.keep(gateway, sql, placed, route.catalog_version)


def _by_slot(route: RoutedShape, literals: Sequence[str]) -> RoutedShape | None:
    """Return a route whose constants refer to literals by position. Filters that cannot are left out."""
    from ...planner.literal_slots import with_slots  # Imported lazily: it needs sqlglot.

    routers = []
    for router in route.routers:
        comparisons = []
        for comparison, column, kind in router.comparisons:
            if (constants := with_slots(comparison.constants, literals)) is None:
                return None
            comparisons.append((replace(comparison, constants=constants), column, kind))
        equalities = tuple(
            (replace(comparison, constants=constants), field)
            for comparison, field in router.filter.equalities
            if (constants := with_slots(comparison.constants, literals)) is not None
        )
        selected = replace(router.filter, equalities=equalities)
        routers.append(replace(router, comparisons=tuple(comparisons), filter=selected))
    return replace(route, routers=tuple(routers))
