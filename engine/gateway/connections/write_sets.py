"""A transaction buffers its point writes in write sets, until it commits or needs them in DuckDB.

Any other statement first *spills* them into the transaction's writers. After that, only runs of inserts are buffered.
`dml/point` decides which statements qualify, and `dispatch/execution.py` triggers the spill.
"""

from __future__ import annotations

from functools import partial

from ...adapter import duck
from ...storage.memtable import FLUSH_BYTES
from ...storage.row_cache import RowCache
from ...transactions.transaction import State
from ...transactions.writer import ShardWriter
from .interfaces import Connections, Scope

_INSERT_RUN_ROWS = 3
"""After this many rows are inserted with no other statement between them, more are likely to follow."""


class SessionWriteSets:
    """This class manages the write sets of one session. Only the session's thread uses it."""

    def __init__(self, transactions: Scope, connections: Connections) -> None:
        self._transactions = transactions
        self._connections = connections
        self._inserts = 0
        self._caches: dict[int, tuple[object, RowCache]] = {}

    def continues_run(self, rows: int) -> bool:
        """Count inserted rows, and return whether enough consecutive inserts have run to resume buffering them."""
        self._inserts += rows
        return self._inserts > _INSERT_RUN_ROWS

    def cache_of(self, writer: ShardWriter) -> RowCache:
        """Return a primary key cache of a shard's rows as this transaction sees them, with its uncommitted writes.

        It is valid until buffered writes are next applied to DuckDB, or the shard's snapshot changes.
        """
        known = self._caches.get(writer.number)
        if known is None or known[0] != writer.base:
            cache = RowCache(
                writer.number,
                partial(duck.rows, writer.connection),
                key_maps=writer.store.key_maps,
                extents=None,
            )
            known = self._caches[writer.number] = writer.base, cache
        return known[1]

    def spill(self, *, ends_run: bool = True) -> None:
        """Apply the transaction's buffered writes to DuckDB, so that SQL can see them. Raises errors.Error."""
        self._caches.clear()
        if ends_run:
            self._inserts = 0
        transaction = self._transactions.current
        if transaction is None or not transaction.write_sets or transaction.state is not State.ACTIVE:
            return
        write_sets, transaction.write_sets = transaction.write_sets, {}
        with self._transactions.atomic(sorted(write_sets), is_certain=True) as writers:
            for number, writes in write_sets.items():
                for operation in writes.batched(number):
                    writers[number].keyed.apply(operation)
                writers[number].record_rows(writes)

    def spill_if_large(self, number: int) -> None:
        """Apply all buffered writes to DuckDB if this shard's have reached their memory limit. Raises errors.Error."""
        writes = self._transactions.open().write_sets.get(number)
        limit_bytes = self._transactions.shared.stores[number].memtable.batch_limit_bytes
        if writes is not None and (writes.size_bytes >= FLUSH_BYTES or writes.batch_bytes >= limit_bytes):
            self.spill(ends_run=False)

    def forget(self) -> None:
        """Reset the caches after the transaction has ended or rolled back to a savepoint."""
        self._inserts = 0
        self._caches.clear()

    def finish(self, *, rebuilds: bool = False) -> None:
        """Record the transaction's buffered writes as each shard's WAL operations, ready to commit or prepare.

        They are applied to DuckDB only if it also has other writes, DDL or deferred checks. `ShardWriter` describes
        `rebuilds`. Raises errors.Error.
        """
        transaction = self._transactions.open()
        if not transaction.write_sets:
            return
        # Deferred checks read DuckDB's rows, and the commit of DDL writes there.
        if transaction.writers or transaction.defines or self._transactions.keys.state().waiting:
            self.spill()
        for number, writes in transaction.write_sets.items():
            store = self._transactions.shared.stores[number]
            writer = ShardWriter(store, self._connections.gateway, transaction.log_id, rebuilds=rebuilds)
            writer.rows = writes
            writer.record_rows(writes)
            transaction.writers[number] = writer
        transaction.write_sets = {}
