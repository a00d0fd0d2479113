"""Completes the row estimates of `duckdb_tables()` and `pg_class` with the rows that DuckDB's catalog lacks.

Those are pending rows, and the rows of distributed tables. Nothing is flushed. DuckDB's own count prevails once it is
higher, so a flush after the refresh makes no row count twice.
"""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from ...adapter import duck
from ...gateway.introspection.user_catalog import row_counts_sql

if TYPE_CHECKING:
    from ...catalog.model import Key
    from ...gateway.gateway import Gateway

_published: WeakKeyDictionary[duck.Connection, dict[Key, int]] = WeakKeyDictionary()
"""These counts were last given to each DuckDB instance."""
_publishing = threading.Lock()


def refresh_row_counts(gateway: Gateway) -> None:
    """Bring the estimates up to date for a statement that is about to read them. Raises errors.Error."""
    counts = _with_pending_rows(gateway)
    if gateway.catalog.grouped:
        from .distributed import distributed_row_counts  # Imported lazily: few databases have groups.

        counts |= distributed_row_counts(gateway)
    with _publishing:
        if counts != _published.get(instance := gateway.instance, {}):
            with gateway.internal_connection() as connection:
                duck.execute(connection, row_counts_sql(counts))
            _published[instance] = counts


def _with_pending_rows(gateway: Gateway) -> dict[Key, int]:
    """Return the estimated row count of each local table that has pending rows."""
    stores = list(gateway.transactions.stores.values())
    pending = {key for store in stores for key in store.memtable.tables}
    return {
        table.key: sum(gateway.statistics.rows(table, shard) for shard in range(len(table.placements)))
        for table in filter(None, map(gateway.catalog.tables.get, pending))
    }
