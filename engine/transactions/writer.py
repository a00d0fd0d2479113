"""A writer holds a transaction's writes to one shard: a DuckDB transaction, and the operations that redo it.

Running the operations in order on the rows that the transaction found reproduces its DuckDB transaction. They serve
both as its WAL content and to rebuild it on a newer snapshot. Large operations go to the WAL at once, and are not kept
in memory.

`storage/store.py` and `commit.py` perform the commit. The caller holds the locks that keep those rows unchanged.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence, Set
from dataclasses import replace
from functools import cached_property, partial
from itertools import chain, repeat
from typing import TYPE_CHECKING

from ..adapter import duck
from ..adapter.error_monitor import error_monitor
from ..adapter.settings import Settings
from ..errors import Error, OperationalError, SerializationError
from ..parser.target import name_of_target, statement_prefix
from ..storage.keyed_writes import KeyedWrites
from ..storage.operations import Operation, decode, encode, merge_operations
from ..storage.row_writes import strip_row_marker
from ..storage.staged_writes import roll_back_and_close
from ..storage.write_set import TableKey, WriteSet
from ..types import Parameters
from ..wal.log import EntryKind

if TYPE_CHECKING:
    from ..storage.commit_log import CommitLog
    from ..storage.store import ShardStore

LARGE_BYTES = 1 << 18
"""Rows of this size are logged as they arrive, instead of with the commit."""


class ShardWriter:
    """A `ShardWriter` is used by its session's thread, and during the commit by the thread that performs it.

    `connection` is the session's own connection to the shard. `rebuilds` means that the transaction may have to be
    redone, so operations are recorded even without a WAL.
    """

    def __init__(
        self, store: ShardStore, connection: duck.Connection, transaction: str, *, rebuilds: bool
    ) -> None:
        self.store = store
        self.number = store.number
        self.connection = connection
        self.transaction = transaction
        self.base: tuple[int, int, int] | None = None
        """These count the shard commits, reference table commits and schema changes that the snapshot includes."""
        self.is_open = False
        self.rows: WriteSet | None = None
        """The commit adds these writes to the memtable. If set, there is no DuckDB transaction or other write."""
        self.staged: duck.Connection | None = None
        """In COMMIT PREPARED, this is the prepared transaction's connection, which ends together with the writer."""
        self.tables: Set[TableKey] | None = None
        """At commit, these are all tables that may have been written, if known. The rest stay in the row cache."""
        self.on_applied: Callable[[], None] | None = None
        """This is called once the commit is applied, before anything else can happen to the shard."""
        self.summary: dict[Hashable, str] = {}
        """For each verb and target logged ahead of the commit, this has the beginning of one statement."""
        self.sequence = 0
        """This is the WAL sequence number of the commit."""
        self.committed: int | None = None
        """This is the commit gate's number for the commit, once it is visible."""
        self.logged_bytes = 0
        """This is the size of the WAL records that precede the commit."""
        self._rebuilds = rebuilds
        self._generation = store.supervisor.generation
        self._pending: list[Operation] = []
        self._logged: list[int] = []
        self._logged_count = 0
        """This counts the operations in the records of `_logged`."""
        self.changed = False
        """This is true if there is anything to commit. A caller that skips `record` must set it."""
        self._has_savepoint = False
        self._errors_before = error_monitor.serial

    @cached_property
    def keyed(self) -> KeyedWrites:
        """Return the wrapper of the DuckDB transaction that keeps the shard's hash indexes valid.

        Every statement that changes existing rows must run through it.
        """
        return KeyedWrites(self.store.key_maps, self.connection)

    @property
    def recording(self) -> bool:
        """Return whether executed writes must be remembered, for the WAL or to redo them on a new snapshot."""
        return self._rebuilds or self.store.log is not None

    @property
    def is_large(self) -> bool:
        """Return whether the operations warrant WAL records of their own, or already have some."""
        return bool(self._logged) or self._has_many_rows() or len(self.encode_pending()) >= LARGE_BYTES

    def _has_many_rows(self) -> bool:
        """Return whether the rows of the operations not yet logged take at least `LARGE_BYTES`."""
        return (
            sum(len(operation.rows.data) for operation in self._pending if operation.rows is not None)
            >= LARGE_BYTES
        )

    def begin(self) -> None:
        """Begin the DuckDB transaction. Its snapshot is taken when it first accesses the shard."""
        self.is_open = True  # Set this first, because an interrupted BEGIN may have taken effect.
        self.keyed.begin()

    def execute(self, sql: str, parameters: Parameters = None) -> duck.Connection:
        """Run a deterministic statement, record it for the WAL, and return its cursor. Raises errors.Error."""
        connection = duck.execute(self.connection, sql, parameters)
        self.record(Operation(sql, parameters))
        return connection

    def record(self, operation: Operation) -> None:
        """Buffer an executed write for the WAL, logging at once if many rows are pending. Raises errors.Error."""
        self.changed = True
        self.keyed.note(operation)
        if not self.recording:
            return
        sql = strip_row_marker(operation.sql)
        self._pending.append(operation if sql is operation.sql else replace(operation, sql=sql))
        may_log = self.store.log is not None and not self._has_savepoint
        if operation.rows is not None and may_log and self._has_many_rows():
            self.log_pending()

    def record_rows(self, writes: WriteSet) -> None:
        """Queue buffered row writes for the commit's WAL record, without running them in DuckDB."""
        self.changed = True
        if self.recording:
            self._pending += writes.operations()
            if (
                self.is_open
                and self.store.log is not None
                and not self._has_savepoint
                and self._has_many_rows()
            ):
                self.log_pending()

    def log_pending(self) -> None:
        """Append the pending operations to the WAL ahead of the commit. Raises errors.Error."""
        if self.store.log is not None:
            self.store.retain_log(self.transaction)  # First: a checkpoint may come in between.
            body = encode(self._pending)
            self._logged.append(self.store.append(EntryKind.OPERATIONS, self.transaction, body))
            self._logged_count += len(self._pending)
            self.logged_bytes += len(body)
            for sql in map(
                statement_prefix,
                dict.fromkeys(operation.sql[: operation.head or None] for operation in self._pending),
            ):
                verb = sql[:4].upper()
                self.summary.setdefault(sql if verb == "WITH" else (verb, name_of_target(sql)), sql)
            self._pending = []

    def log_all(self) -> int:
        """Log all pending operations, and return the writer's total number of WAL records. Raises errors.Error."""
        if self._pending:
            self.log_pending()
        return len(self._logged)

    def encode_pending(self) -> bytes:
        """Encode the operations that are not logged yet, for the record that commits or prepares the transaction."""
        return encode(self._pending) if self._pending else b""

    def bodies(self) -> Iterator[bytes]:
        """Yield the transaction's encoded operations: each WAL record written so far, then the unlogged rest."""
        for sequence in self._logged:
            if self.store.log is not None:
                yield self.store.log.read(sequence, self.transaction).body
        if self._pending:
            yield self.encode_pending()

    def rebuild(self, own: Settings) -> None:
        """Redo the writes on a new snapshot. `own` has the connection's settings. Raises errors.Error."""
        for operation in merge_operations(self.operations()):
            self.keyed.apply(operation, own)

    def mark(self) -> int:
        """Return the number of operations so far as a savepoint, and keep later ones in memory until commit."""
        self._has_savepoint = True
        return self._logged_count + len(self._pending)

    def discard_since(self, mark: int) -> None:
        """Discard the operations after a mark. The caller must then restart the DuckDB transaction and `rebuild`."""
        del self._pending[max(mark - self._logged_count, 0) :]
        self.changed = bool(self._pending or self._logged)

    def verify(self) -> None:
        """Raise errors.Error if DuckDB has aborted the transaction, whose COMMIT would then silently roll back.

        The statement that failed should have raised. This guards against a caller that has ignored its error.
        """
        if self.is_open and error_monitor.serial != self._errors_before:
            for connection in filter(None, (self.connection, self.staged)):
                try:
                    duck.execute(connection, "SELECT 1")
                except OperationalError as error:
                    if error.sqlstate != "25P02":
                        raise
                    raise SerializationError(
                        "transaction aborted: one of its writes failed in DuckDB",
                        hint="Retry the transaction.",
                    ) from None

    def apply(self, sequence: int) -> None:
        """Make a logged commit visible: add its write set to the memtable, or commit it in DuckDB."""
        self.sequence = sequence
        if self.rows:
            self.store.keep(self.rows, sequence)
        else:
            self.store.apply(self.keyed, sequence, self.staged, self.tables)
        if self.on_applied is not None:
            self.on_applied()

    def finish(self) -> None:
        """Mark the writer as closed after its commit, and close any staged connection."""
        self.is_open = False
        if self.staged is not None:
            self.staged.close()
            self.staged = None

    def roll_back(self) -> None:
        """Roll back the DuckDB transaction, unless DuckDB or a restart has already ended it. Raises errors.Error."""
        if self.staged is not None:
            roll_back_and_close(self.staged, self.store.memory)
            self.staged = None
        if not self.is_open:
            return
        self.is_open = False
        try:
            with self.store.memory.reserve():  # DuckDB invalidates itself if it cannot read the undo log.
                duck.clean_up(self.connection, "ROLLBACK")
            self.keyed.rolled_back()
        except Error as error:
            if error.sqlstate != "25P01" and self.store.supervisor.generation == self._generation:
                raise

    def operations(self) -> Iterator[Operation]:
        """Yield all recorded operations in order. Raises errors.Error."""
        for read in self.readers_since((0, 0)):
            yield from read()

    @property
    def position(self) -> tuple[int, int]:
        """Return the number of WAL records so far, and that of the operations which are in none yet."""
        return len(self._logged), len(self._pending)

    def readers_since(self, position: tuple[int, int]) -> list[Callable[[], Sequence[Operation]]]:
        """Return functions that each read some of the operations after a `position`. They raise errors.Error.

        DuckDB may hold them, so they do not reference the writer. That cycle would never be freed.
        """
        log, transaction, (records, earlier) = self.store.log, self.transaction, position

        def read(log: CommitLog, sequence: int, skipped: int) -> Sequence[Operation]:
            return list(decode(log.read(sequence, transaction).body))[skipped:]

        skips = chain([earlier], repeat(0))
        logged = [
            partial(read, log, sequence, next(skips))
            for sequence in self._logged[records:]
            if log is not None
        ]
        return [*logged, self._pending[next(skips) :].copy]
