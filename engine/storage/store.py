"""A store manages one shard for its transactions. The WAL is authoritative; the DuckDB file is updated after it.

A commit appends a WAL record, makes it durable, and only then commits in DuckDB, in WAL order. The file changes only at
checkpoints. Each checkpoint stores the last applied sequence number in the file, so recovery knows what to replay.

Point writes commit during a checkpoint, and stay in the memtable until it ends. After a failed fsync, the shard rejects
writes until the database is reopened.

See `transactions/commit.py` for commits, `transactions/recovery.py` for crash recovery, and `supervisor.py` for
failures of DuckDB.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator, Set
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

from .. import crashpoints, interruption
from ..adapter import duck, settings
from ..adapter.duck_errors import mentions_memory
from ..adapter.memory_budget import MemoryBudget
from ..adapter.vacuum import has_vacuum
from ..cache import BoundedCache
from ..catalog.model import Catalog
from ..catalog.objects import REFERENCE_SHARD
from ..errors import Error, InternalError, OperationalError
from ..types import Parameters
from ..wal.log import EntryKind
from . import shard
from .commit_log import CommitLog
from .extent_cache import ExtentCache, share_of_shard
from .failures import REOPEN_HINT
from .flush_reason import FlushReason
from .key_map import KeyMaps
from .keyed_writes import KeyedWrites
from .memtable import Memtable
from .pinned_parts import PinnedParts
from .row_reader import RowReader
from .saved_maps import SavedMaps, new_token
from .shard_mutex import ShardMutex
from .staged_writes import StagedWrites
from .supervisor import Supervisor
from .write_set import TableKey, WriteSet

CHECKPOINT_BYTES = 64 << 20
CHECKPOINT_ENTRIES = 100_000
"""A checkpoint is due once this much has been logged since the last one, which takes a few seconds to replay."""
LOAD_BYTES = 8 << 20
"""A commit that logs this much on a shard is a bulk load. Its rows are compressed, and so are slow to replay."""

_RETRY_DIVISOR = 16
"""A failed checkpoint is retried after the checkpoint interval divided by this."""

_INDEX_DIVISOR = 64
"""The interval is divided by this while indexes exceed the memory limit, as a checkpoint frees their blocks."""
_MAX_DOUBLINGS = 4

_EXTENT_MEMORY_SHARE, _EXTENT_DISK_SHARE, _MAX_EXTENT_BYTES = 4, 8, 16 << 30
"""The extents of all shards take at most these fractions of `memory_limit` and of the free disk, and this size."""

STATEMENT_CACHE_SIZE = 128
MAX_CACHED_SQL_LENGTH = 8192
"""These limit the number of cached parsed statements, and the length of each in characters."""


class ConnectionPool:
    """This thread-safe pool lends connections that have the settings with which the WAL is replayed."""

    def __init__(self, instance: duck.Connection, number: int) -> None:
        self._instance = instance
        self._number = number
        self._idle: list[duck.Connection] = []

    @contextmanager
    def connect(self) -> Iterator[duck.Connection]:
        """Lend a connection. An exception closes it, which rolls its transaction back. Raises errors.Error."""
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = duck.cursor(self._instance)
            settings.apply_baseline(connection)
            shard.use(connection, self._number)
        try:
            yield connection
        except BaseException:
            connection.close()
            raise
        self._idle.append(connection)

    def close(self) -> None:
        """Close the idle connections."""
        while self._idle:
            self._idle.pop().close()


class ShardStore:
    """A `ShardStore` is the state of shard `number` that all sessions share. It is thread-safe.

    `log` is None for an in-memory database. `mutex` excludes commits, as a checkpoint needs. `commits` counts the
    commits applied since the shard was opened. `failure`, if set, is why the shard rejects writes until the database is
    reopened.
    """

    def __init__(
        self,
        number: int,
        log: CommitLog | None,
        instance: duck.Connection,
        mutex: ShardMutex,
        staged: StagedWrites,
        supervisor: Supervisor,
        memory: MemoryBudget,
        catalog: Callable[[], Catalog | None],
        scratch: Callable[[], Path | None],
    ) -> None:
        self._catalog = catalog
        self._scratch = scratch
        self.supervisor = supervisor
        self.number = number
        self.log = log
        self.commits = 0
        self.checkpoints = 0
        self.on_changed: Callable[[], None] = lambda: None
        self.mutex = mutex
        self.failure: Error | None = None
        self.uncommitted: set[str] = set()
        """The open transactions that have logged operations for this shard."""
        self.checkpoint_tried_at = 0
        """The shard's last sequence at its latest automatic checkpoint, successful or not."""
        self.applied = 0
        """The sequence of the last entry that was applied."""
        self.committed = 0
        """The sequence of the last commit that counts as visible: in DuckDB, in the memtable, or after a restart."""
        self.memory = memory
        self._staged = staged
        self._statements: BoundedCache[str, duck.Statement | None] = BoundedCache(STATEMENT_CACHE_SIZE)
        self._due_bytes = CHECKPOINT_BYTES
        self._due_sequence = CHECKPOINT_ENTRIES if log is None else log.last_sequence + CHECKPOINT_ENTRIES
        self._failed_checkpoints = 0
        """This counts consecutive checkpoints that ran out of memory. Each doubles the reserve of the next."""
        self._copies = 0
        """This counts the copies of the shard's file that are in progress."""
        self._backups = 0
        self.overrun_backups = 0
        """This counts how often the file may have changed while a backup was copying it."""
        self.use(instance)

    def use(self, instance: duck.Connection) -> None:
        """Bind the shard to a DuckDB instance, with a new connection pool, and an empty memtable and caches.

        The instance has just attached the shard's file, so all later commits must then be replayed.
        """
        self._instance = instance
        self._pool = ConnectionPool(instance, self.number)
        self.key_maps = KeyMaps(self.number, self._pool.connect, self._catalog, self._scratch)
        self.extents = ExtentCache(self.key_maps, self._extent_limit_bytes)
        self.key_maps.on_commit = self.extents.note_commit
        self.rows = RowReader(self.key_maps, self.extents)
        self.memtable = Memtable(
            self.key_maps,
            self.extents,
            self.rows,
            self.number,
            self._note_applied,
            self.memory,
            has_log=self.log is not None,
        )
        self.pinned = PinnedParts(instance, self.mutex, self.memory)
        self._saved_maps: SavedMaps | None = None
        self._saved_at: tuple[int, ...] | None = None
        """This is the `_state` for which the shard's file has a token, and its key maps are saved."""

    def keep_key_maps(self, folder: Path) -> None:
        """Save large key maps in a folder, and use those that it has. Call this after `use`. Raises errors.Error."""
        self._saved_maps = SavedMaps(folder)
        if self._saved_maps.exists:
            self.key_maps.saved = self._saved_maps.read(shard.token_of(self._instance, self.number))
        if self.key_maps.saved:
            self._saved_at = 0, 0, shard.last_applied(self._instance, self.number)

    @property
    def has_large_maps(self) -> bool:
        """Return whether the shard has key maps that are saved, or that its next checkpoint will save."""
        return self._saved_at is not None or bool(self.key_maps.saved or self.key_maps.kept())

    @property
    def _state(self) -> tuple[int, ...]:
        """Return numbers that change whenever a checkpoint has to store a position, or to save key maps."""
        return self.key_maps.commits, self.key_maps.kept_maps, self.applied

    def _extent_limit_bytes(self) -> int:
        """Return this shard's part of the space for extents. Raises errors.Error or OSError."""
        catalog, scratch = self._catalog(), self._scratch()
        if catalog is None or scratch is None:
            return 0
        total_bytes = min(
            (self.memory.limit_bytes or 0) // _EXTENT_MEMORY_SHARE or _MAX_EXTENT_BYTES,
            shutil.disk_usage(scratch).free // _EXTENT_DISK_SHARE,
            _MAX_EXTENT_BYTES,
        )
        return int(total_bytes * share_of_shard(catalog, self.number))

    def read_applied(self) -> None:
        """Set `applied` to the last WAL sequence number stored in the shard's file. Raises errors.Error."""
        self.applied = shard.last_applied(self._instance, self.number)

    def reset_log_position(self) -> int:
        """Clear and return the applied position of a copied shard file that starts a new WAL. Raises errors.Error."""
        position, self._saved_at = shard.last_applied(self._instance, self.number), None
        shard.prune_applied(self._instance, self.number, position + 1)
        return position

    def _note_applied(self, sequence: int) -> None:
        """Record the last WAL sequence number that DuckDB has, and call `on_changed`."""
        self.applied = sequence
        self.on_changed()

    def begin_snapshot(self, connection: duck.Connection) -> None:
        """Run an empty query, so that a DuckDB transaction takes its snapshot of this and the reference shard."""
        tables = ", ".join(
            f"{shard.alias(number)}.duckraft.identity" for number in sorted({self.number, REFERENCE_SHARD})
        )
        self._execute(connection, f"SELECT 1 FROM {tables} LIMIT 0")

    def check(self) -> None:
        """Raise OperationalError if the shard rejects writes, permanently or until a restart has finished."""
        self.supervisor.check()
        if self.failure is not None:
            raise OperationalError(
                f"{shard.alias(self.number)} no longer accepts writes: {self.failure.message}",
                sqlstate=self.failure.sqlstate if self.failure.outcome_known else "58030",
                hint=f"{REOPEN_HINT} Until then, the shard is read-only.",
            )

    def fail(self, error: Error) -> None:
        """Reject writes until the database is reopened. Only the first error is recorded."""
        self.failure = self.failure or error

    def append(self, kind: EntryKind, transaction: str, body: bytes) -> int:
        """Log an OPERATIONS or ABORT record, not yet durably, and return its sequence. Raises if unwritable."""
        if (
            kind is not EntryKind.ABORT or self.failure is not None
        ):  # A restart must not retain aborted records.
            self.check()
        if self.log is None:
            raise InternalError("an in-memory shard has no WAL")
        return self.log.append(kind, transaction, body)

    def retain_log(self, transaction: str) -> None:
        """Register a transaction that is about to log operations, which the WAL retains until it ends."""
        self.uncommitted.add(transaction)

    def abort(self, transaction: str) -> None:
        """Log that a transaction was aborted. Never raise, since a transaction with no outcome counts as aborted."""
        if transaction in self.uncommitted:
            self.uncommitted.discard(transaction)
            with suppress(Error):
                self.append(EntryKind.ABORT, transaction, b"")
                crashpoints.reach("abort-appended")

    def apply(
        self,
        keyed: KeyedWrites,
        sequence: int,
        staged: duck.Connection | None = None,
        tables: Set[TableKey] | None = None,
    ) -> None:
        """Commit an open DuckDB transaction as WAL record `sequence`. Call this in WAL order, inside the gate.

        `staged` is a second transaction of the same record, and no checkpoint can come between the two. `tables` are
        all tables that they wrote, if known. If DuckDB fails, the instance is marked down before the gate opens, and
        its restart replays the record.
        """
        self.committed = sequence
        if self.supervisor.is_down:
            return
        try:
            self.memtable.flush()  # This rarely has work, since the commit flushed before it was logged.
            with (
                interruption.uninterruptible(),
                self.memtable.cache.changing(None, tables),
                keyed.committing(),
            ):
                if staged is not None:
                    self._execute(staged, "COMMIT")
                self._execute(keyed.connection, "COMMIT")
        except Error as error:
            self.supervisor.report(error)
        else:
            self._note_applied(sequence)
            self.commits += 1

    def checkpoint(
        self, *, is_urgent: bool = False, before_writing: Callable[[], None] = lambda: None
    ) -> bool:
        """Write the applied commits to the shard's file and truncate the WAL. Return whether that was possible.

        DuckDB cannot checkpoint while a reader still sees rows that have since changed. With `is_urgent`, a backup that
        is copying the file has to start over. `before_writing` is called once DuckDB accepts no more commits on the
        shard. Raises errors.Error, in which case the commits are still safe in the WAL.
        """
        with self.mutex:
            return self._checkpoint(is_urgent=is_urgent, before_writing=before_writing)

    @property
    def is_being_copied(self) -> bool:
        """Return whether a backup or another node is copying the shard's file, which postpones checkpoints."""
        return bool(self._copies or self._backups)

    @contextmanager
    def backing_up(self, position: Callable[[], int]) -> Iterator[int | None]:
        """Write a checkpoint, and allow only urgent ones during the block. Raises like `checkpoint`.

        Call `position` before the shard's next commit and yield its result, or None if no checkpoint was possible.
        """
        with self.mutex:
            # Point writes continue during the first checkpoint, which leaves little work for the second.
            found = position() if self._checkpoint() and self._checkpoint(is_exclusive=True) else None
            self._backups += 1
        try:
            yield found
        finally:
            with self.mutex:
                self._backups -= 1

    @contextmanager
    def without_checkpoints(self) -> Iterator[None]:
        """Suspend checkpoints so that the shard's file can be copied. Commits continue."""
        with self.mutex:
            self._copies += 1
        try:
            yield
        finally:
            with self.mutex:
                self._copies -= 1

    def _checkpoint(
        self,
        *,
        is_urgent: bool = False,
        is_exclusive: bool = False,
        before_writing: Callable[[], None] = lambda: None,
    ) -> bool:
        """Flush the memtable, write the shard's file and truncate the WAL. The caller holds `mutex`.

        Return False if a copy, backup or open transaction prevents it. With `is_exclusive`, point writes wait too.
        """
        self.check()
        if self._copies or (self._backups and not is_urgent) or self.pinned.blocks_checkpoint:
            return False
        self.overrun_backups += self._backups
        # Discard on all shards, because a writer also has snapshots of the shards that it has read.
        self._staged.discard()
        self.memtable.flush(FlushReason.CHECKPOINT)
        crashpoints.reach("checkpoint-begun")
        connection, applied = duck.cursor(self._instance), self.applied
        try:
            if self.log is not None:
                self.log.prepare_checkpoint()
            self.pinned.store()
            with (
                interruption.uninterruptible(),
                self.memory.reserve(is_long=True, failures=self._failed_checkpoints),
            ):
                if self.log is not None:
                    self._store_applied(connection)
                with (
                    self.memtable.pinned(),
                    nullcontext() if is_exclusive else self.mutex.admitting_write_sets(),
                ):
                    self._write_file(connection, before_writing)
        except Error as error:
            if error.sqlstate == "40001":
                return False
            if mentions_memory(error):
                self._failed_checkpoints = min(self._failed_checkpoints + 1, _MAX_DOUBLINGS)
            raise
        finally:
            connection.close()
        crashpoints.reach("checkpoint-written")
        self._failed_checkpoints = 0
        self.checkpoints += 1
        self.on_changed()
        if self.log is not None:
            self._postpone_checkpoint(0, self.log.last_sequence)
            self.log.checkpointed(applied)
            crashpoints.reach("log-truncated")
        return True

    def _write_file(self, connection: duck.Connection, before_writing: Callable[[], None]) -> None:
        """Have DuckDB write the shard's file, and save the key maps that fit it. Nothing may commit meanwhile."""
        saved, token = self._saved_maps if self._saved_at is None else None, new_token()
        moves_rows = has_vacuum(connection)
        if has_token := saved is not None and not moves_rows:
            self.key_maps.build_large(only_extends=self.log is None or self.log.size_bytes < LOAD_BYTES)
            if has_token := bool(self.key_maps.kept()):
                shard.record_token(connection, self.number, self.applied, token)
        before_writing()
        stored_rows = self.key_maps.stored_rows()
        try:
            duck.execute(connection, f"CHECKPOINT {shard.alias(self.number)}")
        finally:
            self.key_maps.after_checkpoint(stored_rows, has_moved_rows=moves_rows)
        state = self._state
        if saved is not None and saved.write(token, self.key_maps.kept() if has_token else {}):
            self._saved_at = state

    def _store_applied(self, connection: duck.Connection) -> None:
        """Store the last applied sequence number in the shard before its file is written. Raises errors.Error.

        This removes the token of the saved key maps if anything has changed, or if DuckDB's vacuum may move rows.
        """
        if self._saved_at == self._state and not has_vacuum(connection):
            return
        self._saved_at = None
        # Avoid dirtying a file that is otherwise unchanged.
        if shard.last_applied(connection, self.number) != self.applied:
            shard.record_applied(connection, self.number, self.applied)
        shard.prune_applied(connection, self.number, self.applied)

    @property
    def is_checkpoint_due(self) -> bool:
        """Return whether the WAL is long enough to slow recovery, or indexes must be evicted from memory."""
        log, due_bytes = self.log, self._due_bytes
        # This does not apply just after a failed checkpoint.
        if self.memory.indexes_exceed_limit and due_bytes == CHECKPOINT_BYTES:
            due_bytes //= _INDEX_DIVISOR
        if log is None or (log.size_bytes < due_bytes and log.last_sequence < self._due_sequence):
            return False
        return not self._staged.defers_checkpoint()

    def note_logged(self, size_bytes: int) -> None:
        """Make a checkpoint due if a commit has logged as much as a bulk load."""
        if size_bytes >= LOAD_BYTES:
            self._due_bytes = 0

    def try_checkpoint(self) -> None:
        """Write an automatic checkpoint; one that fails is due again soon. The caller holds `mutex`."""
        if self.log is not None:
            self.checkpoint_tried_at = self.log.last_sequence
            self._postpone_checkpoint(self.log.size_bytes, self.log.last_sequence, _RETRY_DIVISOR)
            with suppress(Error):
                self._checkpoint()

    def _postpone_checkpoint(self, size_bytes: int, sequence: int, part: int = 1) -> None:
        """Make the next checkpoint due one interval, divided by `part`, after this WAL size or sequence."""
        self._due_bytes = size_bytes + CHECKPOINT_BYTES // part
        self._due_sequence = sequence + CHECKPOINT_ENTRIES // part

    def close(self) -> None:
        """Discard staged writes, close the connections, and store the applied WAL position in the shard.

        Raises errors.Error, after which DuckDB must not write any more files.
        """
        self._staged.discard()
        self._pool.close()
        if self.pinned:
            raise OperationalError(f"a prepared transaction of {shard.alias(self.number)} is only in the WAL")
        if self.log is not None:
            with self.mutex:  # Include any commit that is in progress.
                self._store_applied(self._instance)

    def keep(self, rows: WriteSet, sequence: int) -> None:
        """Add the rows of WAL record `sequence` to the memtable. Call this in WAL order, inside the gate."""
        self.committed = sequence
        self.memtable.add(rows, sequence)
        self.commits += 1

    def _execute(self, connection: duck.Connection, sql: str, parameters: Parameters = None) -> None:
        """Execute a frequently repeated statement, parsing it only once."""
        duck.execute(connection, sql, parameters, self.parsed(connection, sql))

    def parsed(self, connection: duck.Connection, sql: str) -> duck.Statement | None:
        """Return DuckDB's parsed form of a statement that is likely to recur, using a cache."""
        if (known := self._statements.get(sql)) is not None:
            return known
        statement = duck.parse(connection, sql)
        if len(sql) <= MAX_CACHED_SQL_LENGTH:
            self._statements[sql] = statement
        return statement
