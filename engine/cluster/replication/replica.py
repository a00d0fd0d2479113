"""A node runs a replica of the database, which is promoted when the node becomes the Raft leader.

One thread replays commits and changes roles; another writes checkpoints and compacts the log. A new primary finishes
its predecessor's interrupted work. A deposed primary aborts its write transactions and continues as a replica, with all
its sessions.

Once `ready` is set, sessions see only states that the cluster has been in. Only the primary accepts writes. See `raft`
for consensus, `duckraft.proxy.node` for networking, and `base_backup.py` for base backups.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from ...catalog.model import Catalog
from ...consensus.raft.driver import Status
from ...ddl.recovery import (
    attach_shards,
    create_gateway_objects,
    resolve_uncommitted_ddl,
    resolve_unfinished_tables,
)
from ...ddl.shard_changes import redo
from ...disk.directory import DataDirectory
from ...errors import Error, LockTimeoutError, QueryCanceledError, as_error
from ...executor.queries.replica_snapshots import MarkedSnapshots
from ...gateway.gateway import Gateway
from ...gateway.schema.catalog_sync import sync_with_catalog
from ...restart import restart
from ...threads import start_thread
from .catalog_replay import apply_catalog, drop_sequences_and_macros
from .catalog_store import ClusterCatalogStore
from .checksum_runs import ChecksumRuns
from .failures import BaseBackupNeededError
from .journal import Journal
from .records import Record
from .recovery import recover_shards
from .replay import Replay
from .shard_log import ClusterLog

log = logging.getLogger("duckraft.replica")

COMPACT_BYTES = 64 << 20
COMPACT_ENTRIES = 5_000
"""The log is compacted at these sizes."""
CHECKPOINT_TIMEOUT_S = 300.0
"""It is also compacted this often while rows change, since a killed node replays even small statements one by one."""
_RETENTION_FACTOR = 8
MAX_RETAINED_BYTES = _RETENTION_FACTOR * COMPACT_BYTES
"""The log retains at most this much for a joining node or the archive, so that neither can exhaust memory."""
LAGGING_ENTRIES = 200
"""A replica with a larger backlog is lagging. This many small commits replay in a fraction of a second."""
_WAIT_S, _REST_S = 0.05, 1.0
"""The role is polled at these intervals while unsettled and while settled. The journal also signals changes."""
_COMPACT_S = 1.0
_AFTER_RESTART_S = 30.0
"""Compaction pauses this long after a restart of DuckDB, which one of its checkpoints may have caused."""


class Replica:
    """A `Replica` keeps a node's database up to date between `open` and `close`.

    The caller builds a `Database` on `gateway`. `on_role` is called on promotion and demotion. `on_failure` is called
    once if the replica cannot continue, after which it may need a base backup.
    """

    def __init__(
        self,
        gateway: Gateway,
        journal: Journal,
        cluster_log: ClusterLog,
        store: ClusterCatalogStore,
        on_role: Callable[[bool], None],
        on_failure: Callable[[Error], None],
    ) -> None:
        """Set up the replay and recovery for an opened database, without starting threads. Callers use `open`."""
        self.gateway = gateway
        gateway.transactions.prepared.may_log_by_reference = lambda: (
            False
        )  # Until the node knows its peers' versions.
        self.journal = journal
        self.ready = threading.Event()
        """This is set once replay has reached the newest of the files, so that the replica can be read."""
        self.is_primary = False
        self.checksums = ChecksumRuns(gateway)
        self.marked = MarkedSnapshots(gateway, journal.driver.id)
        self._base_backup_reason: str | None = None
        self._log = cluster_log
        self._store = store
        self._on_role = on_role
        self._on_failure = on_failure
        self._pending_catalog: Catalog | None = None
        """This catalog has pending DDL, which the primary has logged but some shards may still lack."""
        self.is_unfit = False
        """The node sets this if, for reasons outside the database, another node should be the primary."""
        self.must_retain_log: Callable[[], bool] = lambda: False
        """This callback returns whether to retain the log for a node that has taken a base backup."""
        self._closing = threading.Event()
        self._replay = Replay(
            gateway,
            journal,
            cluster_log,
            self._follow,
            self._take_marked_snapshot,
            self._abort_blockers,
            self._closing,
        )
        self._threads: list[threading.Thread] = []
        if gateway.directory is not None:
            recover = partial(self._recover, gateway.directory)
            gateway.transactions.supervisor.restart = partial(restart, gateway, recover)

    @classmethod
    def open(
        cls,
        path: Path,
        journal: Journal,
        *,
        threads: int | None = None,
        memory_limit: str | None = None,
        on_role: Callable[[bool], None] = lambda _: None,
        on_failure: Callable[[Error], None] = lambda _: None,
    ) -> Replica:
        """Open the database in a directory. `journal` must not be started yet. Raises errors.Error."""
        directory = DataDirectory.open(path, create=False)
        try:
            store = ClusterCatalogStore(path, journal)
            cluster_log = ClusterLog(journal, path)
            gateway = Gateway.open_with(directory, store, cluster_log, threads, memory_limit)
            try:
                with gateway.transactions.memory.reserve():
                    attach_shards(gateway, directory)
                    for number, shard in gateway.transactions.stores.items():
                        shard.read_applied()
                        cluster_log.shard_log(number).opened_at(shard.applied)
            except BaseException:
                gateway.close_instance()
                raise
        except BaseException:
            directory.close()
            raise
        return cls(gateway, journal, cluster_log, store, on_role, on_failure)

    @property
    def is_full(self) -> bool:
        """Return whether the replica is stalled until disk space is available."""
        return self._replay.is_full or self.journal.driver.status().is_full

    def start(self) -> None:
        """Start the journal, and the replay and compaction threads."""
        self.journal.start()
        for work, name in ((self._run, "duckraft-replica"), (self._run_compaction, "duckraft-compaction")):
            self._threads.append(start_thread(work, name=name, daemon=True))

    def close(self) -> None:
        """Stop replicating. The database stays readable until the caller closes it."""
        self._closing.set()
        self.journal.wake_replay()
        for thread in self._threads:
            thread.join()
        self.checksums.close()
        self.marked.close()
        self.journal.close()

    def give_up(self, why: str) -> None:
        """Fail the replica, so that its files are replaced by a base backup."""
        self._base_backup_reason = why
        self.journal.wake_replay()

    def _recover(self, directory: DataDirectory) -> None:
        """After a restart of DuckDB, replay the shards from the Raft log, and recreate views and other objects.

        The supervisor's thread calls it.
        """
        gateway = self.gateway
        recover_shards(gateway, directory, self.journal)
        if not self.ready.is_set():
            return
        if self.is_primary and not self._needs_role_change(self.journal.driver.status()):
            resolve_unfinished_tables(gateway)
            create_gateway_objects(gateway, lambda: redo(gateway))
            resolve_uncommitted_ddl(gateway)
        else:
            # The shards may have DDL whose catalog has not arrived yet. That catalog will expose its tables.
            create_gateway_objects(gateway, is_changing=self._pending_catalog is not None)

    # The replica's own threads run the methods below.

    def _run(self) -> None:
        """Replay the log and follow role changes until closed. On a failure, step down and call `on_failure`."""
        try:
            while not self._closing.is_set():
                if self._base_backup_reason is not None:
                    raise BaseBackupNeededError(self._base_backup_reason)
                self._step()
        except Exception as error:
            if self._closing.is_set():
                return  # The disk may be full, for example. Unapplied records remain in the log.
            failure = as_error(error)
            if (unavailable := self.gateway.transactions.supervisor.failure) is not None:
                cause = unavailable.__cause__
                failure = cause if isinstance(cause, BaseBackupNeededError) else unavailable
            why = ". ".join(filter(None, (failure.message, failure.hint)))
            log.error("the replica cannot continue: %s", why, exc_info=not isinstance(error, Error))
            self._step_down()
            self._on_failure(failure)
        finally:
            self._replay.close()

    def _step(self) -> None:
        """Replay the records that are due, and adopt the node's current role. Raises errors.Error."""
        is_settled = self.ready.is_set() and not self._needs_role_change(self.journal.driver.status())
        replayed = self._replay.run(_REST_S if is_settled else _WAIT_S, self._is_catalog_current)
        status, supervisor = self.journal.driver.status(), self.gateway.transactions.supervisor
        if status.failure is not None:
            raise self.journal.failure()
        self._delay_candidacy()
        if supervisor.failure is not None:
            raise supervisor.failure
        generation = supervisor.generation
        if supervisor.is_down:
            return
        try:
            for store in list(self.gateway.transactions.stores.values()):
                store.check()  # A commit that could not be applied would block the replay forever.
            if not self.ready.is_set():
                with self.gateway.write_lock:  # A restart must know whether the replica serves reads.
                    self._serve_if_caught_up(status)
            elif self._needs_role_change(status):
                self._change_role(status)
            elif not status.leads:
                self.journal.pacing.pause_after(replayed, self._replay.took_s)
        except Error:
            if supervisor.generation == generation:
                raise

    def _is_catalog_current(self) -> bool:
        """Return whether the catalog is neither ahead of the shards, as at the start, nor behind, as during DDL."""
        return self.ready.is_set() and self._pending_catalog is None and self.gateway.catalog.pending is None

    def _serve_if_caught_up(self, status: Status) -> None:
        """Open the replica for reads once replay has reached its newest file's position and no DDL is pending.

        The shards' checkpoints have different positions. A Raft leader finishes pending DDL itself.
        """
        stores = list(self.gateway.transactions.stores.values())
        newest = max([self._store.position, *(store.applied for store in stores)])
        if self.journal.position < newest:
            return
        if self.gateway.catalog.pending is None:
            create_gateway_objects(self.gateway)
        elif status.leads and self.journal.open(status.term):
            try:
                create_gateway_objects(self.gateway, lambda: redo(self.gateway))
            except Error as error:
                self._raise_unless_deposed(error)
                drop_sequences_and_macros(self.gateway)  # Another primary may change the catalog first.
                return
        else:
            return  # The primary finishes the pending DDL and logs that.
        self.ready.set()

    def _follow(self, catalog: Catalog, index: int) -> None:
        """Store and activate a catalog from the Raft log, unless this node already has it.

        If its DDL is unfinished and the replica is serving reads, it is only stored for now.
        """
        if index <= self._store.position:
            return
        if catalog.pending is not None and self.ready.is_set():
            self._store.keep(catalog, index)
            self._pending_catalog = catalog
            # A query that meets changed columns then waits, and is retried.
            self.gateway.catalogs.expect(catalog)
            return
        apply_catalog(
            self.gateway, catalog, lambda: self._store.keep(catalog, index), is_shown=self.ready.is_set()
        )
        self._pending_catalog = None

    def _take_marked_snapshot(self, record: Record, index: int) -> None:
        """Take the snapshot that a Raft log marker requests, for another node's query or to checksum this replica."""
        if record.data:
            self.marked.reached(record.transaction, record.data)
        else:
            self.checksums.begin(record.transaction, index)

    def _delay_candidacy(self) -> None:
        """Delay this node's Raft candidacy while it is lagging or unhealthy, so that a better node tends to be
        elected."""
        is_behind = not self.ready.is_set() or self.journal.backlog > LAGGING_ENTRIES
        self.journal.driver.set_low_priority(is_behind or self.is_unfit)

    def _needs_role_change(self, status: Status) -> bool:
        """Return whether the node must change its role, or take over again as the primary."""
        return self.is_primary != status.leads or (self.is_primary and not self.journal.is_open(status.term))

    def _change_role(self, status: Status) -> None:
        """Step down, and if this node is the Raft leader and has caught up, take over as the primary."""
        self._step_down()
        if status.leads and self._restore_locks(status.term) and self.journal.open(status.term):
            try:
                self._take_over()
            except Error as error:
                self.gateway.transactions.prepared.forget()
                self._raise_unless_deposed(error)
                return
            self.is_primary = True
            self._on_role(True)

    def _restore_locks(self, term: int) -> bool:
        """Abort stale writers and relock prepared transactions before writes resume. Return whether that is done."""
        if not self.journal.is_caught_up_for(term):
            return False
        self._abort_writes()  # They may have locked and read rows before the replay caught up.
        if any(transaction.may_still_log for transaction in list(self.gateway.transactions.active.values())):
            return False  # It must find the log closed: its locks and its earlier records are void.
        if self.gateway.catalog.prepares and self.gateway.catalog.standby is None:
            try:
                self.gateway.transactions.prepared.load(self.gateway.instance)
            except LockTimeoutError:  # An aborted transaction still holds a lock.
                return False
        return True

    def _raise_unless_deposed(self, error: Error) -> None:
        """Re-raise an error that occurred during promotion to primary. If it is due to lost leadership, only log it."""
        # The status may lag slightly behind the log.
        if error.outcome_known and not error.retryable and self.journal.driver.status().leads:
            raise error
        log.info("the node is not the primary yet: %s", error.message)

    def _take_over(self) -> None:
        """Finish or roll back the previous primary's interrupted work. Raises errors.Error."""
        gateway = self.gateway
        with gateway.write_lock:
            if self._pending_catalog is not None:
                self._finish_pending_ddl(self._pending_catalog)
                self._pending_catalog = None
            resolve_unfinished_tables(gateway)
            for sequence in gateway.catalog.sequences:
                gateway.sequences.skip_block(sequence)
            resolve_uncommitted_ddl(gateway)

    def _finish_pending_ddl(self, pending: Catalog) -> None:
        """Complete and publish the previous primary's pending DDL. Raises errors.Error, leaving it unpublished."""
        gateway, before = self.gateway, self.gateway.catalog
        gateway.shard_files.follow(pending)
        gateway.catalogs.adopt(pending)
        try:
            redo(gateway)
        except Error:
            gateway.catalogs.adopt(before)
            raise
        sync_with_catalog(gateway, before)

    def _step_down(self) -> None:
        """Demote the node and abort its write transactions."""
        if not self.is_primary:
            return
        self.is_primary = False
        self.gateway.transactions.watches.end()
        self._abort_writes()
        self.gateway.transactions.holds.forget()
        self.gateway.transactions.prepared.forget()
        self._on_role(False)

    def _abort_blockers(self) -> None:
        """Abort transactions that block the replay, stepping down first if the failover has not been handled."""
        if self._needs_role_change(self.journal.driver.status()):
            self._step_down()
        if not self.is_primary:
            self._abort_writes()

    def _abort_writes(self) -> None:
        """Abort every transaction with writes or locks that tie it to this node, and release all session locks."""
        for session in self.gateway.sessions.members():
            transaction = session.transaction
            if transaction is not None and self.gateway.transactions.is_tied_to_node(transaction):
                session.end_transaction(_primary_lost())
            session.lose_locks()

    def _run_compaction(self) -> None:
        """Checkpoint the shards and compact the log when it is large or old. This runs in its own thread."""
        journal = self.journal
        threshold_bytes = min(COMPACT_BYTES, journal.settings.trailing_bytes_max)
        compacted_at_s = time.monotonic()
        while not self._closing.wait(_COMPACT_S):
            if time.monotonic() - self.gateway.transactions.supervisor.restarted_at_s < _AFTER_RESTART_S:
                continue
            is_overdue = time.monotonic() - compacted_at_s > CHECKPOINT_TIMEOUT_S and any(
                part.last_sequence > part.covered for part in list(self._log.shards.values())
            )
            if (
                not is_overdue
                and journal.size_bytes < threshold_bytes
                and journal.size_entries < COMPACT_ENTRIES
            ):
                continue
            if (
                journal.size_bytes < min(MAX_RETAINED_BYTES, _RETENTION_FACTOR * threshold_bytes)
                and self.must_retain_log()
            ):
                continue
            if self.gateway.transactions.staged.defers_checkpoint():
                continue
            for number, store in list(self.gateway.transactions.stores.items()):
                part = self._log.shard_log(number)
                if part.last_sequence > part.covered:
                    with suppress(Error):  # The next round retries, and the commits remain in the log.
                        self.gateway.transactions.checkpoint_shard(
                            store, is_urgent=journal.size_bytes >= MAX_RETAINED_BYTES
                        )
            covered, archived = self.covered(), journal.archived
            if archived is not None and journal.size_bytes < MAX_RETAINED_BYTES:  # Beyond that, accept a gap.
                covered = min(covered, archived)
            journal.compact(covered)
            compacted_at_s = time.monotonic()

    def covered(self) -> int:
        """Return the index up to which the files have everything, so that the log can be compacted."""
        # Read this first: records applied from now on are in no file, even if their shard was fully checkpointed.
        applied = self.journal.oldest_needed_index() - 1
        behind = [
            part.covered for part in list(self._log.shards.values()) if part.last_sequence > part.covered
        ]
        # The catalog sets no limit, because its file is written as each change is applied.
        return min([applied, *behind])


def _primary_lost() -> QueryCanceledError:
    """Return the retryable error (40001) for a transaction that a failover has aborted."""
    return QueryCanceledError(
        "transaction aborted: another node has become the primary",
        sqlstate="40001",
        hint="Retry the transaction.",
        retryable=True,
    )
