"""Describes single-row key lookups for the deprecated `Session.lookup`, which the engine does not use."""

from __future__ import annotations

from typing import Any

from ...catalog.objects import Table
from ...executor.context import Context
from ...lazy import dataclass
from ...parser.fingerprint import fingerprint, literal_value
from ...storage.failures import UnsupportedError
from ...storage.row_writes import type_name
from ...types import Column
from .plans import compile_plan
from .tables import PointTable
from .values import cast_to


@dataclass(frozen=True, slots=True, eq=False)
class Lookup:
    """A `Lookup` represents `SELECT columns FROM table WHERE key = $1` for one catalog version."""

    table: Table
    key: Column
    columns: tuple[Column, ...]
    catalog_version: int
    _point_table: PointTable

    def shard(self, value: Any) -> int | None:
        """Return the shard that stores the row with this key, or None if the value is not a valid key."""
        cast = cast_to(type_name(self.key.type))
        try:
            return self._point_table.place((value,))[0] if cast and cast(value) == value else None
        except UnsupportedError:
            return None


def find_lookup(context: Context, sql: str) -> Lookup | None:
    """Describe a `SELECT columns FROM table WHERE primary_key = $1`, or return None for any other statement.

    Raises errors.Error.
    """
    version, found = context.gateway.catalog.version, fingerprint(sql)
    plan = found and compile_plan(context.gateway, sql)
    if not plan or isinstance(plan, str) or plan.verb != "SELECT" or plan.parameter_count != 1:
        return None
    if plan.filters or plan.computed or plan.key_set is not None or len(plan.table.layout.key) != 1:
        return None
    literals = [*map(literal_value, found[1] if found else ())]
    try:  # LIMIT and OFFSET must leave the row whatever the parameter is.
        windows = [plan.row_set.window([parameter, *literals]) for parameter in (0, 1)]
    except UnsupportedError:
        return None
    if any(window.start or window.stop == 0 for window in windows):
        return None
    return Lookup(plan.table.table, plan.table.columns[0], tuple(plan.columns), version, plan.table)


def may_look_up(context: Context, lookup: Lookup) -> bool:
    """Return whether the state of a session allows a direct key lookup in place of its query."""
    catalog, cluster = context.gateway.catalog, context.gateway.cluster
    return (
        context.connections.transactions.explicit is None
        and context.settings.statement_timeout_s is None
        and context.plans_are_shared
        and not (context.temporaries.has_state or context.temporaries.names or context.client.role)
        and lookup.catalog_version == catalog.version
        and catalog.uncommitted is None
        and (cluster is None or context.nodes.reads.is_met(cluster))
    )
