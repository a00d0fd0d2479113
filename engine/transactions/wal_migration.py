"""Migrates any per-shard logs of earlier versions into a directory's WAL when that is created.

The commits that the shard files lack are copied, and ordinary recovery then replays them. The steps are:

1. Write `logs/wal.new`. Until step 2 the directory still belongs to the earlier version, and a retry starts over.
2. Write the guard, a segment of a format that earlier versions reject. From here on a retry continues.
3. Delete the per-shard logs, then rename `wal.new` to `wal`.

A crash at any point loses nothing. No shard file is written, and archive positions are preserved.
"""

from __future__ import annotations

import heapq
import shutil
import struct
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path

from .. import crashpoints
from ..catalog.objects import REFERENCE_SHARD
from ..disk.directory import DataDirectory, file_error, replace_file, sync_directory
from ..errors import CatalogFileError, LogDamagedError
from ..wal.log import Entry, EntryKind, SegmentedLog
from ..wal.log_segment import GUARD_HEADER
from . import records
from .local_wal import ALL_SHARDS, check_position, save_checkpoints, unlisted_shard

_GUARD_NAME = f"{'9' * 20}.log"
_SHARD = struct.Struct("<i")
_COUNT = struct.Struct("<H")


def has_wal(directory: DataDirectory) -> bool:
    """Return whether a directory has the shared WAL, or a migration to it that can no longer be undone."""
    return _guard_path(directory).exists() or directory.wal_path.exists()


def create_wal(
    directory: DataDirectory, database_id: str, applied: Mapping[int, int], *, has_archive: bool = False
) -> None:
    """Build `wal.new` from the unapplied commits of old per-shard logs, and lock earlier versions out.

    `applied` has the position of each shard file that has a log of its own. Raises errors.Error.
    """
    new, guard = _new_wal_path(directory), _guard_path(directory)
    try:
        with ExitStack() as stack:
            logs = _open_logs(directory, database_id, applied, stack)
            if new.exists():
                shutil.rmtree(new)
            first = max((log.last_sequence for log in logs.values()), default=0) + 1
            with SegmentedLog.open(
                new, database_id=database_id, shard=ALL_SHARDS, first_sequence=first
            ) as wal:
                for number in logs:
                    _copy_commits(logs, number, applied[number], wal)
                if has_archive:
                    _copy_for_archive(logs, wal)
        save_checkpoints(new, applied)
        crashpoints.reach("migration-copied")
        guard.parent.mkdir(exist_ok=True)
        sync_directory(new.parent)
        replace_file(guard, GUARD_HEADER)
    except OSError as error:
        raise file_error(error, f'cannot create the WAL in "{new}"') from None
    finally:
        if not guard.exists():
            shutil.rmtree(new, ignore_errors=True)


def install_wal(directory: DataDirectory) -> None:
    """Delete the old per-shard logs and rename `wal.new` into place, unless done. Raises errors.Error."""
    new, guard = _new_wal_path(directory), _guard_path(directory)
    folders = [directory.log_path(number) for number in sorted(directory.shards_with_logs())]
    try:
        old = [file for folder in folders for file in folder.iterdir() if file != guard]
        if new.exists() and not directory.wal_path.exists():
            sync_directory(guard.parent)  # A killed process may not have made the guard durable.
            for file in old:
                crashpoints.reach("migration-deleting")
                file.unlink()
            for folder in set(folders) - {guard.parent}:
                folder.rmdir()
            sync_directory(guard.parent)
            sync_directory(new.parent)
            new.rename(directory.wal_path)
        elif any(file.suffix == ".log" for file in old):
            raise CatalogFileError(
                f'"{new.parent}" contains logs of different versions of duckraft',
                hint="Restore one backup into an empty directory.",
            )
        sync_directory(new.parent)
    except OSError as error:
        raise file_error(error, f'cannot open the WAL in "{directory.wal_path}"') from None


def _guard_path(directory: DataDirectory) -> Path:
    """Return the path of the guard segment, which keeps earlier versions from opening the directory."""
    return directory.log_path(REFERENCE_SHARD) / _GUARD_NAME


def _new_wal_path(directory: DataDirectory) -> Path:
    """Return the path of `wal.new`, where the WAL is built before it is renamed into place."""
    return directory.wal_path.with_suffix(".new")


def _open_logs(
    directory: DataDirectory, database_id: str, applied: Mapping[int, int], stack: ExitStack
) -> dict[int, SegmentedLog]:
    """Open and return the per-shard logs by shard. Raises if one does not match its shard file."""
    logs = {}
    for number in sorted({*applied, *directory.shards_with_logs()}):
        path = directory.log_path(number)
        log = SegmentedLog.open(path, database_id=database_id, shard=number, create=number not in applied)
        stack.enter_context(log)
        if number in applied:
            check_position(number, applied[number], log.first_sequence - 1, log.last_sequence)
            logs[number] = log
        elif log.last_sequence:  # An empty log belongs to a shard whose creation was interrupted.
            raise unlisted_shard(path)
    return logs


def _copy_commits(logs: Mapping[int, SegmentedLog], number: int, applied: int, wal: SegmentedLog) -> None:
    """Copy a shard's unapplied commits from its old log into the shared WAL.

    The copies have no timestamps, so the archive ignores them.
    """
    for earlier, last in _commits(logs, number, applied):
        for sequence in earlier:
            body = records.encode({number: logs[number].read(sequence).body})
            wal.append(EntryKind.OPERATIONS, last.transaction, body)
        wal.append(EntryKind.COMMIT, last.transaction, records.encode({number: _operations(last)}))


def _commits(
    logs: Mapping[int, SegmentedLog], number: int, applied: int
) -> Iterator[tuple[list[int], Entry]]:
    """Yield a shard's commits after `applied` as (sequences of OPERATIONS, COMMIT or PREPARE record)."""
    earlier: dict[str, list[int]] = {}
    prepared: dict[str, Entry] = {}
    for entry in logs[number]:
        name = entry.transaction
        if entry.kind is EntryKind.OPERATIONS:
            earlier.setdefault(name, []).append(entry.sequence)
        elif entry.kind is EntryKind.PREPARE:
            prepared[name] = entry
        else:
            sequences, last = earlier.pop(name, []), prepared.pop(name, entry)
            if entry.kind is not EntryKind.ABORT and entry.sequence > applied:
                yield sequences, last
    for name, entry in prepared.items():  # In doubt: committed only if the deciding shard logged a COMMIT.
        (deciding,) = _SHARD.unpack_from(entry.body)
        if any(entry.kind is EntryKind.COMMIT and entry.transaction == name for entry in logs[deciding]):
            yield earlier.get(name, []), entry


def _copy_for_archive(logs: Mapping[int, SegmentedLog], wal: SegmentedLog) -> None:
    """Merge the old per-shard logs' timestamped entries into the WAL by time, for archiving but not replay."""
    for time_us, number, entry in heapq.merge(
        *(_timestamped_entries(number, log) for number, log in logs.items())
    ):
        kind = EntryKind.OPERATIONS if entry.kind is EntryKind.PREPARE else entry.kind
        body = [] if kind is EntryKind.ABORT else records.encode({number: _operations(entry)})
        wal.append(EntryKind.ARCHIVE_ONLY, entry.transaction, [bytes([kind]), *body], time_us)


def _timestamped_entries(number: int, log: SegmentedLog) -> Iterator[tuple[int, int, Entry]]:
    """Yield a per-shard log's timestamped entries, except COMMIT_PREPARED, as (time, shard, entry)."""
    return (
        (entry.term, number, entry)
        for entry in log
        if entry.term and entry.kind is not EntryKind.COMMIT_PREPARED
    )


def _operations(entry: Entry) -> bytes:
    """Return the operations in a record of a per-shard log.

    In a COMMIT they follow the list of participants. A PREPARE has the deciding shard before that list.
    """
    if entry.kind is EntryKind.OPERATIONS:
        return entry.body
    if entry.kind is EntryKind.COMMIT_PREPARED:
        raise LogDamagedError(
            f"the WAL lacks the PREPARE record of transaction {entry.transaction}",
            hint="Restore the whole directory from one backup.",
        )
    at = _SHARD.size if entry.kind is EntryKind.PREPARE else 0
    (count,) = _COUNT.unpack_from(entry.body, at)
    return entry.body[at + _COUNT.size + count * _SHARD.size :]
