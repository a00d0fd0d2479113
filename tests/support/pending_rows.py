"""Rows stay pending in the memtables until a statement needs them flushed, however slow the machine is."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

from duckraft.engine.database import Database
from duckraft.engine.executor.queries import overlay_costs
from duckraft.engine.storage.flush_reason import FlushReason
from duckraft.engine.storage.memtable import Memtable

from .configurations.groups import with_groups


@contextmanager
def no_timed_flushes() -> Iterator[None]:
    """Hold off the background flusher, and keep a slow query from choosing to flush, in all databases of this process.

    Tests get this from the fixture `rows_stay_pending`.
    """
    real_flush = Memtable.flush

    def flush_for_statements(memtable, reason=FlushReason.STATEMENT, **options):
        if reason not in (FlushReason.AGE, FlushReason.SIZE, FlushReason.OVERLAY):
            real_flush(memtable, reason, **options)

    with (
        patch.object(Memtable, "flush", flush_for_statements),
        patch.object(overlay_costs, "MIN_SLOW_S", math.inf),
    ):
        yield


def memtables(database: Database) -> list[Memtable]:
    """Return the memtables of a database and of its replication groups."""
    stores = (one.gateway.transactions.stores for one in with_groups(database))
    return [store.memtable for each in stores for store in each.values()]


def flush(database: Database) -> None:
    """Move all pending rows of a database and of its replication groups into DuckDB."""
    for one in with_groups(database):
        one.gateway.transactions.flush_memtables()


def has_pending_rows(database: Database) -> bool:
    """Return whether some committed rows are not yet in DuckDB."""
    return not all(memtable.is_empty for memtable in memtables(database))


def flush_counts(database: Database) -> Counter[FlushReason]:
    """Return how often the memtables have been flushed, by reason."""
    return sum((memtable.flushes for memtable in memtables(database)), Counter())
