"""Lets statements on the gateway connection see the earlier writes of their transaction.

Queries arrange that themselves (`queries.py`). All other statements read the gateway's views, or shards by number.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ...gateway.results.result import Result
from ...gateway.results.row_source import BATCH_ROWS
from ..context import Context


@contextmanager
def own_writes_overlay(context: Context) -> Iterator[None]:
    """Set up an overlay through which the block's cross-shard SQL can read the transaction's uncommitted writes.

    It is `SessionTransactions.own`, and is dropped afterwards. Without such writes this does nothing.
    """
    transactions = context.connections.transactions
    if transactions.own is not None or transactions.explicit is None or not transactions.writers():
        yield
        return
    context.connections.snapshots.sync_with_writers()
    overlay = transactions.overlay(
        context.gateway,
        has_own_names=context.temporaries.has_state,
        is_collated=context.session.collations.has,
    )
    transactions.own = overlay
    try:
        yield
    finally:
        transactions.own = None
        overlay.close()
        context.connections.snapshots.end_reading()


def run_with_own_writes(context: Context, sql: str, run: Callable[[], Result]) -> Result:
    """Call `run` while the gateway's views that `sql` reads include the transaction's writes. Raises errors.Error."""
    transactions = context.connections.transactions
    if transactions.explicit is None or not transactions.writers():
        return run()
    with own_writes_overlay(context):
        transactions.overlay_own_writes(sql)
        result = run()
        if not result.keep(BATCH_ROWS):
            result.move(context.gateway.scratch.path)
    return result
