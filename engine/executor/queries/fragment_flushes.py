"""A group flushes before the snapshot of a distributed query if the query's overlays would cost more.

A fragment cannot choose as a local query does (`snapshot_reads.py`), because its snapshot is taken together with those
of other groups, before it is sent. The group therefore remembers what the fragments of each ticket's shape have cost.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress

from ...cache import BoundedCache
from ...catalog.objects import Table
from ...errors import OperationalError
from ...gateway.catalog_cache import SHAPES_MAX, per_catalog_version
from ...gateway.gateway import Gateway
from ...node_requests import Ticket
from ...storage.flush_reason import FlushReason
from ...storage.write_set import TableKey
from .overlay_costs import OverlayCosts


@per_catalog_version
def _costs(_gateway: Gateway) -> BoundedCache[int, dict[frozenset[TableKey], OverlayCosts]]:
    """Return the costs of the fragments of each shape, which are told apart by the tables that they read."""
    return BoundedCache(SHAPES_MAX)


def fragment_costs(gateway: Gateway, ticket: Ticket, tables: Collection[Table]) -> OverlayCosts:
    """Return the record for a fragment that reads these tables."""
    shapes = _costs(gateway)
    if (fragments := shapes.get(ticket.shape)) is None:
        fragments = shapes[ticket.shape] = {}
    return fragments.setdefault(frozenset(table.key for table in tables), OverlayCosts())


def flush_for_fragments(gateway: Gateway, ticket: Ticket) -> None:
    """Flush the shards of those fragments of a query that should be faster that way. This waits for no checkpoint."""
    tables, stores = gateway.catalog.tables, gateway.transactions.stores
    for keys, costs in list(_costs(gateway).get(ticket.shape, {}).items()):
        numbers = {number for key in keys if key in tables for number in tables[key].shard_numbers}
        memtables = [stores[at].memtable for at in sorted(numbers) if stores[at].memtable.has_pending(keys)]
        flush_s = sum(memtable.flush_s for memtable in memtables)
        # Queries queue at their coordinators, from where one will follow each that runs here.
        if memtables and costs.prefers_flush(flush_s, gateway.admission.load):
            costs.note_flush()
            with suppress(OperationalError):  # The overlay has the rows that could not be flushed.
                gateway.transactions.supervisor.check()
                for memtable in memtables:
                    memtable.flush(FlushReason.QUERY, waits=False)
