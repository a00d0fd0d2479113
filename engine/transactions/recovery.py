"""Recovery replays the commits after each shard's last checkpoint, following a crash or a failure of DuckDB.

Afterwards, every transaction is on all its shards or on none. Nothing is logged, so a crash during recovery changes
nothing. An index that rejects committed rows is dropped, because it holds nothing that its table lacks.

`storage` manages the files, and `ddl/recovery.py` recovers the catalog.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from typing import NamedTuple

from .. import crashpoints
from ..adapter import duck, settings
from ..adapter.memory_budget import MemoryBudget
from ..errors import Error, LogDamagedError
from ..storage import shard
from ..storage.keyed_writes import KeyedWrites
from ..storage.operations import Operation, merge_operations, of_commit
from ..storage.store import ShardStore
from ..wal.log import EntryKind
from . import records
from .expression_indexes import ExpressionIndex, rejecting_indexes
from .local_wal import LocalWal, unlisted_shard

_BATCH_COMMITS = 1024
_BATCH_BYTES = 4 << 20
"""A shard replays at most this much in one DuckDB transaction."""
_ENVIRONMENT_ERROR_CLASSES = ("53", "58")
"""The SQLSTATE classes for a lack of resources and for I/O errors, which must not be reported as corruption."""


class Commit(NamedTuple):
    """A `Commit` is one shard's part of a commit.

    `earlier` reads the operations that were logged ahead, and `last` has those in the COMMIT record itself.
    """

    number: int
    sequence: int
    earlier: Callable[[], Iterable[bytes]]
    last: bytes


def recover(
    wal: LocalWal, stores: Mapping[int, ShardStore], instance: duck.Connection, memory: MemoryBudget
) -> list[ExpressionIndex]:
    """Replay the WAL on all shards of an embedded database, and return the indexes that had to be dropped.

    Raises errors.Error.
    """
    for store in stores.values():
        store.read_applied()
    applied = {number: store.applied for number, store in stores.items()}
    wal.check_files(applied)
    wal.log.sync(wal.log.last_sequence)  # A commit may have been interrupted before its fsync.
    return replay(_missing_commits(wal, applied), stores, instance, memory)


def replay(
    commits: Iterable[Commit],
    stores: Mapping[int, ShardStore],
    instance: duck.Connection,
    memory: MemoryBudget,
) -> list[ExpressionIndex]:
    """Apply commits that the shard files lack, in the order of the WAL. Raises errors.Error.

    Returns the indexes that a shard had to drop, which other shards may still have.
    """
    with ExitStack() as stack:
        replays = {
            number: _Replay(store, stack.enter_context(closing(duck.cursor(instance))), memory)
            for number, store in stores.items()
        }
        for commit in commits:
            replays[commit.number].add(commit)
        for shard_replay in replays.values():
            shard_replay.flush()
            crashpoints.reach("recovery-replayed")
    return [index for replay in replays.values() for index in replay.dropped]


def _missing_commits(wal: LocalWal, applied: Mapping[int, int]) -> Iterator[Commit]:
    """Yield the commits that the shard files lack, and mark them for retention in the WAL."""
    for number in applied:
        wal.shard_log(number).size_bytes = 0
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
                wal.retain(number, min(sequences, default=entry.sequence))
                bodies = partial(_bodies, wal, number, entry.transaction, sequences)
                yield Commit(number, entry.sequence, bodies, operations)


def _bodies(wal: LocalWal, number: int, transaction: str, sequences: Sequence[int]) -> Iterator[bytes]:
    """Lazily read a shard's encoded operations from the WAL records with these sequence numbers."""
    return (wal.shard_log(number).read(sequence, transaction).body for sequence in sequences)


class _Replay:
    """A `_Replay` applies one shard's commits in batches. `dropped` lists indexes that rejected committed rows."""

    def __init__(self, store: ShardStore, connection: duck.Connection, memory: MemoryBudget) -> None:
        self.dropped: list[ExpressionIndex] = []
        self._store = store
        self._memory = memory
        self._connection = connection
        self._batch: list[Commit] = []
        self._batch_bytes = 0
        settings.apply_baseline(connection)
        shard.use(connection, store.number)

    def add(self, commit: Commit) -> None:
        """Add a commit to the batch, and apply the batch if it is full. Raises errors.Error."""
        self._batch.append(commit)
        self._batch_bytes += len(commit.last)
        if len(self._batch) >= _BATCH_COMMITS or self._batch_bytes >= _BATCH_BYTES:
            self.flush()

    def flush(self) -> None:
        """Replay the buffered batch of WAL commits on the shard, and empty it. Raises errors.Error."""
        batch, self._batch, self._batch_bytes = self._batch, [], 0
        if batch:
            self._apply(batch)

    def _apply(self, batch: Sequence[Commit]) -> None:
        """Replay a batch of commits, splitting it in halves if DuckDB rejects it.

        A single failing commit is retried without the indexes that reject it, and otherwise raises LogDamagedError.
        """
        try:
            self._memory.run_with_reserve(partial(self._commit, batch))
        except Error as error:
            if error.sqlstate[:2] in _ENVIRONMENT_ERROR_CLASSES or error.sqlstate == "XX000":
                raise
            # DuckDB cannot do everything in one transaction that it did in several, such as index updated rows.
            if half := len(batch) // 2:
                self._apply(batch[:half])
                self._apply(batch[half:])
            elif not self._drop_indexes(batch):
                raise LogDamagedError(
                    f"could not replay WAL record {batch[0].sequence} of {shard.alias(self._store.number)}: "
                    f"{error.message}",
                    hint="Restore a backup, or run `duckraft salvage DIRECTORY NEW_DIRECTORY`, which copies the "
                    "database past this record and lists what it leaves out.",
                ) from None

    def _drop_indexes(self, batch: Sequence[Commit]) -> bool:
        """Retry a batch without the indexes that reject its rows, and return whether that succeeded."""
        try:
            self._run(batch)
            refusing = rejecting_indexes(self._connection, self._store.number)
            self._roll_back()
            for index in refusing:
                duck.execute(self._connection, f"DROP INDEX IF EXISTS {index.qualified}")
            self._memory.run_with_reserve(partial(self._commit, batch, refusing))
        except Error:
            return False
        self.dropped += refusing
        return True

    def _commit(self, batch: Sequence[Commit], without: Sequence[ExpressionIndex] = ()) -> None:
        """Replay commits in one DuckDB transaction and advance the shard's position, or roll back and raise."""
        try:
            with self._run(batch, without).committing():
                duck.execute(self._connection, "COMMIT")
        except Error:
            self._roll_back()
            raise
        self._store.applied = batch[-1].sequence

    def _run(self, batch: Sequence[Commit], without: Sequence[ExpressionIndex] = ()) -> KeyedWrites:
        """Begin a transaction and run these commits in it, skipping the DDL of the indexes in `without`."""
        keyed = KeyedWrites(self._store.key_maps, self._connection)
        keyed.begin()
        for operation in merge_operations(self._operations(batch)):
            if not any(index.is_defined_by(operation.sql) for index in without):
                keyed.apply(operation)
        return keyed

    def _operations(self, batch: Sequence[Commit]) -> Iterator[Operation]:
        """Yield the decoded operations of these commits, in order."""
        for commit in batch:
            yield from of_commit(commit.earlier(), commit.last)

    def _roll_back(self) -> None:
        """Roll back any open replay transaction, and restore the connection's baseline settings."""
        with suppress(Error):  # A failed COMMIT has already ended the transaction.
            duck.clean_up(self._connection, "ROLLBACK")
        settings.apply_baseline(self._connection)
