"""Starts a query on a snapshot that has all committed rows: with an overlay of the pending ones, or after their flush.

Its text depends on the overlay, and so comes from a *binding* (`table_bindings.py`). A query flushes only if it has no
filters, as in a transaction that has written, or if `overlay_costs.py` says so. One that has queued may share the
flush of another. Otherwise it only reports its overlay's cost to the background flusher.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING

from ...gateway.catalog_cache import ShapePart
from .overlay_costs import OverlayCosts, overlay_share_s

if TYPE_CHECKING:
    from ...adapter import duck
    from ...gateway.connections.pending_overlay import PendingOverlay
    from ...gateway.results.query_start import QueryStart
    from ...gateway.results.result import Result
    from ...storage.row_writes import Filters, RowFilter
    from ..context import Context
    from .table_bindings import Binding

_COSTS = ShapePart[OverlayCosts]()
_MAX_REPEATED_S = 0.1
"""A flush seldom overlaps a query that takes less than this, so repeating it then costs less than a transaction."""
_MAX_REPEATED_BESIDE_COMMITS_S = 0.01
"""Any commit spoils a query of several shards, and commits are ten times as frequent as flushes, or more."""


class SnapshotRead:
    """A `SnapshotRead` starts the user's query `sql` once. `prepare` sets up DuckDB's run of its bound text."""

    def __init__(
        self, context: Context, sql: str, bind: Binding, prepare: Callable[[str], QueryStart]
    ) -> None:
        self._overlay: PendingOverlay | None = None
        self._context = context
        self._sql = sql
        self._bind = bind
        self._prepare = prepare
        self._started: QueryStart
        self._text = ""
        self._run_s = 0.0

    def start(self, connection: duck.Connection, numbers: Collection[int], filters: Filters) -> Result:
        """Start the query on a snapshot of these shards, and return its result. Raises errors.Error."""
        gateway, snapshots = self._context.gateway, self._context.connections.snapshots
        execution, costs = self._context.execution, _COSTS.cached(gateway, self._sql, OverlayCosts)
        if snapshots.is_held and snapshots.overlay is not None:
            self._run(snapshots.overlay)
            return self._started.result(text=self._text)
        # A later query of the statement must see all that this one may.
        arrival, execution.arrival = execution.arrival, None
        if filters is None:
            self._read_flushed(connection, numbers)
        elif not self._read_without_overlay(connection, numbers, filters, costs, arrival):
            self._wait_for_early_flushes(numbers)
            may_repeat = self._is_cheap_to_repeat(numbers, costs) and not gateway.sequences.may_advance(
                self._sql
            )
            snapshots.overlaid_reads.read(
                numbers, filters, self._run, connection, self._give_up if may_repeat else None
            )
        overlay = self._overlay
        costs.note_run(self._run_s, is_overlaid=overlay is not None and overlay.is_used)
        if overlay is not None:
            execution.pending_rows = overlay.added_rows, overlay.replaced_rows
            self._charge(overlay)

        def close() -> None:
            snapshots.end_reading(connection)
            if overlay is not None:
                overlay.close()

        return self._started.result(text=self._text, on_close=close)

    def _read_without_overlay(
        self,
        connection: duck.Connection,
        numbers: Collection[int],
        filters: Sequence[RowFilter],
        costs: OverlayCosts,
        arrival: int | None,
    ) -> bool:
        """Run the query on a flush that it may share or does well to wait for, and return whether there was one."""
        gateway, connections = self._context.gateway, self._context.connections
        shared, tables = gateway.transactions, gateway.catalog.tables
        # With conditions on one shard, the times say more about their values than about the overlay.
        if not shared.has_pending(numbers, [read for read in filters if not read.values or len(numbers) > 1]):
            return False
        memtables = [shared.stores[number].memtable for number in numbers]
        flush_s = sum(memtable.flush_s for memtable in memtables if not memtable.is_empty)
        may_wait = costs.prefers_flush(flush_s, gateway.admission.queued) and not shared.is_flush_blocked(
            numbers
        )
        if arrival is not None and connections.transactions.current is None:
            for memtable in memtables if may_wait else ():
                memtable.wait_for_flush()
            # Statistics have pruned the other shards by their latest rows, so these must be in the same flush.
            pruned = (at for read in filters if read.table in tables for at in tables[read.table].placements)
            if connections.snapshots.overlaid_reads.read_on_cut(
                arrival, {*numbers, *pruned}, self._run, connection
            ):
                return True
        if may_wait:
            costs.note_flush()
            self._read_flushed(connection, numbers)
        return may_wait

    def _is_cheap_to_repeat(self, numbers: Collection[int], costs: OverlayCosts) -> bool:
        """Return whether running the query again, if its snapshot is spoiled, should cost less than a transaction."""
        if len(numbers) > 1 and self._context.gateway.transactions.flusher.is_active:
            return max(costs.plain_s, costs.overlaid_s) < _MAX_REPEATED_BESIDE_COMMITS_S
        return costs.overlaid_s < _MAX_REPEATED_S

    def _wait_for_early_flushes(self, numbers: Collection[int]) -> None:
        """Let the background flusher finish with any of these shards that it is about to flush, and record the wait."""
        flusher, began_s = self._context.gateway.transactions.flusher, time.monotonic()
        if sum(map(flusher.wait_for_early_flush, numbers)):
            self._context.execution.flush_wait_s = time.monotonic() - began_s

    def _charge(self, overlay: PendingOverlay) -> None:
        """Tell the background flusher what an overlay has cost, if that has kept other scans waiting."""
        gateway = self._context.gateway
        for table, number in (used := overlay.used if gateway.admission.queued else ()):
            gateway.transactions.flusher.note_overlay(table, number, overlay_share_s(self._run_s) / len(used))

    def _read_flushed(self, connection: duck.Connection, numbers: Collection[int]) -> None:
        """Flush some shards, run the query, and record any wait."""
        snapshots, stores = self._context.connections.snapshots, self._context.gateway.transactions.stores
        began_s, has_rows = time.monotonic(), not all(stores[at].memtable.is_empty for at in numbers)
        snapshots.read_on_snapshot(numbers, self._run, connection, give_up=self._give_up)
        if has_rows and not snapshots.is_held:
            self._context.execution.flush_wait_s = time.monotonic() - began_s - self._run_s

    def _run(self, overlay: PendingOverlay | None = None) -> None:
        """Bind the query and run it up to its first rows."""
        self._overlay, text = overlay, self._bind(overlay)
        self._started, self._text = self._prepare(text), text if text == self._sql else ""
        began_s = time.monotonic()
        self._started.run()
        self._run_s = time.monotonic() - began_s

    def _give_up(self) -> None:
        """Discard the rows of a run that has to be repeated."""
        self._started.give_up()
