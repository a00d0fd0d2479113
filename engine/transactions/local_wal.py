"""Manages the WAL of an embedded database, which all its shards share.

A record is retained while its transaction is open, and until each shard that it changes has been checkpointed. A shard
without commits since its checkpoint retains nothing. Before records are deleted, the shards' checkpoint positions are
saved, so that an outdated shard file is not mistaken for an idle one.

See `wal/log.py` for segments and fsync, `recovery.py` for replay, and `wal_migration.py` for creation.
"""

from __future__ import annotations

import json
import os
import threading
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from pathlib import Path

from ..disk.directory import check_checkpoint_space, file_error, replace_file
from ..errors import CatalogFileError, Error, LogDamagedError, invariant
from ..storage import shard
from ..storage.failures import outcome_unknown
from ..tasks import Wake
from ..wal.log import Entry, EntryKind, SegmentedLog, Sync
from . import records
from .wal_writer import WalWriter

ALL_SHARDS = -2
"""The headers of the WAL's segments carry this shard number."""

_CHECKPOINTS_NAME = "checkpoints"
_RESTORE_HINT = "Part of the directory comes from an older copy. Restore the whole directory from one backup."


class LocalWal:
    """This thread-safe `Wal` uses an existing directory until `log` is closed. Its methods raise errors.Error."""

    is_replicated = False

    def __init__(self, path: Path, database_id: str, sync: Sync = os.fdatasync) -> None:
        self.path = path
        self.log = SegmentedLog.open(path, database_id=database_id, shard=ALL_SHARDS, create=False, sync=sync)
        try:
            self._checkpoints = _load_checkpoints(path)
        except BaseException:
            self.log.close()
            raise
        self._writer = WalWriter(self.log)
        self._shard_logs: dict[int, LocalShardLog] = {}
        self._truncating = threading.Lock()
        self._lock = threading.Lock()
        """This lock guards the attributes below."""
        self._open: dict[str, int] = {}
        """This maps each open transaction that has records to a sequence number at or before its first one."""
        self._dirty: dict[int, int] = {}
        """This maps each shard with commits since its checkpoint to a sequence at or before their first record."""
        self._dirty_again: dict[int, int] = {}
        """This is like `_dirty`, for the commits made since the shard's latest checkpoint began."""

    def shard_log(self, number: int) -> LocalShardLog:
        """Return a shard's view of the WAL."""
        return self._shard_logs.setdefault(number, LocalShardLog(self, number))

    def append_operations(self, transaction: str, number: int, operations: bytes) -> int:
        """Log operations ahead of their commit, and return the record's sequence number."""
        with self._lock:
            self._open.setdefault(transaction, self.log.last_sequence + 1)
        return self._append(EntryKind.OPERATIONS, transaction, {number: operations})

    def append_abort(self, transaction: str) -> int:
        """Log an ABORT and return its sequence number. The transaction's records are released even if that fails."""
        with self._lock:
            self._open.pop(transaction, None)
        return self._append(EntryKind.ABORT, transaction, {})

    def append_commit(
        self, transaction: str, operations: Mapping[int, bytes], _modes: Collection[str]
    ) -> int:
        """Append a commit record, retain it until its shards are checkpointed, and return its sequence number."""
        with self._lock:
            sequence = self._append(EntryKind.COMMIT, transaction, operations)
            first = self._open.pop(transaction, sequence)
            for number in operations:
                self.retain(number, first)
        return sequence

    def _append(self, kind: EntryKind, transaction: str, operations: Mapping[int, bytes]) -> int:
        """Append a record without an fsync, count it for its shards, and return its sequence number."""
        sequence = self.log.append(kind, transaction, records.encode(operations))
        for number, encoded in operations.items():
            self._shard_logs[number].note(sequence, len(encoded))
        return sequence

    def retain(self, number: int, first: int) -> None:
        """Retain the records from `first` on until a shard's next checkpoint.

        Outside this class, only recovery calls it.
        """
        for dirty in (self._dirty, self._dirty_again):
            dirty[number] = min(first, dirty.get(number, first))

    def begin_checkpoint(self, number: int) -> None:
        """Mark the start of a checkpoint, which will contain the shard's commits so far and no later ones."""
        with self._lock:
            self._dirty_again.pop(number, None)

    def log_and_wake(self, append: Callable[[], int], _size_bytes: int, wake: Wake) -> None:
        """Have the WAL writer thread append and fsync a commit, and then call `wake`."""
        self._writer.request(append, wake)

    def is_durable(self, sequence: int) -> bool:
        """Return whether a record has been fsynced."""
        return self.log.is_durable(sequence)

    def wait(self, sequence: int) -> None:
        """Wait until a record has been fsynced. A disk failure raises an error whose outcome is unknown."""
        try:
            self.log.sync(sequence)
        except Error as error:
            raise outcome_unknown(error) from None

    def applied(self, sequence: int) -> None:
        """Do nothing, since there are no replicas."""

    def shards_retaining(self, sequence: int) -> list[int]:
        """Return the shards that need a checkpoint before the records up to `sequence` can be deleted."""
        with self._lock:
            return [number for number, first in self._dirty.items() if first <= sequence]

    def oldest_open(self) -> Entry | None:
        """Return a record at or before all records of open transactions, or None if they have none."""
        with self._truncating:
            with self._lock:
                first = min(self._open.values(), default=None)
            return None if first is None or first > self.log.last_sequence else self.log.read(first)

    def checkpointed(self, number: int, applied: int) -> None:
        """Record a shard's completed checkpoint, and truncate the WAL where possible."""
        with self._truncating:
            self._checkpoints[number] = applied
            with self._lock:
                self._dirty.pop(number, None)
                if number in self._dirty_again:
                    self._dirty[number] = self._dirty_again[number]
                before = min([self.log.last_sequence + 1, *self._dirty.values(), *self._open.values()])
            if self.log.can_truncate(before):
                save_checkpoints(self.path, self._checkpoints)
                self.log.truncate(before)

    def check_files(self, applied: Mapping[int, int]) -> None:
        """Raise if the shard files do not match the WAL. `applied` has the position of each file in the catalog."""
        if any(position and number not in applied for number, position in self._checkpoints.items()):
            raise unlisted_shard(self.path)
        for number, position in applied.items():
            check_position(number, position, self._checkpoints.get(number, 0), self.log.last_sequence)
        self._checkpoints = dict(applied)


class LocalShardLog:
    """This class is one shard's view of the WAL. Its counters only schedule checkpoints, and need not be exact."""

    def __init__(self, wal: LocalWal, number: int) -> None:
        self.last_sequence = wal.log.first_sequence - 1
        self.size_bytes = self._checkpointing_bytes = 0
        self._wal = wal
        self._number = number

    def note(self, sequence: int, size_bytes: int) -> None:
        """Record the shard's latest sequence number, and add to its WAL size since the last checkpoint."""
        self.last_sequence = sequence
        self.size_bytes += size_bytes

    def append(self, kind: EntryKind, transaction: str, body: bytes) -> int:
        """Append an OPERATIONS or ABORT record, not yet durably, and return its sequence number."""
        if kind is EntryKind.ABORT:
            return self._wal.append_abort(transaction)
        return self._wal.append_operations(transaction, self._number, body)

    def read(self, sequence: int, transaction: str) -> Entry:
        """Read back this shard's part of a transaction's record."""
        entry = self._wal.log.read(sequence)
        invariant(entry.transaction == transaction, "a transaction reads back only its own records")
        return replace(entry, body=records.decode(entry.body)[self._number])

    def prepare_checkpoint(self) -> None:
        """Check the disk space and mark the start of a checkpoint. Applied commits are always durable already."""
        check_checkpoint_space(self._wal.path, self.size_bytes)
        self._wal.begin_checkpoint(self._number)
        self._checkpointing_bytes = self.size_bytes

    def checkpointed(self, applied: int) -> None:
        """Record that the checkpoint is complete up to commit `applied`."""
        self.size_bytes -= self._checkpointing_bytes
        self._wal.checkpointed(self._number, applied)


def save_checkpoints(path: Path, positions: Mapping[int, int]) -> None:
    """Durably record, in a WAL's directory, the position that each shard file has at least. Raises errors.Error."""
    replace_file(path / _CHECKPOINTS_NAME, json.dumps(sorted(positions.items())).encode())


def _load_checkpoints(path: Path) -> dict[int, int]:
    """Read the saved checkpoint position of each shard. Raises LogDamagedError if missing or corrupt."""
    file = path / _CHECKPOINTS_NAME
    try:
        return {int(number): int(position) for number, position in json.loads(file.read_bytes())}
    except FileNotFoundError, ValueError, TypeError:
        raise LogDamagedError(
            f'"{file}" is missing or damaged', hint="Restore the whole directory from one backup."
        ) from None
    except OSError as error:
        raise file_error(error, f'cannot read "{file}"') from None


def check_position(number: int, applied: int, lowest: int, highest: int) -> None:
    """Raise CatalogFileError unless a shard file is at a position from which its WAL continues."""
    if not lowest <= applied <= highest:
        raise CatalogFileError(
            f"the file of {shard.alias(number)} is {'older' if applied < lowest else 'newer'} than its WAL: the "
            f"file is at record {applied}, but must be between {lowest} and {highest}",
            hint=_RESTORE_HINT,
        )


def unlisted_shard(path: Path) -> CatalogFileError:
    """Return the error for WAL records of a shard that the catalog lacks."""
    return CatalogFileError(
        f'catalog file is older than the WAL in "{path}" and does not list all its shards', hint=_RESTORE_HINT
    )
