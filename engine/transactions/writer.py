"""What a transaction changes on one shard: a DuckDB transaction there, and the operations that make it again.

Promises: the operations, run in order on the rows that the transaction found, give what its DuckDB transaction has; so
that one can be rebuilt on newer rows, and the log says what was done. What is large goes to the log at once and is not
kept in memory.
Leaves to others: when to commit and how (`store.py`, `commit.py`), the locks that keep the rows found as they are.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Set
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING

from ..errors import Error, OperationalError, SerializationError
from ..parser.target import beginning_of, name_of_target
from ..storage import duck
from ..storage.error_monitor import error_monitor
from ..storage.log import EntryKind
from ..storage.operations import Operation, decode, encode, joined
from ..storage.row_writes import unmarked
from ..storage.settings import Settings
from ..types import Parameters
from .keyed_writes import KeyedWrites
from .staged_writes import roll_back_and_close
from .write_set import TableKey, WriteSet

if TYPE_CHECKING:
    from .store import ShardStore

LARGE_BYTES = 1 << 18
"""Rows of this size are written to the log when they come, not with the commit."""


class ShardWriter:
    """Used by the thread of its session, and while it commits by whoever commits for it.

    store: the shard. connection: the session's own to this shard. rebuilds: whether it may have to be made again, so
    that operations are kept even where no log wants them.
    """

    def __init__(
        self, store: ShardStore, connection: duck.Connection, transaction: str, *, rebuilds: bool
    ) -> None:
        self.store = store
        self.number = store.number
        self.connection = connection
        self.transaction = transaction
        self.base: tuple[int, int, int] | None = None
        """The commits of the shard and of the reference tables, and the DDL, that its snapshot shows, as counts."""
        self.is_open = False
        self.rows: WriteSet | None = None
        """What the memtable gets with the commit. Then there is no DuckDB transaction, and nothing else is changed."""
        self.staged: duck.Connection | None = None
        """In COMMIT PREPARED: the prepared transaction's own connection, which commits or rolls back with this one."""
        self.tables: Set[TableKey] | None = None
        """At its commit: all that it may have written, if that is known. The others stay in the row cache."""
        self.on_applied: Callable[[], None] | None = None
        """Called once its commit is applied, before anything else can happen to the shard."""
        self.summary: dict[Hashable, str] = {}
        """Of the operations that were logged ahead of the commit: the beginning of one for each verb and target."""
        self.sequence = 0
        """Of its commit in the log."""
        self.committed: int | None = None
        """The number of its commit, once it was made visible."""
        self._rebuilds = rebuilds
        self._generation = store.supervisor.generation
        self._pending: list[Operation] = []
        self._logged: list[int] = []
        self._logged_count = 0
        """How many operations these entries have."""
        self.changed = False
        """Whether there is anything to commit. `record` says so; whoever need not record says it himself."""
        self._keeps = False
        self._errors_before = error_monitor.serial

    @cached_property
    def keyed(self) -> KeyedWrites:
        """What every statement that changes existing rows on the connection has to go through."""
        return KeyedWrites(self.store.key_maps, self.connection)

    @property
    def recording(self) -> bool:
        """Whether operations are wanted at all."""
        return self._rebuilds or self.store.log is not None

    @property
    def is_large(self) -> bool:
        """Whether its operations are worth WAL records of their own, or already have some."""
        return bool(self._logged) or self._has_many_rows() or len(self.inline()) >= LARGE_BYTES

    def _has_many_rows(self) -> bool:
        return sum(len(one.rows.data) for one in self._pending if one.rows is not None) >= LARGE_BYTES

    def begin(self) -> None:
        """Begin the DuckDB transaction; its snapshot is taken when it first looks at the shard."""
        self.is_open = True  # First: one that is interrupted may have begun.
        self.keyed.begin()

    def execute(self, sql: str, parameters: Parameters = None) -> duck.Connection:
        """Run a statement that is deterministic, and record it. Raises errors.Error."""
        connection = duck.execute(self.connection, sql, parameters)
        self.record(Operation(sql, parameters))
        return connection

    def record(self, operation: Operation) -> None:
        """Note what was run on the connection. Raises errors.Error if the log cannot take it."""
        self.changed = True
        self.keyed.note(operation)
        if not self.recording:
            return
        sql = unmarked(operation.sql)
        self._pending.append(operation if sql is operation.sql else replace(operation, sql=sql))
        may_log = self.store.log is not None and not self._keeps
        if operation.rows is not None and may_log and self._has_many_rows():
            self.log_pending()

    def record_rows(self, writes: WriteSet) -> None:
        """As `record`, for a write set."""
        self.changed = True
        if self.recording:
            self._pending += writes.operations()

    def log_pending(self) -> None:
        """Have the log take now what it would get with the commit. Raises errors.Error."""
        if self.store.log is not None:
            self.store.keep_log(self.transaction)  # First: a checkpoint may come in between.
            body = encode(self._pending)
            self._logged.append(self.store.append(EntryKind.OPERATIONS, self.transaction, body))
            self._logged_count += len(self._pending)
            for sql in map(beginning_of, dict.fromkeys(one.sql[: one.head or None] for one in self._pending)):
                verb = sql[:4].upper()
                self.summary.setdefault(sql if verb == "WITH" else (verb, name_of_target(sql)), sql)
            self._pending = []

    def log_all(self) -> int:
        """Put all remaining operations into the WAL; how many records it has then. Raises errors.Error."""
        if self._pending:
            self.log_pending()
        return len(self._logged)

    def inline(self) -> bytes:
        """The operations that are not in the log yet, for the entry that ends the transaction or prepares it."""
        return encode(self._pending) if self._pending else b""

    def bodies(self) -> Iterator[bytes]:
        """All its operations in their order, encoded, in pieces of any size."""
        for sequence in self._logged:
            if self.store.log is not None:
                yield self.store.log.read(sequence).body
        if self._pending:
            yield self.inline()

    def rebuild(self, own: Settings) -> None:
        """Make the transaction's changes again on its new snapshot. own: the connection's. Raises errors.Error."""
        for operation in joined(self.operations()):
            self.keyed.apply(operation, own)

    def mark(self) -> int:
        """A point to which `forget_since` can go back: from now on operations stay in memory until the commit."""
        self._keeps = True
        return self._logged_count + len(self._pending)

    def forget_since(self, mark: int) -> None:
        """Take back the operations since a mark; the caller begins anew and rebuilds."""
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
        """Make the commit visible that is the entry of this sequence, as `ShardStore.apply` does."""
        self.sequence = sequence
        if self.rows:
            self.store.keep(self.rows, sequence)
        else:
            self.store.apply(self.keyed, sequence, self.staged, self.tables)
        if self.on_applied is not None:
            self.on_applied()

    def finish(self) -> None:
        """Its transaction has committed."""
        self.is_open = False
        if self.staged is not None:
            self.staged.close()
            self.staged = None

    def roll_back(self) -> None:
        """Leave the DuckDB transaction; one that DuckDB or a restart has ended counts as left. Raises errors.Error."""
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
        """All that it has recorded, in order. Raises errors.Error."""
        log = self.store.log
        for sequence in self._logged:
            if log is not None:
                yield from decode(log.read(sequence).body)
        yield from self._pending
