"""Prepared point queries that a server's event loop answers from memory, without a worker thread.

Promises: `Lookup.cached` never calls DuckDB or waits for anything.
"""

from __future__ import annotations

import time
from typing import Any

from ....gateway.own_settings import FAST_PATH
from ....lazy import dataclass
from ....sql.fingerprint import lately
from ....transactions.row_cache import INEXACT
from ....transactions.write_set import UNKNOWN
from ....types import Row
from ...context import Context
from .compiler import PointPlan
from .plans import PointPlans
from .values import UnsupportedError


@dataclass(frozen=True, slots=True)
class Lookup:
    """A query by primary key alone, whose result depends on no setting. Good for one version of the catalog."""

    plan: PointPlan
    catalog_version: int

    def cached(self, context: Context, parameters: list[Any]) -> list[Row] | None:
        """The result for a session outside of a transaction; None if the query has to be executed."""
        gateway, catalog, plan = context.gateway, context.gateway.catalog, self.plan
        if (
            catalog.version != self.catalog_version
            or catalog.uncommitted
            or catalog.pending
            or catalog.resharding.closed
        ):
            return None
        if (
            not context.plans_are_shared
            or context.has_own_state
            or context.own_settings.get(FAST_PATH, "on") != "on"
        ):
            return None
        is_current = gateway.cluster is None or context.reads.is_met(gateway.cluster)
        if not is_current or not gateway.transactions.gate.quiet:
            return None
        try:
            arguments = [*parameters, time.time()]
            key = tuple([value(arguments, ()) for value in plan.rows[0]])
            number, _ = plan.table.place(key)
        except UnsupportedError:
            return None
        row = gateway.transactions.stores[number].memtable.get(plan.table.layout, key)
        if row is UNKNOWN or row is INEXACT or gateway.catalog is not catalog:
            return None
        return [] if row is None else [tuple([row[at] for at in plan.output])]


def find_lookup(context: Context, sql: str, version: int) -> Lookup | None:
    """A query that DuckDB has run, as a lookup. version: of the catalog that permitted it. Raises errors.Error."""
    found = lately(sql)
    plan = found and context.gateway.shared(PointPlans).find(*found)
    if not found or not plan or plan.verb != "SELECT" or plan.filters or plan.is_zoned:
        return None
    return Lookup(plan, version) if plan.fixed == dict(enumerate(found[1])) else None
