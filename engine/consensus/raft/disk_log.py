"""What one Raft server keeps on its disk: hard state, log and the latest snapshot.

    log/                  records, one behind the other, in the segments of a shard's log (`storage/log.py`)
    <index>.snapshot      the snapshot that the last record of that kind names (`snapshot_file.py`)

An entry that replaces others is appended like any other: reading the records in order, an entry takes the place of
all from its index on, and of hard states the last one counts. A snapshot gets its record when its file is durable; then
the records before it that nobody needs any more are deleted, by whole segments.

Promises: what was saved with `sync` is found by every later `open`, or it raises LogDamagedError. What was not synced
is there up to some point, and nothing behind it. A tail that a crash tore is cut off. A log that could not be made
durable takes nothing more (LogFailedError).
Leaves to others: the lock that gives the directory to one process.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from enum import IntEnum
from pathlib import Path

from ...errors import LogDamagedError, LogFailedError
from ...storage.directory import file_error, sync_directory
from ...storage.log import EntryKind as RecordKind
from ...storage.log import SegmentedLog
from .codec import decode_entry, encode_entry
from .membership import Malformed, Membership
from .messages import Entry, HardState, Persisted, Snapshot
from .snapshot_file import PATTERN, read_snapshot, snapshot_path, write_snapshot

SEGMENT_BYTES = 8 << 20
_LOG_NAME = "log"
_HARD_STATE = struct.Struct("<QQQ")
_SNAPSHOT = struct.Struct("<QQ")


class _Record(IntEnum):
    """What a record says; its first byte."""

    HARD_STATE = 1
    ENTRY = 2
    SNAPSHOT = 3


class DiskLog:
    """The files of one server, open."""

    def __init__(self, directory: Path, log: SegmentedLog, sync: Callable[[int], None]) -> None:
        """Use `open`."""
        self._directory = directory
        self._log = log
        self._sync = sync
        self._hard_state = HardState()
        self._hard_state_at = 0
        self._snapshot = Snapshot(0, 0, Membership(), b"")
        self._live: list[tuple[int, Entry]] = []
        """The entries behind the snapshot, with the sequence of each one's record."""
        self._covered_at: int | None = None
        """The record of the snapshot's last entry. Without it `open` could not tell whose the next ones are."""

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
        """Open the directory, and make it if it is missing.

        cluster, server: whose it is; up to 36 bytes, and an id below 2³¹. first: the members of the cluster when it
        began, if it is made now; a server that is to join one begins without members, or with what another one's
        snapshot says, if it has that one's state already.
        Raises LogDamagedError, OperationalError.
        """
        with _explained(directory):
            directory.mkdir(parents=True, exist_ok=True)
            # Its name, too: a server that finds nothing there would be a new one, and might vote again.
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
                    self._begin(first if isinstance(first, Snapshot) else Snapshot(0, 0, first, b""))
                self._remove_all_but(self._snapshot.index)
            except BaseException:
                log.close()
                raise
        return self

    def read(self) -> Persisted:
        """What was kept."""
        return Persisted(self._hard_state, self._snapshot, tuple(entry for _, entry in self._live))

    def save(
        self, hard_state: HardState | None, snapshot: Snapshot | None, entries: Sequence[Entry], *, sync: bool
    ) -> None:
        """Keep all this, in this order; with `sync` it is durable when this returns.

        The hard state comes first, so that no crash leaves entries of a term that the server does not know.
        Raises OperationalError, after which the same may be saved again, and LogFailedError.
        """
        lacking = None if snapshot is None or self._has(snapshot) else snapshot
        if hard_state not in (None, self._hard_state) or lacking is not None:
            self._append_hard_state(hard_state or self._hard_state)
        if lacking is not None:
            self._append_snapshot(lacking)
        for entry in self._lacking(entries):
            sequence = self._append(_Record.ENTRY, encode_entry(entry), entry.term)
            self._note_entry(sequence, entry)
        if sync or snapshot is not None:
            self._log.sync(self._log.last_sequence)
        if snapshot is not None:
            self._forget()

    def close(self) -> None:
        """Make everything durable and give the files up. Raises LogFailedError."""
        self._log.close()

    def _begin(self, first: Snapshot) -> None:
        """The first records of a new server."""
        self._append_hard_state(self._hard_state)
        self._append_snapshot(first)
        self._log.sync(self._log.last_sequence)

    def _append(self, kind: _Record, body: bytes, term: int = 0) -> int:
        return self._log.append(RecordKind.OPERATIONS, "", (bytes([kind]), body), term)

    def _append_hard_state(self, state: HardState) -> None:
        body = _HARD_STATE.pack(state.term, state.vote or 0, state.commit)
        self._hard_state_at = self._append(_Record.HARD_STATE, body, state.term)
        self._hard_state = state

    def _append_snapshot(self, snapshot: Snapshot) -> None:
        try:
            write_snapshot(self._directory, snapshot, self._sync)
        except OSError as error:
            raise file_error(error, f'cannot write a snapshot in "{self._directory}"') from None
        self._append(_Record.SNAPSHOT, _SNAPSHOT.pack(snapshot.index, snapshot.term), snapshot.term)
        self._note_snapshot(snapshot)

    def _forget(self) -> None:
        """Delete what the snapshot, which is durable with its record, has made superfluous."""
        self._remove_all_but(self._snapshot.index)
        needed = self._hard_state_at if self._covered_at is None else self._covered_at
        self._log.truncate(min(needed, self._hard_state_at))

    def _remove_all_but(self, index: int) -> None:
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
        """Read all records. Returns whether there is a snapshot among them: if not, the directory is new."""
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
                        self._note_entry(record.sequence, decode_entry(body)[0])
                    case _Record.SNAPSHOT:
                        found, found_at = _SNAPSHOT.unpack(body), record.sequence
                        self._note_snapshot(Snapshot(*found, Membership(), b""))
                    case _:
                        raise Malformed(f"unknown record kind {kind}")
            except (Malformed, struct.error) as problem:
                raise LogDamagedError(f'record {record.sequence} of "{self._directory}": {problem}') from None
        if found is None:
            return False
        self._snapshot = read_snapshot(self._directory, found[0])
        if self._covered_at is None:  # It took the place of another log, of which a part may be left.
            self._live = [each for each in self._live if each[0] > found_at]
        if self._live and self._live[0][1].index != found[0] + 1:
            raise LogDamagedError(f'entry {found[0] + 1} is missing from the Raft log in "{self._directory}"')
        return True

    def _has(self, snapshot: Snapshot) -> bool:
        """Whether it is there already: the disk may have had no room for what comes behind it, the last time."""
        return (snapshot.index, snapshot.term) == (self._snapshot.index, self._snapshot.term)

    def _lacking(self, entries: Sequence[Entry]) -> Sequence[Entry]:
        """Of these entries those that are not there yet, in the same way."""
        if not entries or not self._live:
            return entries
        last = self._live[-1][1]
        at = last.index - entries[0].index
        return entries[at + 1 :] if 0 <= at < len(entries) and entries[at] == last else entries

    def _note_entry(self, sequence: int, entry: Entry) -> None:
        """An entry stands in the log, in place of all from its index on."""
        # Of entries that a snapshot has replaced, the first ones may be deleted, and the next ones still be there.
        at = entry.index - self._live[0][1].index if self._live else 0
        if at > len(self._live):
            raise Malformed(f"entry {entry.index} is out of sequence")
        del self._live[max(0, at) :]
        self._live.append((sequence, entry))

    def _note_snapshot(self, snapshot: Snapshot) -> None:
        """A snapshot takes the place of the entries up to its own, or of all if they are not what it is made of."""
        self._snapshot = snapshot
        at = snapshot.index - self._live[0][1].index if self._live else 0
        if at < 0:
            # It is read again, and what it covers was deleted for the sake of a later one, which will tell.
            self._covered_at = None
            return
        agrees = 0 <= at < len(self._live) and self._live[at][1].term == snapshot.term
        self._covered_at = self._live[at][0] if agrees else None
        self._live = self._live[at + 1 :] if agrees else []


@contextmanager
def _explained(directory: Path) -> Iterator[None]:
    """What is wrong with the files, and what to do about it. A server of a cluster need not be restored."""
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
