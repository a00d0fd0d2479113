"""Crash recovery of an embedded database: each shard replays the commits that follow its last checkpoint.

Promises: afterwards every transaction is on all its shards or on none. Nothing is logged, so a crash during recovery
changes nothing. An index that rejects committed rows is dropped, because it holds nothing that its table lacks.
Leaves to others: the files (`storage`), the catalog (`running/defining/recovery.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from typing import NamedTuple

from ..errors import Error, LogDamagedError
from ..storage import duck, settings, shard
from ..storage.log import EntryKind
from ..storage.operations import Operation, apply, joined, of_commit
from ..testing import crashpoints
from . import records
from .expression_indexes import ExpressionIndex, indexes_refusing
from .local_wal import LocalPart, LocalWal, unlisted_shard
from .store import ShardStore

_BATCH_COMMITS = 1024
_BATCH_BYTES = 4 << 20
"""The limits of what a shard replays in one DuckDB transaction."""


class _Commit(NamedTuple):
    """One shard's part of a commit. earlier: the sequences of its OPERATIONS. last: those in the COMMIT itself."""

    sequence: int
    earlier: Sequence[int]
    last: bytes


def recover(
    wal: LocalWal, stores: Mapping[int, ShardStore], instance: duck.Connection
) -> list[ExpressionIndex]:
    """Bring every shard up to the end of the WAL. Raises errors.Error.

    Returns the indexes that a shard had to drop, which other shards may still have.
    """
    for store in stores.values():
        store.read_applied()
    applied = {number: store.applied for number, store in stores.items()}
    wal.check_files(applied)
    with ExitStack() as stack:
        replays = {
            number: _Replay(store, wal.shard_log(number), stack.enter_context(closing(instance.cursor())))
            for number, store in stores.items()
        }
        for number, commit in _missing_commits(wal, applied):
            wal.retain(number, min(commit.earlier, default=commit.sequence))
            replays[number].add(commit)
        for replay in replays.values():
            replay.flush()
            crashpoints.reach("recovery-replayed")
    return [index for replay in replays.values() for index in replay.dropped]


def _missing_commits(wal: LocalWal, applied: Mapping[int, int]) -> Iterator[tuple[int, _Commit]]:
    """The commits that the shard files lack, each with its shard."""
    earlier: dict[tuple[str, int], list[int]] = {}
    for entry in wal.log:
        if entry.kind not in (EntryKind.OPERATIONS, EntryKind.COMMIT):
            continue
        for number, operations in records.decode(entry.body).items():
            if number not in applied:
                raise unlisted_shard(wal.path)
            is_missing = entry.sequence > applied[number]
            wal.shard_log(number).note(entry.sequence, len(operations) if is_missing else 0)
            if entry.kind is EntryKind.OPERATIONS:
                earlier.setdefault((entry.transaction, number), []).append(entry.sequence)
                continue
            sequences = earlier.pop((entry.transaction, number), ())
            if is_missing:
                yield number, _Commit(entry.sequence, sequences, operations)


class _Replay:
    """Replays one shard's commits in batches. dropped: the indexes that rejected committed rows."""

    def __init__(self, store: ShardStore, log: LocalPart, connection: duck.Connection) -> None:
        self.dropped: list[ExpressionIndex] = []
        self._store = store
        self._log = log
        self._connection = connection
        self._batch: list[_Commit] = []
        self._batch_bytes = 0
        settings.settle(connection)
        shard.use(connection, store.number)

    def add(self, commit: _Commit) -> None:
        """Take the next commit. Raises errors.Error."""
        self._batch.append(commit)
        self._batch_bytes += len(commit.last)
        if len(self._batch) >= _BATCH_COMMITS or self._batch_bytes >= _BATCH_BYTES:
            self.flush()

    def flush(self) -> None:
        """Apply the commits taken so far. Raises errors.Error."""
        batch, self._batch, self._batch_bytes = self._batch, [], 0
        if batch:
            self._apply(batch)

    def _apply(self, batch: Sequence[_Commit]) -> None:
        try:
            self._commit(batch)
        except Error as error:
            self._roll_back()
            # DuckDB cannot do everything in one transaction that it did in several, such as index updated rows.
            if half := len(batch) // 2:
                self._apply(batch[:half])
                self._apply(batch[half:])
            elif not self._drop_indexes(batch):
                raise LogDamagedError(
                    f"could not replay WAL record {batch[0].sequence} of {shard.alias(self._store.number)}: "
                    f"{error.message}",
                    hint="The record does not match the shard file. Restore the directory from a backup.",
                ) from None

    def _drop_indexes(self, batch: Sequence[_Commit]) -> bool:
        """Retry without the indexes that reject the rows; whether that succeeded."""
        try:
            self._run(batch)
            refusing = indexes_refusing(self._connection, self._store.number)
            self._roll_back()
            for index in refusing:
                duck.execute(self._connection, f"DROP INDEX IF EXISTS {index.qualified}")
            self._commit(batch, refusing)
        except Error:
            return False
        self.dropped += refusing
        return True

    def _commit(self, batch: Sequence[_Commit], without: Sequence[ExpressionIndex] = ()) -> None:
        self._run(batch, without)
        duck.execute(self._connection, "COMMIT")
        self._store.applied = batch[-1].sequence

    def _run(self, batch: Sequence[_Commit], without: Sequence[ExpressionIndex] = ()) -> None:
        """without: indexes that are not created."""
        duck.execute(self._connection, "BEGIN")
        for operation in joined(self._operations(batch)):
            if not any(index.is_defined_by(operation.sql) for index in without):
                apply(self._connection, operation)

    def _operations(self, batch: Sequence[_Commit]) -> Iterator[Operation]:
        for commit in batch:
            yield from of_commit((self._log.read(sequence).body for sequence in commit.earlier), commit.last)

    def _roll_back(self) -> None:
        with suppress(Error):  # A failed COMMIT has already ended the transaction.
            duck.clean_up(self._connection, "ROLLBACK")
        settings.settle(self._connection)
