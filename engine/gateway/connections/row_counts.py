"""Counts the committed rows of a table exactly, without a flush."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...adapter import duck
from ..shards.definitions import row_counts
from ..shards.snapshot_start import start_snapshot
from .pending_overlay import PendingOverlay

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ..gateway import Gateway


def committed_row_counts(gateway: Gateway, connection: duck.Connection, table: Table) -> list[int]:
    """Return a table's row count per shard. `connection` must be in no transaction. Raises errors.Error."""
    pending = [
        gateway.transactions.stores[number].memtable.has_pending([table.key]) for number in table.placements
    ]
    counts = zip(table.placements, pending, row_counts(connection, table), strict=True)
    return [
        _count(gateway, connection, table, number) if has_rows else stored
        for number, has_rows, stored in counts
    ]


def _count(gateway: Gateway, connection: duck.Connection, table: Table, number: int) -> int:
    """Count the stored and pending rows of one database shard, on a snapshot that fits them."""
    memtable = gateway.transactions.stores[number].memtable
    while True:
        version, catalog = memtable.version([table.key]), gateway.catalog
        with duck.cursor(connection) as reader:
            duck.begin(reader)
            start_snapshot(reader, [number])
            if memtable.fits(version):
                rows = PendingOverlay(reader, catalog, {number: version}, None).relation(table, number)
                return int(duck.rows(reader, f"SELECT system.main.count(*) FROM {rows}")[0][0])
