"""A client can look up which node owns each shard key, so that it can send statements there directly.

A key's *owner* is the node that runs the primary of its replication group. Any node can coordinate any statement, so an
outdated route only costs time. A result could differ only through the state of the session, of which `state_digest`
lets the client compare two. `duckraft.proxy.client.direct` follows the routes.
"""

from __future__ import annotations

import hashlib
import time
from typing import TYPE_CHECKING, Any

from ...catalog.distributed import ByGroup
from ...dml.pinned_keys import PinnedRows
from ...dml.shapes import write_shape
from ...errors import Error
from ...executor.catalog_names import catalog_names
from ...executor.queries.plan_cache import GROUP_ROUTE
from ...executor.remote.forwarded_settings import settings_with_role
from ...gateway.catalog_cache import per_catalog_version
from ...gateway.schema.columns import sequence_defaults
from ...parser.consistency import Consistency
from ...version import __version__
from .addresses import addresses, is_local_client

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...executor.context import Context
    from ...gateway.gateway import Gateway

_ADDRESSES_TTL_S = 10.0


def state_digest(context: Context, cluster_id: str) -> str | None:
    """Return a text that is equal for two sessions in which routed statements have the same effect.

    Return None if no other session can stand in for this one. An open transaction is left to the caller.
    """
    gateway, settings, at_primary = context.gateway, context.settings, context.nodes.at_primary
    transactions = context.connections.transactions
    if (
        not gateway.catalog.grouped
        or context.nodes.reads.consistency is not Consistency.STRONG
        or context.temporaries.may_affect_statements
        or not context.plans_are_shared
        # A session that loses its locks must learn that before its next write.
        or at_primary.locks
        or at_primary.has_lost_locks
        or transactions.shared.locks.held(transactions.session)
        or has_connection_limit(context)
    ):
        return None
    state = (
        (cluster_id, __version__, gateway.catalog.version, time.tzname, gateway.access.allow_files),
        (gateway.settings.own, gateway.settings.duckdb, gateway.settings.emulated),
        (
            context.client.identity,
            context.client.role,
            context.security.values,
            transactions.default_read_only,
        ),
        (settings.own, settings.emulated, settings.search_path, settings_with_role(context.session)),
    )
    return hashlib.blake2b(repr(state).encode(), digest_size=16).hexdigest()


def has_connection_limit(context: Context) -> bool:
    """Return whether further connections would count against a limit of the session's user."""
    role = context.gateway.access.rules.find(context.client.user) if context.client.user else None
    return role is not None and role.connection_limit is not None


def route_of(context: Context, sql: str) -> dict[str, Any]:
    """Return as JSON where statements of one shape have their shard key, and who owns it, or {} if that is unknown."""
    pinned = _pinned_keys(context.gateway, sql)
    if pinned is None or not isinstance(strategy := pinned.table.strategy, ByGroup):
        return {}
    key: list[dict[str, int | str]] = []
    for choice in pinned.rows[0]:
        if not choice.constants or (constant := choice.constants[0]).negated:
            return {}
        if constant.parameter is not None:
            key.append({"parameter": constant.parameter})
        elif constant.slot is not None:
            key.append({"literal": constant.slot})
        else:
            return {}
    try:
        nodes = owners_of(context, pinned.table)
    except Error:  # The client's statement has succeeded, and must be reported so.
        return {}
    # A later read from a replica must catch up with what the client does on the primaries from now on.
    context.nodes.in_groups().used_last.update(dict.fromkeys(pinned.table.groups))
    cluster, known = context.gateway.cluster, recent_addresses(context)
    found = [None if cluster is None or node == cluster.node else known.get(node) for node in nodes]
    return {
        "key": key,
        "strategy": strategy.parts.to_json(),
        "owners": [found[at] for at in strategy.numbers],
    }


def _pinned_keys(gateway: Gateway, sql: str) -> PinnedRows | None:
    """Return the shard keys in the cached plan of a statement that one group runs as it is written, or None."""
    if (write := write_shape(gateway, sql)) is not None:
        # The session remembers the values that it draws, for `currval`.
        draws = catalog_names(gateway).may_advance(sql) or sequence_defaults(gateway, write[0].table, ())
        return write[0].pinned if isinstance(write[0].pinned, PinnedRows) and not draws else None
    query = GROUP_ROUTE.find(gateway, sql)
    for router in () if query is None else query[0].routers:
        table = gateway.placed.tables.get(router.table.key)
        if table and (
            pinned := PinnedRows.of_conditions(table, [comparison for comparison, _, _ in router.comparisons])
        ):
            return pinned
    return None


def owners_of(context: Context, table: Table) -> list[str]:
    """Return the last known owner of each of a table's groups, or "" for one that is down. Raises errors.Error."""
    return [next(iter(context.nodes.in_groups().replicas(group)), "") for group in table.groups]


@per_catalog_version
def _cached_addresses(_gateway: Gateway) -> dict[bool, tuple[float, dict[str, str]]]:
    """Return the nodes' addresses with their expiry time, for remote and for local clients."""
    return {}


def recent_addresses(context: Context) -> dict[str, str]:
    """Return `addresses` from a cache, since finding them takes a request to every node."""
    cache, is_local = _cached_addresses(context.gateway), is_local_client(context)
    if is_local not in cache or cache[is_local][0] < time.monotonic():
        cache[is_local] = time.monotonic() + _ADDRESSES_TTL_S, addresses(context)
    return cache[is_local][1]
