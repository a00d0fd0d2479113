"""A node's replica of the database: opened, kept up to date, primary when its node leads.

One thread replays what others have committed and makes the replica the primary when its server of the log is elected;
another writes checkpoints and has the log compacted. A replica that becomes the primary finishes what the one before
had begun; one that is it no longer ends the transactions that were changing something, and goes on as a replica, with
all its sessions.

Promises: sessions see a state that the cluster was in, once `ready` is set. Changes are taken on the primary only.
Leaves to others: consensus (`raft`), other nodes (`duckraft.proxy.node`), base backups (`base_backup.py`).
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from ..catalog.model import Catalog
from ..commands.ddl.recovery import attach_shards, settle_definitions, settle_tables, show_all
from ..commands.ddl.shard_changes import redo
from ..consensus.raft.driver import Status
from ..errors import Error, LockTimeoutError, QueryCanceledError, as_error
from ..executor.queries.replica_snapshots import MarkedSnapshots
from ..gateway.gateway import Gateway
from ..gateway.showing import show_change
from ..restart import restart
from ..storage.directory import DataDirectory
from ..threads import start_thread
from .catalog_store import ClusterCatalogStore
from .checksum_runs import ChecksumRuns
from .failures import BaseBackupNeededError
from .following import follow, hide_callable
from .journal import Journal
from .records import Record
from .recovery import recover_shards
from .replay import Replay
from .shard_log import ClusterLog

log = logging.getLogger("duckraft.replica")

COMPACT_BYTES = 64 << 20
COMPACT_ENTRIES = 5_000
"""The log is compacted when it has so much: a node that was killed replays it, which takes some seconds."""
_AWAITED_PART = 8
AWAITED_BYTES = _AWAITED_PART * COMPACT_BYTES
"""How much the log may have for a node that is about to join, or for the archive: neither must fill the memory."""
BEHIND_ENTRIES = 200
"""So many small commits are replayed in a fraction of a second."""
_WAIT_S, _REST_S = 0.05, 1.0
"""Between two looks at its role, while the replica has yet to take it and when it has. The journal tells of changes."""
_COMPACT_S = 1.0
_AFTER_RESTART_S = 30.0
"""How long compaction pauses after a restart of DuckDB, which one of its checkpoints may have caused."""


class Replica:
    """Running between `open` and `close`.

    gateway: to be made a `Database` of. on_role: told when the node becomes the primary or is it no longer. on_failure:
    told, once, why the replica cannot go on; its files may have to be taken from another node then.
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
        """Use `open`."""
        self.gateway = gateway
        gateway.transactions.prepared.may_log_once = lambda: (
            False
        )  # Until the node knows its peers' versions.
        self.journal = journal
        self.ready = threading.Event()
        """Set when the replica has caught up with what its files have, and can be read."""
        self.is_primary = False
        self.checksums = ChecksumRuns(gateway)
        self.marked = MarkedSnapshots(gateway, journal.driver.id)
        self._given_up: str | None = None
        self._log = cluster_log
        self._store = store
        self._on_role = on_role
        self._on_failure = on_failure
        self._noted: Catalog | None = None
        """A change of definitions that the primary has noted, and that not all shards may have."""
        self.is_unfit = False
        """Whether another node should rather be the primary, for a reason that this one's database does not know."""
        self.is_awaited: Callable[[], bool] = lambda: False
        """Whether the log is to stay as long as it is, for a node that has taken a copy of the files."""
        self._closing = threading.Event()
        self._replay = Replay(
            gateway, journal, cluster_log, self._follow, self._mark, self._make_way, self._closing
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
        """Open the files in a directory, which has a catalog. journal: not started yet. Raises errors.Error."""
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
        """Whether it waits for room on its disk, and shows nothing new until then."""
        return self._replay.is_full or self.journal.driver.status().is_full

    def start(self) -> None:
        """Begin to take part."""
        self.journal.start()
        for work, name in ((self._run, "duckraft-replica"), (self._keep_log_short, "duckraft-compaction")):
            self._threads.append(start_thread(work, name=name, daemon=True))

    def close(self) -> None:
        """Take part no longer. The database, which is to be closed next, can be read until then."""
        self._closing.set()
        self.journal.stir()
        for thread in self._threads:
            thread.join()
        self.checksums.close()
        self.marked.close()
        self.journal.close()

    def give_up(self, why: str) -> None:
        """Have the files of this node replaced by another one's."""
        self._given_up = why
        self.journal.stir()

    def _recover(self, directory: DataDirectory) -> None:
        """Restore what this node showed before DuckDB failed. The supervisor's thread calls it."""
        gateway = self.gateway
        recover_shards(gateway, directory, self.journal)
        if not self.ready.is_set():
            return
        if self.is_primary and not self._is_wrong(self.journal.driver.status()):
            settle_tables(gateway)
            show_all(gateway, lambda: redo(gateway))
            settle_definitions(gateway)
        else:  # The shards may have DDL whose catalog is still to come, and will show its tables.
            show_all(gateway, is_changing=self._noted is not None)

    # All below is done by the thread.

    def _run(self) -> None:
        try:
            while not self._closing.is_set():
                if self._given_up is not None:
                    raise BaseBackupNeededError(self._given_up)
                self._step()
        except Exception as error:
            if self._closing.is_set():
                return  # Such as for want of room on the disk. What is not applied is in the log.
            failure = as_error(error)
            if (unavailable := self.gateway.transactions.supervisor.failure) is not None:
                cause = unavailable.__cause__
                failure = cause if isinstance(cause, BaseBackupNeededError) else unavailable
            log.error(
                "the replica cannot continue: %s", failure.message, exc_info=not isinstance(error, Error)
            )
            self._step_down()
            self._on_failure(failure)
        finally:
            self._replay.close()

    def _step(self) -> None:
        """Replay what is due, and follow the node's role. Raises errors.Error."""
        is_settled = self.ready.is_set() and not self._is_wrong(self.journal.driver.status())
        replayed = self._replay.run(_REST_S if is_settled else _WAIT_S)
        status, supervisor = self.journal.driver.status(), self.gateway.transactions.supervisor
        if status.failure is not None:
            raise self.journal.failure()
        self._hesitate()
        if supervisor.failure is not None:
            raise supervisor.failure
        generation = supervisor.generation
        if supervisor.is_down:
            return
        try:
            for store in list(self.gateway.transactions.stores.values()):
                store.check()  # What is committed and could not be applied would be in the way for good.
            if not self.ready.is_set():
                with self.gateway.write_lock:  # A restart must know whether there is anything to show.
                    self._show_if_caught_up(status)
            elif self._is_wrong(status):
                self._change_role(status)
            elif not status.leads:
                self.journal.pacing.rest_after(replayed, self._replay.took_s)
        except Error:
            if supervisor.generation == generation:
                raise

    def _show_if_caught_up(self, status: Status) -> None:
        """Let sessions see something once no shard is ahead of another: checkpoints are of different times."""
        stores = list(self.gateway.transactions.stores.values())
        newest = max([self._store.position, *(one.applied for one in stores)])
        if self.journal.position < newest:
            return
        if self.gateway.catalog.pending is None:
            show_all(self.gateway)
        elif status.leads and self.journal.open(status.term):
            try:
                show_all(self.gateway, lambda: redo(self.gateway))
            except Error as error:
                self._check_is_deposed(error)
                hide_callable(self.gateway)  # Others may change it before it is shown.
                return
        else:
            return  # Whoever is the primary finishes the change, and says so.
        self.ready.set()

    def _follow(self, catalog: Catalog, index: int) -> None:
        """Another node has changed the catalog, or is about to: then the shards do not have the change yet."""
        if index <= self._store.position:
            return
        if catalog.pending is not None and self.ready.is_set():
            self._store.keep(catalog, index)
            self._noted = catalog
            return
        follow(self.gateway, catalog, lambda: self._store.keep(catalog, index), is_shown=self.ready.is_set())
        self._noted = None

    def _mark(self, record: Record, index: int) -> None:
        """Look at the database as it is here: for a query of another node, or to compare replicas."""
        if record.data:
            self.marked.reached(record.transaction, record.data)
        else:
            self.checksums.begin(record.transaction, index)

    def _hesitate(self) -> None:
        """Who has much to replay would be the primary late: another one that has the log should rather be elected."""
        is_behind = not self.ready.is_set() or self.journal.backlog > BEHIND_ENTRIES
        self.journal.driver.hesitate(is_behind or self.is_unfit)

    def _is_wrong(self, status: Status) -> bool:
        """Whether the node should have another role, or has to take its own anew."""
        return self.is_primary != status.leads or (self.is_primary and not self.journal.is_open(status.term))

    def _change_role(self, status: Status) -> None:
        self._step_down()
        if status.leads and self._has_locks(status.term) and self.journal.open(status.term):
            try:
                self._take_over()
            except Error as error:
                self.gateway.transactions.prepared.forget()
                self._check_is_deposed(error)
                return
            self.is_primary = True
            self._on_role(True)

    def _has_locks(self, term: int) -> bool:
        """Have those and only those hold locks who may, before anybody can change anything; whether that is done."""
        if not self.journal.has_all_before(term):
            return False
        self._end_changes()  # Of who has got a lock, and looked, before all was applied here.
        if any(one.may_still_log for one in list(self.gateway.transactions.active.values())):
            return False  # It must find the log closed: its locks and its earlier records are void.
        if self.gateway.catalog.prepares and self.gateway.catalog.standby is None:
            try:
                self.gateway.transactions.prepared.load(self.gateway.instance)
            except LockTimeoutError:  # One of them has yet to notice.
                return False
        return True

    def _check_is_deposed(self, error: Error) -> None:
        """What a new primary has to do first has failed: raise the error, unless it is that another node leads."""
        # The status may be a little older than what the log says.
        if error.outcome_known and not error.retryable and self.journal.driver.status().leads:
            raise error
        log.info("the node is not the primary yet: %s", error.message)

    def _take_over(self) -> None:
        """Finish or take back what the primary before had begun. Raises errors.Error."""
        gateway = self.gateway
        with gateway.write_lock:
            if self._noted is not None:
                self._finish(self._noted)
                self._noted = None
            settle_tables(gateway)
            for sequence in gateway.catalog.sequences:
                gateway.sequences.pass_block(sequence)
            settle_definitions(gateway)

    def _finish(self, noted: Catalog) -> None:
        """Make the change that the primary before had noted, and show it. Raises errors.Error; it is not shown then."""
        gateway, before = self.gateway, self.gateway.catalog
        gateway.shard_files.follow(noted)
        gateway.catalogs.adopt(noted)
        try:
            redo(gateway)
        except Error:
            gateway.catalogs.adopt(before)
            raise
        show_change(gateway, before)

    def _step_down(self) -> None:
        """The node is the primary no longer: nothing will come of what is being changed here."""
        if not self.is_primary:
            return
        self.is_primary = False
        self.gateway.transactions.watches.end()
        self._end_changes()
        self.gateway.transactions.holds.forget()
        self.gateway.transactions.prepared.forget()
        self._on_role(False)

    def _make_way(self) -> None:
        """The replay meets a transaction, perhaps before this thread has seen that another node is the primary."""
        if self._is_wrong(self.journal.driver.status()):
            self._step_down()
        if not self.is_primary:
            self._end_changes()

    def _end_changes(self) -> None:
        for session in self.gateway.sessions.members():
            transaction = session.transaction
            if transaction is not None and self.gateway.transactions.binds(transaction):
                session.end_transaction(_primary_lost())
            session.lose_locks()

    def _keep_log_short(self) -> None:
        """Have the log begin later, whenever the files have much of it. A thread of its own does this."""
        journal = self.journal
        most = min(COMPACT_BYTES, journal.settings.trailing_bytes_max)
        while not self._closing.wait(_COMPACT_S):
            if time.monotonic() - self.gateway.transactions.supervisor.restarted_at_s < _AFTER_RESTART_S:
                continue
            if journal.size_bytes < most and journal.size_entries < COMPACT_ENTRIES:
                continue
            if journal.size_bytes < min(AWAITED_BYTES, _AWAITED_PART * most) and self.is_awaited():
                continue
            if self.gateway.transactions.staged.defers_checkpoint():
                continue
            for number, store in list(self.gateway.transactions.stores.items()):
                part = self._log.shard_log(number)
                if part.last_sequence > part.covered:
                    with suppress(Error):  # It is tried again; what was committed is in the log.
                        self.gateway.transactions.checkpoint_shard(
                            store, is_urgent=journal.size_bytes >= AWAITED_BYTES
                        )
            covered, archived = self.covered(), journal.archived
            if archived is not None and journal.size_bytes < AWAITED_BYTES:  # Else a gap costs less.
                covered = min(covered, archived)
            journal.compact(covered)

    def covered(self) -> int:
        """Up to where the files have everything, so that the log need not."""
        # First: what is applied from now on is in no file, and its shard may not have been behind before.
        applied = self.journal.needed_from() - 1
        behind = [
            part.covered for part in list(self._log.shards.values()) if part.last_sequence > part.covered
        ]
        # What comes after the last change of the catalog has none: its file is as new as the log.
        return min([applied, *behind])


def _primary_lost() -> QueryCanceledError:
    return QueryCanceledError(
        "transaction aborted: another node has become the primary",
        sqlstate="40001",
        hint="Retry the transaction.",
        retryable=True,
    )
