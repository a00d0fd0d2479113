"""The WAL of an embedded database and the changes of its catalog, merged into the one log that an archive has.

Each record and catalog gets a time from one clock, which is its position. Catalogs wait in files named by their times.
Promises: only what is durable is given out, and all that has an earlier time comes before it, also after a crash. What
was not released is kept.
Leaves to others: what becomes of the records (`backup/relay.py`).
"""

from __future__ import annotations

import heapq
import shutil
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from ...catalog.model import Catalog
from ...catalog.store import encode, for_archive
from ...errors import Error, InternalError, OperationalError
from ...storage.archive.records import Kind, Record, Stretch
from ...storage.archive.spool import FOLDER, Spool
from ...storage.directory import CATALOG_NAME, file_error, sync_directory, write_durably
from ...storage.log import EntryKind
from ...storage.log_clock import LogClock
from ...transactions import records

if TYPE_CHECKING:
    from ...catalog.catalogs import Catalogs
    from ...transactions.store import ShardStore
    from ...transactions.transactions import Transactions


class Archived(Protocol):
    """What the merged logs need of the gateway."""

    catalogs: Catalogs
    transactions: Transactions
    merged_logs: MergedLogs | None


class MergedLogs:
    """Those of a database from `begin` or `resume` until `end`. One thread at a time reads and releases."""

    sends = True
    """There is no other node that could."""

    def __init__(self, gateway: Archived, directory: Path) -> None:
        """Use `begin` or `resume`."""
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
        """Why nobody knows whether the last catalog was saved."""
        self._read_to = 0
        """The last WAL record of the last stretch; 0 unless that was read to its end."""
        self._lock = threading.Lock()
        """Held from when a catalog gets its time until it is among those below."""
        self._catalogs: list[Record] = []
        self._log.date_by(self._clock)
        gateway.catalogs.saving = self._saving
        gateway.merged_logs = self

    @classmethod
    def begin(cls, gateway: Archived, directory: Path) -> MergedLogs:
        """Begin with what an open database does next. The caller holds its write lock."""
        merged = cls(gateway, directory)
        shutil.rmtree(merged._folder, ignore_errors=True)
        return merged

    @classmethod
    def resume(cls, gateway: Archived, directory: Path) -> None:
        """Go on in a database that is being opened, before its shards are, unless it is a copy. Raises errors.Error."""
        spool = Spool(directory, gateway.catalogs.in_force.archive.timeline)
        if not spool.is_copy and spool.newest is not None:
            merged = cls(gateway, directory)
            merged._clock.pass_by(spool.newest.last)
            merged._load_catalogs()

    def end(self) -> None:
        """Keep nothing any more."""
        self._gateway.catalogs.saving = nullcontext
        self._gateway.merged_logs = None
        self._log.stop_dating()
        shutil.rmtree(self._folder, ignore_errors=True)

    def restart(self) -> None:
        """The database is open: what was not committed before never will be."""
        with self._lock:
            time_us = self._clock.next_us()
            self._catalogs.append((time_us, time_us, Kind.RESTART, "", ()))

    def now_us(self) -> int:
        """A time behind that of all records so far."""
        return self._clock.next_us()

    def beginning(self) -> int:
        """The position behind which a timeline begins that is made now."""
        return self._clock.next_us()

    def pass_by(self, time_us: int) -> None:
        """All records from now on are of later times."""
        self._clock.pass_by(time_us)

    def waiting_bytes(self, _after: int) -> int:
        """Nothing waits for another node."""
        return 0

    @contextmanager
    def at_rest(self) -> Iterator[int]:
        """While no commit is made, the position of what can be seen. The caller holds the write lock."""
        with ExitStack() as held:
            for _, store in sorted(self._gateway.transactions.stores.items()):
                held.enter_context(store.mutex)
            yield self._clock.next_us()

    def stretch(self, after: int) -> Stretch:
        """The records behind a position, up to now. Raises errors.Error, also while they are read."""
        after = max(after, self._released)
        with self._lock:
            if self._failure is not None:
                raise OperationalError(self._failure.message, sqlstate="58030", hint=self._failure.hint)
            last = self._clock.next_us()
            catalogs = [one for one in self._catalogs if one[0] > after]
        self._read_to = 0
        return Stretch(after, last, last, heapq.merge(catalogs, self._records(after, last)))

    def release(self, position: int) -> None:
        """All records of the last stretch, which ended at a position, are kept elsewhere."""
        self._released = position
        if self._read_to:
            self._log.keep_from(self._read_to + 1)
        with self._lock:
            released = [one[0] for one in self._catalogs if one[0] <= position]
            del self._catalogs[: len(released)]
        for time_us in released:
            with suppress(OSError):
                self._file(time_us).unlink()

    def start(self) -> int:
        """A position behind which are all records of the transactions that have not ended. Raises errors.Error."""
        now_us = self._clock.next_us()
        oldest = self._wal.oldest_open()
        return now_us if oldest is None else min(now_us, max(oldest.term - 1, 0))

    def position_of(self, _store: ShardStore) -> int:
        """Up to where a shard has all commits, and no others. The caller holds its mutex."""
        return self._clock.next_us()

    def position_of_catalog(self, _catalog: Catalog) -> int:
        """The same for the catalog that was saved last. The caller holds the write lock."""
        return self._clock.next_us()

    def _records(self, after: int, last: int) -> Iterator[Record]:
        """Times are assigned under the log's lock, so every record up to `last` has been appended."""
        first, end = self._log.kept_from, self._log.last_sequence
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
        """Its copy is durable first: one that a crash has kept from the catalog file is known by being the last."""
        data = encode(catalog)
        with self._lock:
            time_us = self._clock.next_us()
            try:
                self._write(time_us, data)
                yield
            except BaseException as error:
                if isinstance(error, Error) and not error.outcome_known:
                    self._failure = error  # None is saved any more; the next opening finds out.
                    raise
                with suppress(OSError):
                    self._file(time_us).unlink()
                    sync_directory(self._folder)
                raise
            self._catalogs.append((time_us, time_us, Kind.CATALOG, "", ((0, for_archive(data)),)))

    def _write(self, time_us: int, data: bytes) -> None:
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
        try:
            times = sorted(int(path.name) for path in self._folder.glob("[0-9]*"))
            kept = [(time_us, self._file(time_us).read_bytes()) for time_us in times]
            if kept and kept[-1][1] != (self._directory / CATALOG_NAME).read_bytes():
                self._file(kept.pop()[0]).unlink()
                sync_directory(self._folder)
        except OSError as error:
            raise file_error(error, f'cannot read "{self._folder}"') from None
        self._clock.pass_by(max(times, default=0))
        self._catalogs = [
            (time_us, time_us, Kind.CATALOG, "", ((0, for_archive(data)),)) for time_us, data in kept
        ]

    def _file(self, time_us: int) -> Path:
        return self._folder / f"{time_us:020}"
