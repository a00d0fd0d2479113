"""The archiver manages a running database's archive: its settings, WAL shipping and periodic base backups.

A base backup is due if there is none, if the last one is old, or if the archived WAL has a gap after it.

Failures are reported by `status` and retried, and never delay a commit. A copy of a data directory does not write to
the original's archive, and a database that was rewound starts a new timeline.

`shipper.py` ships the WAL, `base_backups.py` copies the files, and `admin` handles statements and privileges.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any, cast

from .. import interruption
from ..archive.objects import Objects, pack
from ..archive.records import Encoder
from ..archive.retention import expire
from ..archive.spool import Spool, remove_spools
from ..archive.timeline import BaseBackup, Segment, Timeline, new_name
from ..catalog.archive_settings import ArchiveSettings
from ..cluster.replication.failures import not_primary
from ..cluster.replication.shard_log import ClusterLog
from ..errors import Error, InterfaceError, LockTimeoutError, NotSupportedError, OperationalError, invariant
from ..forking import guard_against_fork
from ..gateway.connections.table_locks import DdlScope
from ..gateway.gateway import Gateway
from ..gateway.services.backups import Status
from ..gateway.services.merged_logs import MergedLogs
from ..interruption import CancellableLock
from ..lazy import dataclass
from ..threads import start_thread
from ..transactions.transactions import DDL_WAIT_S
from ..wal.log_clock import CLOCK_LEAD_US, now_us
from .base_backups import Backup
from .companions import combined_status, max_lag_s
from .error_tracker import ErrorTracker, log
from .relay import Relay
from .shipper import Shipper
from .sources import JournalSource, Source

POLL_S = 2.0
CLOSE_S = 5.0
"""A closing database waits this long for the object store."""
_STOP_WAIT_S = 1.0
"""It then waits this long for a base backup to stop. A backup that hangs on the store no longer uses the database."""
_MAX_BACKOFF_S = 300.0
"""This is the maximum backoff between base backup attempts, each of which writes checkpoints."""
_EXPIRY_S = 3600.0
"""Retention is applied at this interval, and after each base backup."""
_COPIED_DIRECTORY_MESSAGE = (
    "this data directory was copied or moved and cannot write to the original's archive: run SET GLOBAL "
    "archive again to start a new timeline"
)


@dataclass(frozen=True, slots=True)
class _Run:
    """A run holds the archiving state for one timeline."""

    name: str
    timeline: Callable[[], Timeline]
    source: Source
    shipper: Shipper
    troubles: ErrorTracker
    ended: threading.Event

    @property
    def relay(self) -> Relay:
        """Return the object that spools and uploads the WAL, and tracks what the archive contains."""
        return self.shipper.relay


class Archiver:
    """Each database has one thread-safe archiver, which `service.archiver_of` returns.

    `hooks` are callbacks that archive additional data. The primary calls them every few seconds and before each base
    backup.
    """

    def __init__(self, gateway: Gateway) -> None:
        guard_against_fork(self)
        self.hooks: list[Callable[[Timeline], None]] = []
        self._gateway = gateway
        self._run: _Run | None = None
        self._failure = ""
        """This explains why archiving is not running although it is configured."""
        self._is_closed = False
        self._thread: threading.Thread | None = None
        self._lock = threading.RLock()
        self._backup_lock = CancellableLock()
        self.private_copies: list[object] = []
        """A change stream has an entry here while it has a private copy of the database."""

    def _back_up_companions(self, *, is_whole: bool) -> None:
        """Take base backups in the additional archives, such as the replication groups'. Raises errors.Error."""
        for companion in self._gateway.archive_companions:
            companion.back_up(is_whole=is_whole)

    def configure(self, **fields: Any) -> None:
        """Change the archive settings, on the primary. Raises errors.Error.

        Setting a location, even the same one, or changing the key starts a new timeline and waits for its first base
        backup. If that backup fails, the settings still apply and `status` reports the error.
        """
        self._directory()
        if "capture" in fields:
            self.capture(lambda _: fields["capture"])
            return
        before = self._gateway.catalog.archive
        wanted = replace(before, **fields)
        begins = bool(wanted.location) and ("location" in fields or wanted.key_file != before.key_file)
        if begins:
            objects = Objects.open(wanted.location, wanted.key_file)
            objects.create()
            fields = {**fields, "location": objects.location, "timeline": new_name(now_us())}
        elif not wanted.location:
            fields = {**fields, "timeline": "", "capture": ""}
        if "timeline" in fields and (run := self._run) is not None and not run.relay.has_diverged:
            with suppress(Error):  # Whatever the old store does not accept now is abandoned.
                run.shipper.flush(CLOSE_S)
        with self._gateway.write_lock:
            self._publish(replace(self._gateway.catalog.archive, **fields))
        if begins and (run := self._run) is not None:
            with self._backup_lock, run.troubles.track("base backup"):
                if run.relay.base is None:
                    self._back_up(run)
            with suppress(Error):  # The replication groups' archivers report their own errors.
                self._back_up_companions(is_whole=False)

    def capture(self, changed: Callable[[str], str]) -> None:
        """Change which tables' row changes are captured, on the primary, while no open transaction has written.

        `changed` maps the old setting to the new one. Raises errors.Error, including LockTimeoutError instead of
        blocking writers behind a long transaction.
        """
        gateway = self._gateway
        if gateway.transactions.would_delay_ddl():
            raise LockTimeoutError(
                "cannot change which tables are captured while a long transaction is open",
                hint="Retry when it has ended. SHOW TRANSACTIONS lists it.",
            )
        with gateway.writing() as transactions:
            transactions.lock_timeout_s = DDL_WAIT_S
            with transactions.ddl_locks(lambda: DdlScope(is_global=True)), gateway.write_lock:
                settings = replace(gateway.catalog.archive, capture=changed(gateway.catalog.archive.capture))
                gateway.catalogs.publish(replace(gateway.catalog.next_version(), archive=settings))
        interruption.allow_cancel()

    def flush_groups(self) -> None:
        """Wait until every replication group has the archive settings and has archived its commits so far.

        This runs on the primary.
        """
        for companion in self._gateway.archive_companions:
            companion.flush()

    def follow(self) -> None:
        """Start or stop archiving to match the current catalog. This never raises or waits for the store."""
        with self._lock:
            settings, run = self._gateway.catalog.archive, self._run
            if self._is_closed or (run is not None and run.name == settings.timeline):
                return
            self._stop_archiving(0)
            self._failure = ""
            if run is not None and not settings.location:
                run.source.end()
            try:
                remove_spools(self._directory(), but=settings.timeline)
                if settings.location:
                    self._start_archiving(settings)
            except Error as error:
                self._failure = error.message
                log.warning("could not start archiving: %s", error.message)

    def timeline(self) -> Timeline:
        """Return the archive timeline (a folder of WAL and backups) that the database writes to.

        Raises errors.Error.
        """
        run, settings = self._run, self._gateway.catalog.archive
        if not settings.location:
            raise _no_archive()
        return _timeline_of(settings) if run is None else run.timeline()

    def flush(self, timeout_s: float = 60.0) -> Segment:
        """Wait until all commits acknowledged so far are archived, and return the last WAL segment.

        This runs on the primary. Raises errors.Error.
        """
        return self._active_run().shipper.flush(timeout_s)

    def back_up(self, *, is_whole: bool = False) -> BaseBackup:
        """Take base backups of the database and its replication groups, and return the database's own.

        This runs on the primary. With `is_whole`, no blocks of earlier backups are reused. Raises errors.Error.
        """
        run = self._active_run()
        with suppress(Error):  # The backup itself reports the error.
            run.shipper.flush(CLOSE_S)
        self._fork_if_diverged(run)
        with self._backup_lock:
            base = self._back_up(self._active_run(), is_whole=is_whole)
        self._back_up_companions(is_whole=is_whole)
        return base

    def commits_paused(self) -> AbstractContextManager[int]:
        """Pause an embedded database's commits, and yield the visible log position. This needs the write lock."""
        source = self._active_run().source
        invariant(isinstance(source, MergedLogs), "a cluster has marks for this")
        return cast("MergedLogs", source).commits_paused()

    def status(self) -> Status:
        """Return the archive's lag, last backup and errors, combined with the replication groups' archives.

        The object store is not contacted.
        """
        return combined_status(self._gateway.archive_companions, self.own_status())

    def own_status(self) -> Status:
        """Return the archive's position, lag, last backup and errors, without the replication groups' archives."""
        run, settings = self._run, self._gateway.catalog.archive
        if run is None:
            return Status(settings.location, settings.timeline, error=self._failure)
        coverage, base = run.relay.coverage, run.relay.base
        tip = run.relay.tip
        return Status(
            settings.location,
            settings.timeline,
            is_sending=run.source.sends,
            position=0 if tip is None else tip.last,
            until_us=0 if tip is None else tip.until_us,
            lag_s=run.relay.lag_s,
            waiting_bytes=run.relay.spool.size_bytes,
            backup_us=0 if base is None else base.end_us,
            gaps=sum(after > base.start for after, _ in coverage.spans) if coverage and base else 0,
            error=run.troubles.text,
        )

    def close(self) -> None:
        """Upload the remaining WAL if the store accepts it promptly, and stop. This is idempotent."""
        with self._lock:
            self._is_closed = True
            self._stop_archiving(CLOSE_S)
        if self._thread is not None:
            self._thread.join(_STOP_WAIT_S)

    def _directory(self) -> Path:
        """Return the data directory's path. Raises NotSupportedError for an in-memory database."""
        if self._gateway.directory is None:
            raise NotSupportedError(
                "an in-memory database has no WAL and cannot be archived",
                hint="Open the database in a directory.",
            )
        return self._gateway.directory.path

    def _source(self) -> Source | None:
        """Return the log to archive: a cluster's Raft log, or else the merged WAL, or None if that is not set up."""
        log = self._gateway.transactions.cluster_log
        return JournalSource(log.journal) if isinstance(log, ClusterLog) else self._gateway.merged_logs

    def _publish(self, settings: ArchiveSettings) -> None:
        """Save new archive settings in the catalog, ending the old timeline if they name a new one.

        The new timeline's local spool and WAL timestamps are set up before the catalog names it.
        """
        gateway, directory = self._gateway, self._directory()
        if settings.timeline in ("", gateway.catalog.archive.timeline):
            gateway.catalogs.publish(replace(gateway.catalog, archive=settings))
            return
        with self._lock:
            if self._is_closed:
                raise InterfaceError("the database is closed")
            had_run = self._run is not None
            # End the old run first, or WAL that it released would be missing from the new timeline.
            self._stop_archiving(0)
        source = self._source() or MergedLogs.begin(gateway, directory)
        try:
            time_us, first = source.now_us(), source.beginning()
            spool = Spool(directory, settings.timeline)
            spool.add(Segment(first, first, time_us), pack(Encoder().take()))
            gateway.catalogs.publish(replace(gateway.catalog, archive=settings))
        except Error as error:
            if had_run:
                self.follow()
            elif error.is_undone:
                source.end()
            raise

    def _start_archiving(self, settings: ArchiveSettings) -> None:
        """Start WAL shipping and the backup thread for a timeline. Raises 55000 in a copied data directory."""
        spool = Spool(self._directory(), settings.timeline)
        source = None if spool.is_copy else self._source()
        if source is None:
            raise OperationalError(_COPIED_DIRECTORY_MESSAGE, sqlstate="55000")
        with suppress(Error):  # If the disk is full, the first segment claims the spool.
            spool.claim()
        timeline, error_tracker = cache(partial(_timeline_of, settings)), ErrorTracker()
        shipper = Shipper(source, spool, timeline, error_tracker)
        self._run = _Run(settings.timeline, timeline, source, shipper, error_tracker, threading.Event())
        self._thread = start_thread(self._maintain, self._run, name="duckraft-archive", daemon=True)

    def _stop_archiving(self, timeout_s: float) -> None:
        """Stop archiving the current timeline, if any, allowing `timeout_s` to upload the remaining WAL."""
        run, self._run = self._run, None
        if run is not None:
            run.ended.set()
            run.shipper.close(timeout_s)

    def _active_run(self) -> _Run:
        """Return the current timeline's archiving state. Raises errors.Error unless this node archives."""
        run = self._run
        if run is None:
            raise OperationalError(self._failure, sqlstate="55000") if self._failure else _no_archive()
        if not run.source.sends:
            raise not_primary("archiving runs on another node")
        return run

    def _maintain(self, run: _Run) -> None:
        """Take due base backups and delete expired ones in the background, until archiving of the timeline ends.

        The loop also starts a new timeline if the archive has diverged from the database.
        """
        pause_s, next_try_s, expired = POLL_S, 0.0, None
        while not run.ended.wait(POLL_S):
            with run.troubles.track("history"):
                self._check_history(run)
            if not run.source.sends or run.relay.coverage is None or run.troubles.has("send"):
                continue
            with run.troubles.track("chores"):
                self._run_hooks(run)
            if time.monotonic() < next_try_s:
                continue
            with self._backup_lock, run.troubles.track("base backup"):
                if self._is_backup_due(run):
                    self._back_up(run)
            pause_s = min(2 * pause_s, _MAX_BACKOFF_S) if run.troubles.has("base backup") else POLL_S
            next_try_s = time.monotonic() + pause_s - POLL_S
            retention_s = self._gateway.catalog.archive.retention_s
            state = run.relay.base, retention_s, time.monotonic() // _EXPIRY_S
            if state != expired and run.source.sends:
                with run.troubles.track("retention"):
                    behind_s = max_lag_s(self._gateway.archive_companions, now_us())
                    expire(run.timeline(), retention_s + behind_s, now_us())
                    expired = state

    def _fork_if_diverged(self, run: _Run) -> None:
        """Start a new timeline if the archive has diverged from the database's history."""
        if run.relay.has_diverged and run.source.sends:
            with self._backup_lock:
                if not run.ended.is_set():
                    self.configure(location=self._gateway.catalog.archive.location)

    def _check_history(self, run: _Run) -> None:
        """Start a new timeline if the archive has diverged, and raise if commit times are far in the future."""
        self._fork_if_diverged(run)
        if (lead_us := run.source.now_us() - now_us()) > CLOCK_LEAD_US:
            raise OperationalError(
                f"commit timestamps are {lead_us // 1000000} s ahead of this machine's clock because a clock "
                "is or was wrong: until it catches up, restore by transaction instead of by time"
            )

    def _run_hooks(self, run: _Run) -> None:
        """Call each registered callback that archives additional data to the timeline."""
        for hook in self.hooks:
            hook(run.timeline())

    def _is_backup_due(self, run: _Run) -> bool:
        """Return whether a base backup is needed: there is none, it is too old, or a WAL gap follows it."""
        base, coverage = run.relay.base, run.relay.coverage
        if run.ended.is_set() or coverage is None:
            return False
        if base is None or not coverage.is_contiguous_from(base.start):
            return True
        return now_us() - base.end_us >= self._gateway.catalog.archive.backup_interval_s * 1e6

    def _back_up(self, run: _Run, *, is_whole: bool = False) -> BaseBackup:
        """Run the callbacks that archive additional data, then take and return a base backup.

        It fails if this node stops archiving meanwhile.
        """

        def check() -> None:
            interruption.check()
            if run.ended.is_set():
                raise OperationalError(
                    "base backup canceled because its archive is no longer in use", sqlstate="57P01"
                )
            if not run.source.sends:
                raise not_primary("base backups run on another node")

        self._run_hooks(run)
        backup = Backup(self._gateway, run.source, run.shipper, run.timeline(), check)
        run.relay.base = base = backup.take(self._directory(), is_whole=is_whole)
        return base


def _timeline_of(settings: ArchiveSettings) -> Timeline:
    """Open the archive that the settings name, and return their timeline in it."""
    return Timeline(Objects.open(settings.location, settings.key_file), settings.timeline)


def _no_archive() -> OperationalError:
    """Return the error (55000) for a database that has no archive configured."""
    return OperationalError(
        "the database has no archive",
        sqlstate="55000",
        hint="Run SET GLOBAL archive with a directory or an s3://… URL.",
    )
