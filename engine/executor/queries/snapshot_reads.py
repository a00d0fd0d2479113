"""A query starts on a snapshot that has all committed rows: with an overlay of the pending ones, or after their flush.

Its text depends on the overlay, and so comes from a *binding* (`table_bindings.py`). A query flushes only if it has no
filters, as in a transaction that has written, or if `overlay_costs.py` says so.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection
from typing import TYPE_CHECKING

from ...gateway.catalog_cache import ShapePart
from .overlay_costs import OverlayCosts

if TYPE_CHECKING:
    from ...adapter import duck
    from ...gateway.connections.pending_overlay import PendingOverlay
    from ...gateway.results.query_start import QueryStart
    from ...gateway.results.result import Result
    from ...storage.row_writes import Filters
    from ..context import Context
    from .table_bindings import Binding

_COSTS = ShapePart[OverlayCosts]()
_MAX_REPEATED_S = 0.1
"""A flush seldom overlaps a query that takes less than this, so repeating it then costs less than a transaction."""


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
        execution = self._context.execution
        shared, costs = gateway.transactions, _COSTS.cached(gateway, self._sql, OverlayCosts)
        if snapshots.is_held and snapshots.overlay is not None:
            self._run(snapshots.overlay)
            return self._started.result(text=self._text)
        is_ruined = (
            filters is not None
            and costs.prefers_flush
            # With conditions, the times say more about their values than about the overlay.
            and shared.has_pending(numbers, [read for read in filters if not read.values or len(numbers) > 1])
            and not shared.is_flush_blocked(numbers)
        )
        if filters is None or is_ruined:
            began_s, has_rows = (
                time.monotonic(),
                not all(shared.stores[at].memtable.is_empty for at in numbers),
            )
            snapshots.read_on_snapshot(numbers, self._run, connection, give_up=self._give_up)
            if has_rows and not snapshots.is_held:
                execution.flush_wait_s = time.monotonic() - began_s - self._run_s
                costs.note_flush(execution.flush_wait_s)
        else:
            may_repeat = costs.overlaid_s < _MAX_REPEATED_S and not gateway.sequences.may_advance(self._sql)
            snapshots.read_overlaid(
                numbers, filters, self._run, connection, self._give_up if may_repeat else None
            )
        overlay = self._overlay
        costs.note_run(self._run_s, is_overlaid=overlay is not None and overlay.is_used)
        if overlay is not None:
            execution.pending_rows = overlay.added_rows, overlay.replaced_rows

        def close() -> None:
            snapshots.end_reading(connection)
            if overlay is not None:
                overlay.close()

        return self._started.result(text=self._text, on_close=close)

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
