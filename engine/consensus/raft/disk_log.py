"""A Raft server's hard state, log and latest snapshot are persisted on disk.

    log/                  sequential records, in the segment format of the WAL (`wal/log.py`)
    <index>.snapshot      the snapshot that the last snapshot record names (`snapshot_file.py`)

The log is append-only. On replay, an entry replaces all entries from its index on, and the last hard state wins. A
snapshot's record is written once its file is durable. Obsolete earlier records are then deleted in whole segments.

Every later `open` finds what was saved with `sync`, or raises LogDamagedError. Of unsynced records a prefix survives,
and a torn tail is truncated. After a failed fsync the log accepts no more writes (LogFailedError). The caller must lock
the directory against other processes.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from enum import IntEnum
from pathlib import Path

from ...disk.directory import file_error, sync_directory
from ...errors import LogDamagedError, LogFailedError
from ...wal.log import EntryKind as RecordKind
from ...wal.log import SegmentedLog
from .codec import decode_entry, encode_entry
from .membership import Malformed, Membership
from .messages import Entry, HardState, Persisted, Snapshot
from .snapshot_file import PATTERN, read_snapshot, snapshot_path, write_snapshot

SEGMENT_BYTES = 8 << 20
_LOG_NAME = "log"
_HARD_STATE = struct.Struct("<QQQ")
_SNAPSHOT = struct.Struct("<QQ")


class _Record(IntEnum):
    """A record's first byte gives its kind."""

    HARD_STATE = 1
    ENTRY = 2
    SNAPSHOT = 3


class DiskLog:
    """A `DiskLog` holds the open files of one server."""

    def __init__(self, directory: Path, log: SegmentedLog, sync: Callable[[int], None]) -> None:
        """Wrap an open log with empty state. Callers use `open`, which also replays it."""
        self._directory = directory
        self._log = log
        self._sync = sync
        self._hard_state = HardState()
        self._hard_state_at = 0
        self._snapshot = Snapshot(0, 0, Membership(), b"")
        self._live: list[tuple[int, Entry]] = []
        """These are the entries after the snapshot, each with the sequence number of its record."""
        self._covered_at: int | None = None
        """This record has the snapshot's last entry. `open` needs it to know that later entries follow the snapshot."""

    @classmethod
    def open(
        cls,
        directory: Path,
        *,
        cluster: str,
        server: int,
        first: Membership | Snapshot,
        sync: Callable[[int], None] = os.fdatasync,
        segment_bytes: int = SEGMENT_BYTES,
    ) -> DiskLog:
        """Open and replay the Raft log in a directory, creating it if it is missing.

        `cluster` (up to 36 bytes) and `server` (below 2³¹) identify its owner. `first` initializes a new directory with
        the cluster's initial membership. A joining server starts without members, or with another server's snapshot if
        it already has that state. Raises LogDamagedError and OperationalError.
        """
        with _translated_errors(directory):
            directory.mkdir(parents=True, exist_ok=True)
            # Make the directory entry durable too. A server that lost it would start as new, and might vote twice.
            sync_directory(directory.parent)
            had_snapshot = any(directory.glob(PATTERN))
            log = SegmentedLog.open(
                directory / _LOG_NAME,
                database_id=cluster,
                shard=server,
                create=not had_snapshot,
                sync=sync,
                segment_bytes=segment_bytes,
            )
            try:
                self = cls(directory, log, sync)
                if not self._replay():
                    self._initialize(first if isinstance(first, Snapshot) else Snapshot(0, 0, first, b""))
                self._remove_other_snapshots(self._snapshot.index)
            except BaseException:
                log.close()
                raise
        return self

    def read(self) -> Persisted:
        """Return the saved term, vote and commit index, the latest snapshot, and the log entries after it."""
        return Persisted(self._hard_state, self._snapshot, tuple(entry for _, entry in self._live))

    def save(
        self, hard_state: HardState | None, snapshot: Snapshot | None, entries: Sequence[Entry], *, sync: bool
    ) -> None:
        """Write the hard state, snapshot and entries. With `sync`, they are durable on return.

        The hard state comes first, so that no crash leaves entries of a term that the server does not know. Raises
        OperationalError, after which the call may be retried, and LogFailedError.
        """
        new_snapshot = None if snapshot is None or self._has_snapshot(snapshot) else snapshot
        if hard_state not in (None, self._hard_state) or new_snapshot is not None:
            self._append_hard_state(hard_state or self._hard_state)
        if new_snapshot is not None:
            self._append_snapshot(new_snapshot)
        for entry in self._unsaved_entries(entries):
            sequence = self._append(_Record.ENTRY, encode_entry(entry), entry.term)
            self._track_entry(sequence, entry)
        if sync or snapshot is not None:
            self._log.sync(self._log.last_sequence)
        if snapshot is not None:
            self._delete_obsolete()

    def close(self) -> None:
        """Make everything durable and close the files. Raises LogFailedError."""
        self._log.close()

    def _initialize(self, first: Snapshot) -> None:
        """Initialize a new Raft log: write an empty hard state and the initial snapshot, and fsync them."""
        self._append_hard_state(self._hard_state)
        self._append_snapshot(first)
        self._log.sync(self._log.last_sequence)

    def _append(self, kind: _Record, body: bytes, term: int = 0) -> int:
        """Append a record of this kind without an fsync, and return its sequence number."""
        return self._log.append(RecordKind.OPERATIONS, "", (bytes([kind]), body), term)

    def _append_hard_state(self, state: HardState) -> None:
        """Append a record of the term, vote and commit index, and remember it as the current hard state."""
        body = _HARD_STATE.pack(state.term, state.vote or 0, state.commit)
        self._hard_state_at = self._append(_Record.HARD_STATE, body, state.term)
        self._hard_state = state

    def _append_snapshot(self, snapshot: Snapshot) -> None:
        """Write a snapshot's file durably, append the record that names it, and forget the entries it replaces."""
        try:
            write_snapshot(self._directory, snapshot, self._sync)
        except OSError as error:
            raise file_error(error, f'cannot write a snapshot in "{self._directory}"') from None
        self._append(_Record.SNAPSHOT, _SNAPSHOT.pack(snapshot.index, snapshot.term), snapshot.term)
        self._track_snapshot(snapshot)

    def _delete_obsolete(self) -> None:
        """Delete older snapshot files and the log segments before the latest snapshot, which must be durable."""
        self._remove_other_snapshots(self._snapshot.index)
        needed = self._hard_state_at if self._covered_at is None else self._covered_at
        self._log.truncate(min(needed, self._hard_state_at))

    def _remove_other_snapshots(self, index: int) -> None:
        """Delete all snapshot files except the one at `index`, and any half-written files."""
        kept = snapshot_path(self._directory, index)
        try:
            left = [path for path in self._directory.iterdir() if path.is_file() and path != kept]
            for path in left:
                if path.suffix in {".snapshot", ".new"}:
                    path.unlink()
            sync_directory(self._directory)
        except OSError as error:
            raise file_error(error, f'cannot remove old snapshots in "{self._directory}"') from None

    def _replay(self) -> bool:
        """Replay all records. Return whether one is a snapshot; if not, the directory is new."""
        found: tuple[int, int] | None = None
        found_at = 0
        for record in self._log.entries(self._log.first_sequence - 1):
            kind, body = record.body[0], record.body[1:]
            try:
                match kind:
                    case _Record.HARD_STATE:
                        term, vote, commit = _HARD_STATE.unpack(body)
                        self._hard_state = HardState(term, vote or None, commit)
                        self._hard_state_at = record.sequence
                    case _Record.ENTRY:
                        self._track_entry(record.sequence, decode_entry(body)[0])
                    case _Record.SNAPSHOT:
                        found, found_at = _SNAPSHOT.unpack(body), record.sequence
                        self._track_snapshot(Snapshot(*found, Membership(), b""))
                    case _:
                        raise Malformed(f"unknown record kind {kind}")
            except (Malformed, struct.error) as problem:
                raise LogDamagedError(f'record {record.sequence} of "{self._directory}": {problem}') from None
        if found is None:
            return False
        self._snapshot = read_snapshot(self._directory, found[0])
        if self._covered_at is None:  # The snapshot replaced a different log, part of which may remain.
            self._live = [each for each in self._live if each[0] > found_at]
        if self._live and self._live[0][1].index != found[0] + 1:
            raise LogDamagedError(f'entry {found[0] + 1} is missing from the Raft log in "{self._directory}"')
        return True

    def _has_snapshot(self, snapshot: Snapshot) -> bool:
        """Return whether the snapshot is already saved, as when an earlier `save` then ran out of disk space."""
        return (snapshot.index, snapshot.term) == (self._snapshot.index, self._snapshot.term)

    def _unsaved_entries(self, entries: Sequence[Entry]) -> Sequence[Entry]:
        """Return the entries that an earlier, interrupted `save` has not already written."""
        if not entries or not self._live:
            return entries
        last = self._live[-1][1]
        at = last.index - entries[0].index
        return entries[at + 1 :] if 0 <= at < len(entries) and entries[at] == last else entries

    def _track_entry(self, sequence: int, entry: Entry) -> None:
        """Add an entry to the in-memory copy of the saved log, replacing all entries from its index on."""
        # Only a prefix of the entries that a snapshot replaced may have been deleted.
        at = entry.index - self._live[0][1].index if self._live else 0
        if at > len(self._live):
            raise Malformed(f"entry {entry.index} is out of sequence")
        del self._live[max(0, at) :]
        self._live.append((sequence, entry))

    def _track_snapshot(self, snapshot: Snapshot) -> None:
        """Make a snapshot current in memory, and drop the entries up to its index, or all if they conflict."""
        self._snapshot = snapshot
        at = snapshot.index - self._live[0][1].index if self._live else 0
        if at < 0:
            # This is a replay, and the covered entries were deleted for a later snapshot, whose record will decide.
            self._covered_at = None
            return
        agrees = 0 <= at < len(self._live) and self._live[at][1].term == snapshot.term
        self._covered_at = self._live[at][0] if agrees else None
        self._live = self._live[at + 1 :] if agrees else []


@contextmanager
def _translated_errors(directory: Path) -> Iterator[None]:
    """Convert a block's OSError to a duckraft error, and give a damaged log's error the hint to rejoin."""
    try:
        yield
    except (LogDamagedError, LogFailedError) as error:
        raise type(error)(
            error.message,
            hint="Nothing was changed. Remove this server from the cluster, and rejoin it with an empty "
            "directory. Never restore an older copy of its files.",
        ) from error
    except OSError as error:
        raise file_error(error, f'cannot open "{directory}"') from None
