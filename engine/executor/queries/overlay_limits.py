"""Recognizes the few queries that must flush pending rows, because an overlay would give them a wrong result."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...gateway.catalog_cache import ShapePart, while_unchanged
from ...gateway.connections.referenced_names import name_matcher
from ...gateway.default_database import HOME
from ...storage.flush_reason import FlushReason

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from ..context import Context

_MAY_RECURSE = ShapePart[bool]()


def may_overlay(context: Context, sql: str) -> bool:
    """Return whether a query may read pending rows through an overlay.

    In a recursive CTE, DuckDB 2.0 gets a LIMIT or EXISTS wrong over a UNION ALL, which an overlay is.
    """
    gateway = context.gateway
    return context.connections.snapshots.may_overlay and not _MAY_RECURSE.cached(
        gateway, sql, lambda: name_matcher(sql, gateway.catalog)("recursive")
    )


def flush_for_attached(context: Context, sql: str) -> None:
    """Flush if a query may name an attached database, whose views and macros may read tables that no plan lists.

    Raises errors.Error.
    """
    gateway = context.gateway
    attached = _attached(gateway) if gateway.has_foreign_functions else ()
    if attached and any(map(name_matcher(sql, gateway.catalog), attached)):
        gateway.transactions.flush_memtables(reason=FlushReason.QUERY)


@while_unchanged(lambda gateway: gateway.names_epoch)
def _attached(gateway: Gateway) -> set[str]:
    """Return the lowercase names of the databases besides duckraft's own."""
    return gateway.attached_databases() - {HOME, "system", "temp"}
