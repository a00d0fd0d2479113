"""One shard as its transactions see it: the log is the truth, DuckDB's file is the log's state machine.

Whoever commits puts an entry into the log, makes it durable, and only then commits in DuckDB, in the order of the log.
The file changes only by checkpoints. Each notes in it which entry the shard has come to, so that after a crash it is
known what is missing.
Promises: commits are applied in the order of the log. Point writes commit during a checkpoint, and stay in the memtable
until it has ended. After an fsync that failed the shard takes no more changes until
the database is opened again.
Leaves to others: commits (`commit.py`), what a crash left behind (`recovery.py`), failures of DuckDB (`supervisor.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Set
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

from .. import crashpoints, interruption
from ..cache import BoundedCache
from ..catalog.model import REFERENCE_SHARD, Catalog
from ..errors import Error, InternalError, OperationalError
from ..storage import duck, shard
from ..storage.duck_errors import mentions_memory
from ..storage.log import EntryKind
from ..storage.memory_budget import MemoryBudget
from ..types import Parameters
from .commit import ShardMutex
from .commit_log import CommitLog
from .connection_pool import ConnectionPool
from .failures import REOPEN
from .key_map import KeyMaps
from .keyed_writes import KeyedWrites
from .memtable import Memtable
from .pinned_parts import PinnedParts
from .staged_writes import StagedWrites
from .supervisor import Supervisor
from .write_set import TableKey, WriteSet

CHECKPOINT_BYTES = 64 << 20
CHECKPOINT_ENTRIES = 100_000
"""A checkpoint is due when so much was logged since the last one: replaying as much takes some seconds."""

_AGAIN_PART = 16
"""Where a checkpoint could not be written, after which part of that it is tried again."""

_INDEX_PART = 64
"""After which part it is due while indexes exceed the memory limit: it releases the index blocks that it writes."""
_MOST_DOUBLINGS = 4

KEPT_TEXTS = 128
LONGEST_KEPT_TEXT = 8192
"""How many texts are kept parsed, and how many characters the longest of them has."""


class ShardStore:
    """Shared by all sessions. Safe for threads.

    number: of the shard. log: None for a database in memory. mutex: excludes commits, as for a checkpoint. commits: how
    many were applied since the shard was opened. failure: why the shard takes no more changes until the database is
    opened again; None while all is well.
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
        self._statements: BoundedCache[str, duck.Statement | None] = BoundedCache(KEPT_TEXTS)
        self._due_bytes = CHECKPOINT_BYTES
        self._due_sequence = CHECKPOINT_ENTRIES if log is None else log.last_sequence + CHECKPOINT_ENTRIES
        self._failed_checkpoints = 0
        """How many in a row have run out of memory. Each doubles the reserve of the next."""
        self._copies = 0
        """How many copies are made of the shard's file now."""
        self._backups = 0
        self.overrun_backups = 0
        """How often its file may have changed under a backup."""
        self.use(instance)

    def use(self, instance: duck.Connection) -> None:
        """Work with the shard's file as this instance has just attached it: all later commits have to be replayed."""
        self._instance = instance
        self._pool = ConnectionPool(instance, self.number)
        self.key_maps = KeyMaps(self.number, self._pool.connect, self._catalog, self._scratch)
        self.memtable = Memtable(
            self.key_maps, self.number, self._note_applied, self.memory, has_log=self.log is not None
        )
        self.pinned = PinnedParts(instance, self.mutex, self.memory)

    def read_applied(self) -> None:
        """Find out how far the shard's file has come. Raises errors.Error."""
        self.applied = shard.last_applied(self._instance, self.number)

    def begin_log_anew(self) -> None:
        """The shard's file is a copy, and its log a new one. Raises errors.Error."""
        shard.forget_applied(self._instance, self.number, shard.last_applied(self._instance, self.number) + 1)

    def _note_applied(self, sequence: int) -> None:
        self.applied = sequence
        self.on_changed()

    def look(self, connection: duck.Connection) -> None:
        """Begin the snapshot of an open DuckDB transaction on this shard, and on the reference shard."""
        tables = ", ".join(
            f"{shard.alias(number)}.duckraft.identity" for number in sorted({self.number, REFERENCE_SHARD})
        )
        self._execute(connection, f"SELECT 1 FROM {tables} LIMIT 0")

    def check(self) -> None:
        """Raise OperationalError if the shard takes no more changes, or none until a restart has ended."""
        self.supervisor.check()
        if self.failure is not None:
            raise OperationalError(
                f"{shard.alias(self.number)} no longer accepts writes: {self.failure.message}",
                sqlstate=self.failure.sqlstate if self.failure.outcome_known else "58030",
                hint=f"{REOPEN} Until then, the shard is read-only.",
            )

    def fail(self, error: Error) -> None:
        """Take no more changes, for the first such reason, until the database is opened again."""
        self.failure = self.failure or error

    def append(self, kind: EntryKind, transaction: str, body: bytes) -> int:
        """As `CommitLog.append`."""
        if (
            kind is not EntryKind.ABORT or self.failure is not None
        ):  # A restart must not retain aborted records.
            self.check()
        if self.log is None:
            raise InternalError("an in-memory shard has no WAL")
        return self.log.append(kind, transaction, body)

    def keep_log(self, transaction: str) -> None:
        """A transaction is about to log operations, which the WAL retains until its commit or `abort`."""
        self.uncommitted.add(transaction)

    def abort(self, transaction: str) -> None:
        """Say in the log that a transaction came to nothing. Never raises: without an outcome it did so too."""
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
        """Commit an open DuckDB transaction as the entry of this sequence. Called in WAL order, inside the gate.

        staged: a second transaction that belongs to the same entry. No checkpoint can come between the two. tables: all
        that they have written, if that is known.
        If DuckDB fails, the instance is down before the gate opens, and its restart replays the entry.
        """
        self.committed = sequence
        if self.supervisor.is_down:
            return
        try:
            self.memtable.flush()  # Seldom: whoever commits has done it before the log had anything.
            with interruption.undisturbed(), self.memtable.cache.changing(None, tables), keyed.committing():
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
        """Bring what was applied into the shard's file, and take from the log what is not needed any more.

        Whether it was done: DuckDB cannot while a reader still sees rows that were changed since. Raises errors.Error;
        what was committed is in the log all the same. is_urgent: a backup that is copying the file has to begin anew.
        before_writing: is called once DuckDB takes no more commits on the shard.
        """
        with self.mutex:
            return self._checkpoint(is_urgent=is_urgent, before_writing=before_writing)

    @property
    def is_being_copied(self) -> bool:
        """Whether a backup or another node is copying the shard's file, which postpones checkpoints."""
        return bool(self._copies or self._backups)

    @contextmanager
    def backing_up(self, position: Callable[[], int]) -> Iterator[int | None]:
        """Write a checkpoint, and then only urgent ones. Raises as `checkpoint`.

        Gives what `position` said before the shard's next commit; None if none could be written.
        """
        with self.mutex:
            # Point writes go on during the first, which leaves little for the second.
            found = position() if self._checkpoint() and self._checkpoint(is_exclusive=True) else None
            self._backups += 1
        try:
            yield found
        finally:
            with self.mutex:
                self._backups -= 1

    @contextmanager
    def without_checkpoints(self) -> Iterator[None]:
        """While the shard's file is copied: commits go on, and the file stays as it is."""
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
        self.check()
        if self._copies or (self._backups and not is_urgent) or self.pinned.blocks_checkpoint:
            return False
        self.overrun_backups += self._backups
        self._staged.discard()  # On all shards: a writer also has a snapshot of those that it has read.
        self.memtable.flush()
        crashpoints.reach("checkpoint-begun")
        connection, applied = duck.cursor(self._instance), self.applied
        try:
            if self.log is not None:
                self.log.prepare_checkpoint()
            self.pinned.store()
            with (
                interruption.undisturbed(),
                self.memory.reserve(is_long=True, failures=self._failed_checkpoints),
            ):
                if self.log is not None:
                    self._note(connection)
                with (
                    self.memtable.pinned(),
                    nullcontext() if is_exclusive else self.mutex.admitting_write_sets(),
                ):
                    before_writing()
                    try:
                        duck.execute(connection, f"CHECKPOINT {shard.alias(self.number)}")
                    finally:
                        self.key_maps.after_checkpoint()
        except Error as error:
            if error.sqlstate == "40001":
                return False
            if mentions_memory(error):
                self._failed_checkpoints = min(self._failed_checkpoints + 1, _MOST_DOUBLINGS)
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

    def _note(self, connection: duck.Connection) -> None:
        """Note in the shard how far it has come, before its file is written. Raises errors.Error."""
        # A file that nothing has changed is not written.
        if shard.last_applied(connection, self.number) != self.applied:
            shard.note_applied(connection, self.number, self.applied)
        shard.forget_applied(connection, self.number, self.applied)

    @property
    def is_checkpoint_due(self) -> bool:
        """Whether so much was logged that recovery would be slow, or indexes have to leave memory."""
        log, due_bytes = self.log, self._due_bytes
        if self.memory.has_outgrown_indexes and due_bytes == CHECKPOINT_BYTES:  # Not if one has just failed.
            due_bytes //= _INDEX_PART
        if log is None or (log.size_bytes < due_bytes and log.last_sequence < self._due_sequence):
            return False
        return not self._staged.defers_checkpoint()

    def try_checkpoint(self) -> None:
        """Write an automatic checkpoint; one that fails is due again soon. The caller holds `mutex`."""
        if self.log is not None:
            self.checkpoint_tried_at = self.log.last_sequence
            self._postpone_checkpoint(self.log.size_bytes, self.log.last_sequence, _AGAIN_PART)
            with suppress(Error):
                self._checkpoint()

    def _postpone_checkpoint(self, size_bytes: int, sequence: int, part: int = 1) -> None:
        self._due_bytes = size_bytes + CHECKPOINT_BYTES // part
        self._due_sequence = sequence + CHECKPOINT_ENTRIES // part

    def close(self) -> None:
        """Give up the connections. Raises errors.Error; then DuckDB must write no file any more."""
        self._staged.discard()
        self._pool.close()
        if self.pinned:
            raise OperationalError(f"a prepared transaction of {shard.alias(self.number)} is only in the WAL")
        if self.log is not None:
            with self.mutex:  # A commit that is on its way is noted, too.
                self._note(self._instance)

    def keep(self, rows: WriteSet, sequence: int) -> None:
        """Take rows into the memtable whose entry has this sequence. Called in WAL order, inside the gate."""
        self.committed = sequence
        self.memtable.add(rows, sequence)
        self.commits += 1

    def _execute(self, connection: duck.Connection, sql: str, parameters: Parameters = None) -> None:
        """Run one of the few statements that come again and again, parsed once."""
        duck.execute(connection, sql, parameters, self.parsed(connection, sql))

    def parsed(self, connection: duck.Connection, sql: str) -> duck.Statement | None:
        """What DuckDB's parser makes of a text that is likely to come again."""
        if (known := self._statements.get(sql)) is not None:
            return known
        statement = duck.parse(connection, sql)
        if len(sql) <= LONGEST_KEPT_TEXT:
            self._statements[sql] = statement
        return statement
