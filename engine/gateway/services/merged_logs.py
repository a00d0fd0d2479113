"""An embedded database's WAL and catalog changes are merged into one log for the archive.

One clock timestamps every record and catalog version, and the timestamp is the position. Catalog versions are stored in
files named by timestamp.

Only durable records are returned, in timestamp order without gaps, even after a crash. Records are retained until
released. `backup/relay.py` consumes them.
"""

from __future__ import annotations

import heapq
import shutil
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from ...archive.records import Kind, Record, WalRange
from ...archive.spool import FOLDER, Spool
from ...catalog.model import Catalog
from ...catalog.store import encode, for_archive
from ...disk.directory import CATALOG_NAME, file_error, sync_directory, write_durably
from ...errors import Error, InternalError, OperationalError
from ...transactions import records
from ...wal.log import EntryKind
from ...wal.log_clock import LogClock

if TYPE_CHECKING:
    from ...catalog.catalogs import Catalogs
    from ...storage.store import ShardStore
    from ...transactions.transactions import Transactions


class MergedLogsHost(Protocol):
    """This protocol is the part of the gateway that `MergedLogs` uses."""

    catalogs: Catalogs
    transactions: Transactions
    merged_logs: MergedLogs | None


class MergedLogs:
    """`MergedLogs` is active from `begin` or `resume` until `end`. One thread at a time may read and release."""

    sends = True
    """This process always ships the log, because there is no other node."""

    def __init__(self, gateway: MergedLogsHost, directory: Path) -> None:
        """Start timestamping WAL records and catalog saves. Callers use `begin` or `resume` instead."""
        self._gateway = gateway
        self._directory = directory
        self._folder = directory / FOLDER / "catalogs"
        self._clock = LogClock()
        if gateway.transactions.local_wal is None:
            raise InternalError("archiving requires an open WAL")
        self._wal = gateway.transactions.local_wal
        self._log = self._wal.log
        self._released = 0
        self._failure: Error | None = None
        """This error left it unknown whether the last catalog was saved."""
        self._read_to = 0
        """This is the last WAL sequence number of the latest `stretch`, or 0 until that is fully read."""
        self._lock = threading.Lock()
        """This lock is held from timestamping a catalog until it is in `_catalogs`."""
        self._catalogs: list[Record] = []
        self._log.start_timestamps(self._clock)
        gateway.catalogs.saving = self._saving
        gateway.merged_logs = self

    @classmethod
    def begin(cls, gateway: MergedLogsHost, directory: Path) -> MergedLogs:
        """Start and return a new log of WAL records and catalog versions for the archive, in an open database.

        Catalog versions of any earlier log are deleted. The caller holds the write lock.
        """
        merged = cls(gateway, directory)
        shutil.rmtree(merged._folder, ignore_errors=True)
        return merged

    @classmethod
    def resume(cls, gateway: MergedLogsHost, directory: Path) -> None:
        """Resume collecting WAL records and catalog versions for the archive at startup, before the shards open.

        Nothing happens if the database is a copy, or has no archive spool. Raises errors.Error.
        """
        spool = Spool(directory, gateway.catalogs.current.archive.timeline)
        if not spool.is_copy and spool.newest is not None:
            merged = cls(gateway, directory)
            merged._clock.advance_to(spool.newest.last)
            merged._load_catalogs()

    def end(self) -> None:
        """Stop retaining WAL records for the archive, and delete the saved catalog versions."""
        self._gateway.catalogs.saving = nullcontext
        self._gateway.merged_logs = None
        self._log.stop_timestamps()
        shutil.rmtree(self._folder, ignore_errors=True)

    def restart(self) -> None:
        """Log a restart, which marks all earlier uncommitted transactions as aborted."""
        with self._lock:
            time_us = self._clock.next_us()
            self._catalogs.append((time_us, time_us, Kind.RESTART, "", ()))

    def now_us(self) -> int:
        """Return a timestamp later than every existing record."""
        return self._clock.next_us()

    def beginning(self) -> int:
        """Return a fresh timestamp as the log position after which a new archive timeline begins."""
        return self._clock.next_us()

    def advance_to(self, time_us: int) -> None:
        """Advance the clock so that all future records are later than `time_us`."""
        self._clock.advance_to(time_us)

    def waiting_bytes(self, _after: int) -> int:
        """Return 0 as the bytes of WAL that wait for another node to archive them, since there is no other node."""
        return 0

    @contextmanager
    def commits_paused(self) -> Iterator[int]:
        """Pause commits on all shards, and yield the log position of the committed state.

        The caller holds the write lock.
        """
        with ExitStack() as held:
            for _, store in sorted(self._gateway.transactions.stores.items()):
                held.enter_context(store.mutex)
            yield self._clock.next_us()

    def stretch(self, after: int) -> WalRange:
        """Return the WAL records and catalog versions from after a log position until now, in timestamp order.

        Raises errors.Error, also during iteration.
        """
        after = max(after, self._released)
        with self._lock:
            if self._failure is not None:
                raise OperationalError(self._failure.message, sqlstate="58030", hint=self._failure.hint)
            last = self._clock.next_us()
            catalogs = [entry for entry in self._catalogs if entry[0] > after]
        self._read_to = 0
        return WalRange(after, last, last, heapq.merge(catalogs, self._records(after, last)))

    def release(self, position: int) -> None:
        """Stop retaining the WAL records and catalog versions up to `position`, which are now stored elsewhere.

        `position` must be the end of the latest `stretch`.
        """
        self._released = position
        if self._read_to:
            self._log.retain_from(self._read_to + 1)
        with self._lock:
            released = [entry[0] for entry in self._catalogs if entry[0] <= position]
            del self._catalogs[: len(released)]
        for time_us in released:
            with suppress(OSError):
                self._file(time_us).unlink()

    def start(self) -> int:
        """Return a log position that precedes all WAL records of open transactions. Raises errors.Error."""
        now_us = self._clock.next_us()
        oldest = self._wal.oldest_open()
        return now_us if oldest is None else min(now_us, max(oldest.term - 1, 0))

    def position_of(self, _store: ShardStore) -> int:
        """Return a fresh timestamp as the log position of a shard's committed state. The caller holds its mutex."""
        return self._clock.next_us()

    def position_of_catalog(self, _catalog: Catalog) -> int:
        """Return a fresh timestamp as the log position of the last saved catalog. The caller holds the write lock."""
        return self._clock.next_us()

    def _records(self, after: int, last: int) -> Iterator[Record]:
        """Fsync the WAL, and yield its records with a timestamp later than `after` and no later than `last`.

        Times are assigned under the log's lock, so every record up to `last` has been appended.
        """
        first, end = self._log.retained_from, self._log.last_sequence
        if end < first:
            return
        self._log.sync(end)
        for entry in self._log.entries(first - 1):
            time_us, kind, body = entry.term, entry.kind, entry.body
            if time_us > last:
                end = entry.sequence - 1
                break
            if kind is EntryKind.ARCHIVE_ONLY:
                kind, body = EntryKind(body[0]), body[1:]
            if time_us > after:
                yield time_us, time_us, Kind[kind.name], entry.transaction, [*records.decode(body).items()]
        self._read_to = end

    @contextmanager
    def _saving(self, catalog: Catalog) -> Iterator[None]:
        """Write a durable copy of a catalog before the catalog file is saved.

        After a crash in between, the orphaned copy is the newest one, which lets startup detect it.
        """
        data = encode(catalog)
        with self._lock:
            time_us = self._clock.next_us()
            try:
                self._write(time_us, data)
                yield
            except BaseException as error:
                if isinstance(error, Error) and not error.outcome_known:
                    self._failure = error  # No more catalogs are saved, and the next startup resolves this.
                    raise
                with suppress(OSError):
                    self._file(time_us).unlink()
                    sync_directory(self._folder)
                raise
            self._catalogs.append((time_us, time_us, Kind.CATALOG, "", ((0, for_archive(data)),)))

    def _write(self, time_us: int, data: bytes) -> None:
        """Durably write an encoded catalog version to the file named by its timestamp."""
        try:
            if not self._folder.exists():
                self._folder.mkdir(0o700)
                sync_directory(self._folder.parent)
            write_durably(self._file(time_us), data, 0o600)
            sync_directory(self._folder)
        except OSError as error:
            raise file_error(
                error, f'could not save the catalog for the archive in "{self._folder}"'
            ) from None

    def _load_catalogs(self) -> None:
        """Load the saved catalog versions at startup, and delete the newest if it never became the catalog file."""
        try:
            times = sorted(int(path.name) for path in self._folder.glob("[0-9]*"))
            saved = [(time_us, self._file(time_us).read_bytes()) for time_us in times]
            if saved and saved[-1][1] != (self._directory / CATALOG_NAME).read_bytes():
                self._file(saved.pop()[0]).unlink()
                sync_directory(self._folder)
        except OSError as error:
            raise file_error(error, f'cannot read "{self._folder}"') from None
        self._clock.advance_to(max(times, default=0))
        self._catalogs = [
            (time_us, time_us, Kind.CATALOG, "", ((0, for_archive(data)),)) for time_us, data in saved
        ]

    def _file(self, time_us: int) -> Path:
        """Return the path of the catalog version with this timestamp."""
        return self._folder / f"{time_us:020}"
