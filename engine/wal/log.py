"""An append-only, segmented log stores the WAL of an embedded database.

When `sync` returns, the entries are on disk, and every later `open` finds them or raises. Entries are numbered without
gaps. A failed append leaves the log unchanged. After a failed fsync the disk's state is unknown, so the log rejects all
writes until it is reopened.

The log is thread-safe, and concurrent waiters share an fsync. The data directory's lock excludes other processes. The
caller interprets and replays the entries, and decides when to truncate.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from zlib import crc32

from ..disk.directory import file_error, sync_directory
from ..errors import InterfaceError, LogDamagedError, LogFailedError, OperationalError, invariant
from .group_sync import GroupSync
from .log_clock import LogClock
from .log_mark import MARK_NAME, Mark, MarkFile
from .log_recovery import recover
from .log_segment import (
    BODY_BYTES_MAX,
    TRANSACTION_BYTES_MAX,
    Buffer,
    Entry,
    EntryHeader,
    EntryKind,
    Identity,
    Segment,
    create_segment,
    pack_entry_header,
    read_entries,
    segment_path,
    write_at,
)

__all__ = ["Entry", "EntryKind", "SegmentedLog"]

SEGMENT_BYTES = 64 << 20
_PREALLOCATED_BYTES = 1 << 20
_EARLY_WRITEBACK_BYTES = 1 << 20

Sync = Callable[[int], None]


class SegmentedLog:
    """This is an open log, which is also a context manager.

    If it is empty, `last_sequence` is `first_sequence` − 1. `repaired_bytes` is the size of the torn tail that `open`
    removed.
    """

    def __init__(
        self,
        directory: Path,
        identity: Identity,
        segments: list[Segment],
        mark: MarkFile,
        sync: Sync,
        segment_bytes: int,
        repaired_bytes: int,
    ) -> None:
        """Open the last of the already verified segments for appending. Callers use `open`, which runs recovery."""
        self.repaired_bytes = repaired_bytes
        self._directory = directory
        self._identity = identity
        self._segments = segments
        self._mark = mark
        self._sync = sync
        self._segment_bytes = segment_bytes
        self._lock = threading.Lock()
        """This lock protects the attributes below."""
        self._group_sync = GroupSync(self._lock)
        self._descriptor = os.open(segments[-1].path, os.O_RDWR)
        self._allocated = segments[-1].end
        self._durable = segments[-1].last_sequence
        self._failure: BaseException | None = None
        self._closed = False
        self._clock: LogClock | None = None
        self.retained_from = 0
        """While entries are timestamped, `truncate` retains everything from this sequence on."""

    @classmethod
    def open(
        cls,
        directory: Path,
        *,
        database_id: str,
        shard: int,
        create: bool = True,
        first_sequence: int = 1,
        sync: Sync = os.fdatasync,
        segment_bytes: int = SEGMENT_BYTES,
    ) -> SegmentedLog:
        """Open the log in `directory`. With `create`, create it first if it is missing.

        All entries are verified, a torn tail is removed, and the rest is made durable. `database_id` and `shard` are as
        in `Identity`. A new log starts at `first_sequence`. `sync` must make a descriptor's data durable or raise
        OSError. A new segment starts at about `segment_bytes`.

        Raises LogDamagedError for a corrupt log, and OperationalError.
        """
        identity = Identity(database_id, shard)
        try:
            if not create:
                _check_exists(directory)
            if not directory.exists():
                directory.mkdir()
            mark = MarkFile(directory / MARK_NAME, identity)
            try:
                recovered = recover(directory, identity, mark, sync)
                segments = recovered.segments if recovered else []
                repaired_bytes = recovered.repaired_bytes if recovered else 0
                if not segments:
                    sync_directory(directory.parent)  # After a crash, the directory entry may not be durable.
                    segments = [create_segment(directory, identity, first_sequence, sync)]
                mark.note(Mark(segments[0].first_sequence, segments[-1].last_sequence))
                return cls(directory, identity, segments, mark, sync, segment_bytes, repaired_bytes)
            except BaseException:
                mark.close()
                raise
        except OSError as error:
            raise file_error(error, f'cannot open the log in "{directory}"') from None

    @property
    def first_sequence(self) -> int:
        """Return the sequence of the oldest remaining entry."""
        with self._lock:
            return self._segments[0].first_sequence

    @property
    def last_sequence(self) -> int:
        """Return the sequence of the last entry, durable or not."""
        with self._lock:
            return self._segments[-1].last_sequence

    @property
    def durable_sequence(self) -> int:
        """Return the sequence up to which entries are durable."""
        with self._lock:
            return self._durable

    @property
    def size_bytes(self) -> int:
        """Return the size of all entries and segment headers, excluding preallocated space."""
        with self._lock:
            return sum(segment.end for segment in self._segments)

    def is_durable(self, sequence: int) -> bool:
        """Return whether an entry is durable, without waiting for the lock."""
        return sequence <= self._durable

    def append(self, kind: EntryKind, transaction: str, body: bytes | Sequence[Buffer], term: int = 0) -> int:
        """Write an entry and return its sequence. It is not durable until `sync`.

        `transaction` has up to 64 ASCII characters. `body` is bytes, or buffers that are written in order without
        copying, of at most 4 GiB − 1 in total.

        Raises OperationalError if the write fails (53100 for a full disk), which leaves the log unchanged and usable.
        Raises LogFailedError if the log has failed.
        """
        name = transaction.encode("ascii")
        invariant(len(name) <= TRANSACTION_BYTES_MAX, "the name of a transaction fits into an entry")
        parts = [body] if isinstance(body, bytes) else body
        checksum = body_bytes = 0
        for part in parts:
            checksum = crc32(part, checksum)
            body_bytes += part.nbytes if isinstance(part, memoryview) else len(part)
        if body_bytes > BODY_BYTES_MAX:
            raise OperationalError(
                f"log entry of {body_bytes} bytes is too large",
                sqlstate="54000",
                hint=f"Modify fewer rows per statement. The limit is {BODY_BYTES_MAX} bytes.",
            )
        with self._lock:
            self._rotate_if_full(body_bytes)
            segment = self._segments[-1]
            sequence = segment.last_sequence + 1
            if self._clock is not None:
                term = self._clock.next_us()
            header = EntryHeader(checksum, body_bytes, sequence, term, self._durable, kind, name)
            self._write([pack_entry_header(header, segment.seed), *parts], header.total_bytes)
            segment.add(header.total_bytes)
            return sequence

    def sync(self, up_to: int) -> None:
        """Wait until all entries up to `up_to` are durable. Concurrent waiters share an fsync.

        Once an fsync has failed, this and all later calls raise LogFailedError, and the outcome is unknown.
        """
        if self.is_durable(up_to):
            return
        with self._lock:
            invariant(up_to <= self._segments[-1].last_sequence, "only what was appended is made durable")
            while self._durable < up_to:
                self._check_usable(outcome_known=False)
                last = self._segments[-1].last_sequence
                if self._group_sync.begin_or_wait(up_to, last):
                    self._sync_all(last)

    def entries(self, after: int = 0) -> Iterator[Entry]:
        """Iterate over the current entries that follow `after`, with one body in memory at a time.

        Do not truncate unread entries. Raises LogDamagedError if the log was truncated beyond `after`, or ends before
        it. The iteration can raise LogDamagedError or OperationalError.
        """
        with self._lock:
            segments = list(self._segments)
        first, last = segments[0].first_sequence, segments[-1].last_sequence
        if not first - 1 <= after <= last:
            raise LogDamagedError(
                f'the log in "{self._directory}" contains entries {first} to {last}, but all entries after '
                f"{after} are required",
                hint="The log and the shard file do not match. Restore the directory from one backup.",
            )
        return self._read(segments, after + 1, last)

    def __iter__(self) -> Iterator[Entry]:
        return self.entries(self.first_sequence - 1)

    def read(self, sequence: int) -> Entry:
        """Return an entry, which must exist. Raises LogDamagedError or OperationalError."""
        with self._lock:
            segments = list(self._segments)
        invariant(
            segments[0].first_sequence <= sequence <= segments[-1].last_sequence, "the entry is in the log"
        )
        return next(self._read(segments, sequence, sequence))

    def start_timestamps(self, clock: LogClock) -> None:
        """Start timestamping new entries for the archive, and block truncation until `retain_from` permits it.

        The timestamps increase, and are stored in each entry's `term`.
        """
        if (last := self.last_sequence) >= self.first_sequence:
            clock.advance_to(self.read(last).term)
        with self._lock:
            self._clock, self.retained_from = clock, self._segments[0].first_sequence

    def retain_from(self, sequence: int) -> None:
        """Allow the truncation of timestamped entries before `sequence`."""
        with self._lock:
            self.retained_from = sequence

    def stop_timestamps(self) -> None:
        """Stop timestamping new entries, and stop retaining entries from truncation."""
        with self._lock:
            self._clock = None

    def can_truncate(self, before: int) -> bool:
        """Return whether `truncate` would delete anything."""
        with self._lock:
            oldest = self._segments[0]
            return oldest.first_sequence <= oldest.last_sequence < self._truncation_limit(before)

    def truncate(self, before: int) -> None:
        """Delete the segments whose entries all precede `before`. `last_sequence` does not change.

        The operation is crash-safe. Raises OperationalError or LogFailedError.
        """
        with self._lock, self._group_sync.paused():
            self._check_usable()
            before = self._truncation_limit(before)
            last = self._segments[-1]
            if last.first_sequence <= last.last_sequence < before:
                self._begin_segment()
            kept = [segment for segment in self._segments[:-1] if segment.last_sequence >= before]
            kept.append(self._segments[-1])
            if obsolete := self._segments[: -len(kept)]:
                try:
                    # Save the mark first, so that recovery does not report the deleted segments as missing.
                    self._mark.save(Mark(kept[0].first_sequence, self._durable), self._sync)
                    self._segments = kept
                    for segment in obsolete:
                        segment.path.unlink()
                    sync_directory(self._directory)
                except OSError as error:
                    raise file_error(error, f'cannot truncate the log in "{self._directory}"') from None

    def close(self) -> None:
        """Make everything durable and close the files. Closing twice, or closing a failed log, is harmless.

        Raises LogFailedError, but closes the log even then.
        """
        with self._lock, self._group_sync.paused():
            if self._closed:
                return
            self._closed = True
            try:
                if self._failure is None:
                    self._finish_segment()
                    with suppress(OSError):
                        self._mark.save(self._current_mark(), self._sync)
            finally:
                os.close(self._descriptor)
                self._mark.close()

    def __enter__(self) -> SegmentedLog:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    # Except for `_read`, the methods below require the caller to hold the lock.

    def _check_usable(self, *, outcome_known: bool = True) -> None:
        """Raise LogFailedError if the log has failed, or InterfaceError if it is closed."""
        self._check_not_failed(outcome_known=outcome_known)
        if self._closed:
            raise InterfaceError(f'the log in "{self._directory}" is closed', sqlstate="08000")

    def _check_not_failed(self, *, outcome_known: bool) -> None:
        """Raise LogFailedError if an earlier I/O failure, such as of an fsync, has left the disk's state unknown."""
        if (failure := self._failure) is not None:
            reason = (isinstance(failure, OSError) and failure.strerror) or type(failure).__name__
            raise LogFailedError(
                f'could not fsync the log in "{self._directory}": {reason}',
                hint="Check the disk, then reopen the database to recover what is on disk.",
                outcome_known=outcome_known,
            )

    def _truncation_limit(self, before: int) -> int:
        """Return the sequence before which the log may be truncated: `before`, or less if the archive needs more."""
        return before if self._clock is None else min(before, self.retained_from)

    def _current_mark(self) -> Mark:
        """Return a mark with the log's oldest remaining sequence and its last durable one."""
        return Mark(self._segments[0].first_sequence, self._durable)

    def _sync_all(self, target: int) -> None:
        """Fsync the entries up to `target`, releasing the lock so that other threads can append."""
        first = self._segments[0].first_sequence
        try:
            self._lock.release()
            self._sync_now(self._descriptor)
            self._mark.note(Mark(first, target))
        finally:
            self._lock.acquire()
            self._group_sync.end(failed=self._failure is not None)
        self._durable = target

    def _sync_now(self, descriptor: int) -> None:
        """Fsync a file. On an error, mark the log as failed until it is reopened, and raise LogFailedError."""
        try:
            self._sync(descriptor)
        except OSError as error:
            # Record the failure before any other call, or an interrupt could make it go unnoticed.
            self._failure = error
        self._check_not_failed(outcome_known=False)

    def _rotate_if_full(self, body_bytes: int) -> None:
        """Start a new segment if the current one cannot take an entry of this size."""
        self._check_usable()
        if self._is_full(body_bytes):
            with self._group_sync.paused():
                self._check_usable()
                if self._is_full(body_bytes):
                    self._begin_segment()

    def _is_full(self, body_bytes: int) -> bool:
        """Return whether an entry of this size needs a new segment. An empty segment takes any entry."""
        segment = self._segments[-1]
        is_empty = segment.last_sequence < segment.first_sequence
        return not is_empty and segment.end + body_bytes > self._segment_bytes

    def _finish_segment(self) -> None:
        """Trim the last segment's preallocated space, and make the segment durable."""
        segment = self._segments[-1]
        try:
            # Truncate even if the size looks right: bytes removed after a full disk or by a killed recovery can
            # reappear after a power failure, and fdatasync need not persist a shrinking length.
            os.ftruncate(self._descriptor, segment.end)
            os.fsync(self._descriptor)
        except OSError as error:
            self._failure = error
        self._check_not_failed(outcome_known=False)
        self._allocated = segment.end
        self._sync_now(self._descriptor)
        self._durable = segment.last_sequence

    def _begin_segment(self) -> None:
        """Start a new segment, after making the current one complete and durable."""
        self._finish_segment()
        first = self._durable + 1
        try:
            segment = create_segment(self._directory, self._identity, first, self._sync)
            descriptor = os.open(segment.path, os.O_RDWR)
        except BaseException as error:
            if segment_path(self._directory, first).exists():
                # The old segment can take no more entries, and the new one may not survive a power failure.
                self._failure = error
                self._check_not_failed(outcome_known=True)
            if isinstance(error, OSError):
                problem = f'could not create a log segment in "{self._directory}"'
                raise file_error(error, problem) from None
            raise
        os.close(self._descriptor)
        self._descriptor = descriptor
        self._segments.append(segment)
        self._allocated = segment.end
        self._mark.note(self._current_mark())

    def _write(self, parts: list[Buffer], total_bytes: int) -> None:
        """Write an entry at the end of the last segment, without an fsync. On an error, remove it and raise."""
        segment = self._segments[-1]
        end = segment.end + total_bytes
        try:
            if end > self._allocated:
                self._allocate(end)
            write_at(self._descriptor, parts, segment.end, total_bytes)
        except OSError as error:
            self._undo_partial_write(segment, error)
        if total_bytes >= _EARLY_WRITEBACK_BYTES:
            # This makes Linux start writeback without waiting, so the next `sync` has little to do.
            with suppress(OSError):
                os.posix_fadvise(self._descriptor, segment.end, total_bytes, os.POSIX_FADV_DONTNEED)

    def _allocate(self, end: int) -> None:
        """Preallocate space, since an fsync is faster if it need not extend the file."""
        wanted = end + _PREALLOCATED_BYTES - self._allocated
        with suppress(OSError):
            os.posix_fallocate(self._descriptor, self._allocated, wanted)
        self._allocated = end + _PREALLOCATED_BYTES

    def _undo_partial_write(self, segment: Segment, error: OSError) -> None:
        """Remove a partially written entry, and raise the error."""
        try:
            os.ftruncate(self._descriptor, segment.end)
        except OSError as second:
            self._failure = second
            self._check_not_failed(outcome_known=True)
        self._allocated = segment.end
        raise file_error(error, f'cannot write to the log "{segment.path}"')

    def _read(self, segments: list[Segment], first: int, last: int) -> Iterator[Entry]:
        """Yield the entries from sequence `first` through `last`. Raises LogDamagedError or OperationalError."""
        try:
            for segment in segments:
                if segment.first_sequence <= last and segment.last_sequence >= first:
                    yield from read_entries(
                        segment, max(first, segment.first_sequence), min(last, segment.last_sequence)
                    )
        except OSError as error:
            raise file_error(error, f'cannot read the log in "{self._directory}"') from None


def _check_exists(directory: Path) -> None:
    """Raise LogDamagedError for a missing log, so that it is not mistaken for a new one."""
    if not any(directory.glob("*.log")):
        problem = "has no segments" if directory.exists() else "is missing"
        raise LogDamagedError(
            f'the log in "{directory}" {problem}: changes not yet written to the shard files are lost',
            hint="Restore the whole database directory from one backup. Nothing was changed.",
        )
