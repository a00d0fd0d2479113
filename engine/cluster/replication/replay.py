"""Replay applies other nodes' commits to this node's shards, in log order.

A batch of commits becomes one DuckDB transaction per shard. If it has only change batches, it goes to the memtables
instead, as on the primary. Either way, all shards change together inside the commit gate. A reader therefore never sees
part of a transaction, or a commit without its predecessors.

Each record is applied once, even after a crash, because each shard file records its position. `journal.py` decides
which records are due, and `catalog_replay.py` applies catalogs.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from itertools import groupby

from ...adapter import duck, settings
from ...adapter.error_monitor import OUT_OF_MEMORY
from ...catalog.model import Catalog
from ...catalog.store import decode as decode_catalog
from ...ddl.dropped_indexes import warn
from ...ddl.row_versions import is_about_rows, may_be_from_old_versions, rewrite
from ...errors import Error, LogDamagedError
from ...gateway.gateway import Gateway
from ...parser.lexer import first_word
from ...parser.target import name_of_target
from ...storage import shard
from ...storage.keyed_writes import KeyedWrites
from ...storage.operations import Operation, merge_operations, of_commit
from ...storage.sorted_loads import apply_load, can_sort_at_once, load_of
from ...storage.store import ShardStore
from ...transactions.expression_indexes import ExpressionIndex
from .failures import SALVAGE_HINT, BaseBackupNeededError
from .journal import Journal
from .pacer import MAX_BATCH_RECORDS
from .records import Change, Kind, Record, unreadable
from .replayed_batches import as_write_set
from .shard_log import ClusterLog

_CONFLICT_RETRY_S = 0.02
_RESOURCE_RETRY_S = 0.2
"""Replay retries at this interval while disk space or memory is short."""
_DISK_FULL = "53100"
_MAX_RESTARTS = 3
"""Replay gives up on a record that has crashed DuckDB this many times."""
_CONFLICT_TIMEOUT_S = 30.0
"""Replay retries this long on conflicts with transactions that have not yet noticed the failover."""

_DDL_VERBS = ("ALTER", "CREATE", "DROP")

_Operations = Mapping[int, Sequence[tuple[int, bytes]]]
"""This maps each shard to its (index, operations) pairs."""

log = logging.getLogger("duckraft.replica")


class Replay:
    """This class replays committed records. Only one thread may use it.

    `follow` applies a catalog, and `mark` handles each MARK in turn. `abort_blockers` is called when an open
    transaction or a lack of resources blocks the replay. Setting `closing` ends any wait for resources.
    """

    def __init__(
        self,
        gateway: Gateway,
        journal: Journal,
        cluster_log: ClusterLog,
        follow: Callable[[Catalog, int], None],
        mark: Callable[[Record, int], None],
        abort_blockers: Callable[[], None],
        closing: threading.Event,
    ) -> None:
        self._gateway = gateway
        self._journal = journal
        self._log = cluster_log
        self._follow = follow
        self._mark = mark
        self._abort_blockers = abort_blockers
        self._closing = closing
        self._connections: dict[int, duck.Connection] = {}
        self.is_full = False
        """This is set while the replay waits for disk space."""
        self.took_s = 0.0
        """The last `run` spent this long applying records."""
        self._lacks_memory = False
        self._generation = 0
        """This is the generation of the DuckDB instance to which `_connections` belong."""

    def run(self, timeout_s: float, is_catalog_current: Callable[[], bool]) -> Sequence[Change]:
        """Wait up to `timeout_s` for records, apply them and return them. Raises errors.Error.

        `is_catalog_current` says whether the catalog describes the shards as they are, which the memtables need.
        """
        changes = self._journal.take(MAX_BATCH_RECORDS, timeout_s)
        began_s = time.monotonic()
        commits: list[Change] = []
        for change in changes:
            records = change.records()
            if records[-1].kind is Kind.CATALOG:
                self._commit(commits, may_keep=is_catalog_current())
                commits = []
                catalog, known = _catalog_in(records[-1]), self._gateway.catalog
                if (catalog.tables, catalog.definitions) != (known.tables, known.definitions):
                    # It has no operations, so this only flushes the rows that need the old definitions.
                    self._apply_with_retries(change)
                self._apply_catalog(catalog, change.index)
                self._journal.applied(change.index)
            elif records[-1].kind is Kind.MARK:
                self._commit(commits, may_keep=is_catalog_current())
                commits = []
                self._mark(records[-1], change.index)
                self._journal.applied(change.index)
            else:
                commits.append(change)
        self._commit(commits, may_keep=is_catalog_current())
        self.is_full = self._lacks_memory = False
        self.took_s = time.monotonic() - began_s
        return changes

    def close(self) -> None:
        """Close the shard connections."""
        for connection in self._connections.values():
            connection.close()

    def _apply_catalog(self, catalog: Catalog, index: int) -> None:
        """Apply a replicated catalog, retrying after a restart of DuckDB or a lack of disk space or memory."""
        while True:
            try:
                self._follow(catalog, index)
            except Error as error:
                if not self._was_restarted() and not self._wait_for_resources(error):
                    raise
            else:
                return

    def _was_restarted(self) -> bool:
        """Wait until DuckDB is up, and return whether it has restarted since the last call. Raises errors.Error."""
        generation = self._gateway.transactions.supervisor.wait()
        if generation == self._generation:
            return False
        self._generation = generation
        self._connections.clear()
        return True

    def _wait_for_resources(self, error: Error) -> bool:
        """Pause after an out-of-disk or out-of-memory error, and return whether to retry."""
        stores = list(self._gateway.transactions.stores.values())
        is_usable = all(store.failure is None for store in stores)
        if error.sqlstate not in (_DISK_FULL, OUT_OF_MEMORY) or not is_usable:
            return False
        if error.sqlstate == _DISK_FULL:
            self.is_full = True
        elif not self._lacks_memory:
            self._lacks_memory = True
            log.warning(
                "Raft log replay is waiting for memory; increase memory_limit: %s",
                error.message.splitlines()[0],
            )
        self._abort_blockers()  # Another node may be the primary by now.
        return not self._closing.wait(_RESOURCE_RETRY_S)

    def _commit(self, changes: Sequence[Change], *, may_keep: bool) -> None:
        """Apply commits as a batch, or one by one if that fails. With `may_keep`, they may go to the memtables."""
        if not changes:
            return
        try:
            if not (may_keep and self._keep(changes)):
                self._apply(changes, joins_loads=True)
        except Error:
            # DuckDB cannot combine everything in one transaction, such as indexing a column that was just updated. A
            # conflict may also affect only some of the commits, and the sort of a whole load may lack room.
            for change in changes:
                self._apply_with_retries(change)
        for change in changes:
            self._journal.applied(change.index)

    def _keep(self, changes: Sequence[Change]) -> bool:
        """Add commits to the memtables if they are change batches that fit, and return whether they were.

        Raises errors.Error without an effect.
        """
        stores, by_shard, writes = self._gateway.transactions.stores, self._by_shard(changes), {}
        for number, operations in by_shard.items():
            limit_bytes = stores[number].memtable.batch_limit_bytes
            if (rows := as_write_set(self._gateway, _decoded(operations), limit_bytes)) is None:
                return False
            writes[stores[number]] = rows, operations[-1][0]
        self._gateway.transactions.keep_replayed(writes)
        for store in writes:
            self._account(store, by_shard[store.number])
            if store.is_checkpoint_due and not store.mutex.is_held:  # Its holder may be writing one.
                with store.mutex:
                    store.try_checkpoint()
        return True

    def _apply_with_retries(self, change: Change) -> None:
        """Apply one commit, retrying transient failures.

        Raises BaseBackupNeededError, or LogDamagedError if this version cannot read the record, which a base backup
        would not fix.
        """
        ends_at, restarts, has_rewritten = time.monotonic() + _CONFLICT_TIMEOUT_S, 0, False
        while True:
            try:
                self._apply([change])
            except LogDamagedError:
                raise
            except Error as error:
                was_restarted = self._was_restarted()
                restarts += was_restarted and error is self._gateway.transactions.supervisor.last_cause
                if (was_restarted and restarts < _MAX_RESTARTS) or self._wait_for_resources(error):
                    ends_at = time.monotonic() + _CONFLICT_TIMEOUT_S
                    continue
                if is_about_rows(error) and not has_rewritten and self._rewrite_for(change, error):
                    has_rewritten = True
                    continue
                if error.sqlstate != "40001" or time.monotonic() > ends_at:
                    raise BaseBackupNeededError(
                        f"could not apply Raft log entry {change.index} on this node: {error.message}",
                        hint=SALVAGE_HINT,
                    ) from error
                self._abort_blockers()
                time.sleep(_CONFLICT_RETRY_S)
            else:
                return

    def _rewrite_for(self, change: Change, error: Error) -> bool:
        """Rewrite the tables on which replayed DDL failed because local readers hold old row versions.

        Return whether there were such tables and all were rewritten.
        """
        texts = (operation.sql for part in self._by_shard([change]).values() for operation in _decoded(part))
        names = {
            name[-2:] for sql in texts if first_word(sql) in _DDL_VERBS and (name := name_of_target(sql))
        }
        tables = filter(None, map(self._gateway.find_table, names))
        affected = [table for table in tables if may_be_from_old_versions(self._gateway, table, error)]
        return bool(affected) and all(rewrite(self._gateway, table) for table in affected)

    def _apply(self, changes: Sequence[Change], *, joins_loads: bool = False) -> None:
        """Apply a batch of commits using the memory reserve, dropping any expression index that rejects their rows.

        With `joins_loads`, a sorted load becomes one run on each shard if memory allows.
        """
        self._was_restarted()
        self._gateway.transactions.flush_memtables()
        memory = self._gateway.transactions.memory
        while refusing := memory.run_with_reserve(partial(self._try, changes, joins_loads=joins_loads)):
            with self._gateway.internal_connection() as connection:
                for index in refusing:
                    duck.execute(connection, f"DROP INDEX {index.qualified}")
                    warn(index)
            self._gateway.expression_indexes.forget()

    def _try(self, changes: Sequence[Change], *, joins_loads: bool) -> Sequence[ExpressionIndex]:
        """Replay commits in one transaction per shard, make them visible together, and return an empty sequence.

        If expression indexes reject their rows, roll back and return those indexes, which must be dropped.
        """
        by_shard = self._by_shard(changes)
        if not by_shard:
            return ()
        stores, limit_bytes = self._gateway.transactions.stores, self._gateway.transactions.memory.limit_bytes
        joins_loads &= limit_bytes is None or can_sort_at_once(limit_bytes, len(by_shard))
        # List the indexes first, because DuckDB may be unable to during DDL.
        indexes = [index for number in by_shard for index in self._gateway.expression_indexes.on(number)]
        with ExitStack() as held:
            for number in sorted(by_shard):
                held.enter_context(stores[number].mutex)
                stores[number].check()
                stores[number].pinned.store()
            try:
                begun = {number: self._begin(stores[number]) for number in by_shard}
                ran = [_run(begun[number], by_shard[number], joins_loads=joins_loads) for number in by_shard]
                if any(ran):
                    self._gateway.expression_indexes.forget()
                    indexes = []
                refusing = [index for index in indexes if index.refuses(self._connections[index.number])]
            except Error:
                self._roll_back(by_shard)
                raise
            if refusing:
                self._roll_back(by_shard)
                return refusing
            numbers = sorted(by_shard)
            with self._gateway.versions.changing(numbers), self._gateway.transactions.gate.committing():
                for number in numbers:
                    stores[number].apply(begun[number], by_shard[number][-1][0])
            for number in numbers:
                self._account(stores[number], by_shard[number])
                if stores[number].is_checkpoint_due:
                    stores[number].try_checkpoint()
        return ()

    def _by_shard(self, changes: Sequence[Change]) -> _Operations:
        """Return the operations that each shard has neither in DuckDB nor in its memtable."""
        found: dict[int, list[tuple[int, bytes]]] = {}
        for change in changes:
            for record in change.records():
                for number, operations in (record.operations or {}).items():
                    store = self._gateway.transactions.stores[number]
                    if change.index > max(store.applied, store.committed):
                        found.setdefault(number, []).append((change.index, operations))
        return found

    def _begin(self, store: ShardStore) -> KeyedWrites:
        """Begin a transaction on a shard's replay connection, opening that if necessary, and return its writer."""
        connection = self._connections.get(store.number)
        if connection is None:
            connection = self._connections[store.number] = duck.cursor(self._gateway.instance)
            settings.apply_baseline(connection)
            shard.use(connection, store.number)
        keyed = KeyedWrites(store.key_maps, connection)
        keyed.begin()
        return keyed

    def _roll_back(self, by_shard: _Operations) -> None:
        """Roll back and close the replay connections of these shards, ignoring errors of the rollback."""
        for number in by_shard:
            connection = self._connections.pop(number, None)
            if connection is not None:
                with suppress(Error):
                    duck.clean_up(connection, "ROLLBACK")
                connection.close()

    def _account(self, store: ShardStore, operations: Sequence[tuple[int, bytes]]) -> None:
        """Record that a shard needs the log for these applied records, until its next checkpoint."""
        part = self._log.shard_log(store.number)
        for index, encoded in operations:
            part.note(index, len(encoded))


def _run(keyed: KeyedWrites, operations: Sequence[tuple[int, bytes]], *, joins_loads: bool) -> bool:
    """Run operations in a shard's transaction, and return whether any of them is DDL."""
    has_ddl = False
    for load, group in groupby(
        merge_operations(_decoded(operations)), load_of if joins_loads else lambda _: None
    ):
        if load is not None:
            apply_load(keyed, load, list(group))
            continue
        for operation in group:
            keyed.apply(operation)
            has_ddl = has_ddl or first_word(operation.sql) in _DDL_VERBS
    return has_ddl


def _decoded(operations: Sequence[tuple[int, bytes]]) -> Iterator[Operation]:
    """Yield the decoded operations for one shard. The records of one commit share an index."""
    for _, records in groupby(operations, key=lambda pair: pair[0]):
        *earlier, last = (encoded for _, encoded in records)
        yield from of_commit(earlier, last)


def _catalog_in(record: Record) -> Catalog:
    """Decode the catalog in a record. Raises LogDamagedError."""
    try:
        return decode_catalog(record.data)
    except ValueError as error:
        raise unreadable(error) from None
