"""Takes the snapshots through which a session's connections see the shards.

A DuckDB transaction takes its snapshot of each shard file separately, on first access. To see a multi-shard commit on
all shards or on none, connections take all their snapshots together, inside the commit gate.

- READ COMMITTED: each statement sees what was committed when it began. If another transaction has written a shard
  since, its writer restarts and replays its writes when a statement next reads that shard. Between `hold_new_snapshot`
  and `release_held`, all queries share one snapshot.
- REPEATABLE READ: all connections take their snapshots together, at the first statement.
- SERIALIZABLE: this works like READ COMMITTED, with locks on what is read.

Queries run on the gateway connection, but must read the shards that the transaction has written through its writers. A
snapshot ends once it has no reader, also after an exception. `transactions.py` manages writes and ends transactions.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from ...adapter import duck, scratch_drops
from ...catalog.objects import REFERENCE_SHARD
from ...errors import Error, SerializationError, invariant
from ...parser.isolation import Isolation
from ...storage.flush_reason import FlushReason
from ...transactions.lock_resources import tables_of
from ...transactions.locks import Mode, relation
from ...transactions.transaction import State, Transaction
from ...transactions.transactions import Transactions
from ...transactions.writer import ShardWriter
from ..shards.snapshot_start import start_snapshot
from .interfaces import Connections
from .overlaid_reads import OverlaidReads, PendingVersions

if TYPE_CHECKING:
    from ...storage.row_writes import Filters
    from .pending_overlay import PendingOverlay


class SessionSnapshots:
    """This class manages the snapshots of one session. Only the session's thread uses it.

    `current` returns the open transaction, which may be the implicit one of the running statement.
    """

    def __init__(
        self,
        connections: Connections,
        shared: Transactions,
        current: Callable[[], Transaction | None],
        check_layout: Callable[[], None],
    ) -> None:
        self._connections = connections
        self._shared = shared
        self._current = current
        self._check_layout = check_layout
        self._reading: duck.Connection | None = None
        """The snapshot of this connection lasts until `end_reading`."""
        self._held: list[duck.Connection] = []
        """The snapshots of these connections last until the transaction ends, or until `release_held`."""
        self._stale_writers: list[ShardWriter] = []
        """`hold_new_snapshot` has restarted these writers, which lack their writes until `catch_up`."""
        self.companion: duck.Connection | None = None
        """This connection from `begin_snapshot` joins every snapshot that the session holds."""
        self.layout = 0
        """This layout number was current when the held snapshots were taken."""
        self.commits_seen = -1
        """This is the last commit of the session's latest snapshot."""
        self.overlaid_reads = OverlaidReads(self, connections, shared)
        self.overlay: PendingOverlay | None = None
        """This has any committed writes that the snapshot lacks. Queries must bind their tables through it."""
        self._used: Callable[[], Collection[int]] | None = None

    @property
    def _explicit(self) -> Transaction | None:
        """Return the open transaction if it was started by BEGIN."""
        current = self._current()
        return None if current is None or current.implicit else current

    def start_statement(self, touched: Collection[int] | None = None) -> None:
        """Take or refresh the snapshots before a statement of the open transaction reads data. Raises errors.Error.

        `touched` has the shards that the statement reads or writes, or is None for all.
        """
        transaction = self._explicit
        if transaction is None:
            return
        if self._shares_snapshot(transaction):
            self._hold(transaction)
        else:
            self.refresh(transaction, None, touched)

    def hold_for_gateway(self, transaction: Transaction) -> None:
        """Take a transaction's snapshot only on the connection that sees all shards, not on each shard's own."""
        self._hold(transaction, is_gateway_only=True)

    def hold_for_views(self, transaction: Transaction) -> None:
        """Take the snapshot of a transaction that will only run queries through `overlay`. It flushes nothing."""
        self.layout, transaction.redefined = self._shared.layout(), set()
        self.admit(self._shared.stores)
        with self._shared.gate.snapshot(()) as commits:
            self.begin_overlaid(self._connections.gateway, list(self._shared.stores), None)
            transaction.unseen |= self._shared.closed_tables()
            transaction.snapshot = commits
            self._shared.snapshots.hold(commits)
        self._held, self._reading = [self._connections.gateway], None
        scratch_drops.start_recording(self._connections.gateway)

    def hold_new_snapshot(self, transaction: Transaction, *, is_gateway_only: bool = False) -> None:
        """Take a new snapshot, including the transaction's writes, that its following queries share.

        Commits may be paused meanwhile, so replaying the writes is left to `catch_up`. `is_gateway_only` skips the
        per-shard connections. Raises errors.Error.
        """
        self._end_held("COMMIT")
        transaction.redefined = None
        if transaction.snapshot is not None:
            self._shared.snapshots.release_held(transaction.snapshot)
            transaction.snapshot = None
        self._hold(transaction, is_gateway_only=is_gateway_only)

    def retake(self, transaction: Transaction) -> None:
        """Renew the snapshots of a REPEATABLE READ transaction after its own DDL or a ROLLBACK TO has ended them.

        Tables that other transactions have written meanwhile are added to `unseen`. Raises errors.Error.
        """
        shared, before = self._shared, transaction.snapshot
        if before is None:
            return
        self._end_held("ROLLBACK")
        transaction.snapshot = None
        try:
            self._hold(transaction)
            if transaction.read_only and shared.cluster_log is not None and transaction.snapshot != before:
                # A replica does not record which tables its replay writes.
                raise SerializationError(
                    "could not roll back to savepoint because of concurrent commits",
                    hint="Retry the transaction.",
                )
            # Read these first: a transaction that has just committed is listed here until its writes are recorded.
            others = [other for other in list(shared.active.values()) if other.state is State.COMMITTING]
            changed = [whole for other in others for whole, _ in list(other.locked)]
            if transaction.snapshot != before:
                tables = tables_of([*changed, *shared.snapshots.changed_since(before)])
                # Skip exclusively locked tables: its own DDL committed their rows, and recorded earlier concurrent
                # writes.
                transaction.unseen |= {
                    key
                    for key in tables
                    if not shared.locks.holds(transaction.id, relation(key), Mode.EXCLUSIVE)
                }
        finally:
            shared.snapshots.release_held(before)
        self.catch_up()

    def follow_ddl(self, transaction: Transaction) -> None:
        """Restart and replay the per-shard transactions whose snapshots predate DDL. Raises errors.Error."""
        count = self._shared.schema_changes
        stale = [
            writer.number
            for writer in transaction.writers.values()
            if writer.base and writer.base[2] != count
        ]
        if stale and transaction.snapshot is None:
            self.release_held()
            if not self._held:
                self.refresh(transaction, None, stale)

    def catch_up(self) -> None:
        """Replay uncommitted writes on the shard connections that moved to a newer snapshot. Raises errors.Error."""
        if self._stale_writers:
            stale, self._stale_writers = self._stale_writers, []
            self._rebuild(stale)

    def release_held(self, *, keeps_changes: bool = True) -> None:
        """Release the snapshot that several queries have shared, if the isolation level is READ COMMITTED or weaker.

        Pending replays of uncommitted writes are run, unless `keeps_changes` is False. Raises errors.Error.
        """
        transaction = self._explicit
        if self._held and transaction is not None and transaction.isolation.has_statement_snapshots:
            self._end_held("COMMIT")
            transaction.redefined = None
        if keeps_changes:
            self.catch_up()
        self._stale_writers.clear()

    @property
    def is_held(self) -> bool:
        """Return whether the gateway connection stays in one DuckDB transaction across statements."""
        return bool(self._held)

    @property
    def is_idle(self) -> bool:
        """Return whether no connection of the session has a snapshot."""
        return not self._held and self._reading is None

    @property
    def is_open(self) -> bool:
        """Return whether the gateway connection is in a DuckDB transaction, which hides the objects that it creates."""
        return self.is_held or self._reading is self._connections.gateway

    @property
    def may_overlay(self) -> bool:
        """Return whether the next query reads only committed rows, on a snapshot of its own."""
        current = self._current()
        return self._reading is None and (
            current is None or not (current.implicit or current.writers or self._shares_snapshot(current))
        )

    def on_shard(self, number: int, *, flushes: bool) -> duck.Connection:
        """Return the connection for a query that needs only this shard, with its snapshot up to date.

        Unless it `flushes`, the caller sees to the pending rows.
        """
        self.admit((number,))
        self.start_statement((number,))
        transaction = self._explicit
        invariant(
            self._held != [self._connections.gateway]
            or (transaction is not None and number in transaction.writers),
            "a snapshot of the gateway is read at the gateway",
        )
        if flushes and not self._held:
            self._shared.flush_memtables([number], FlushReason.QUERY)
        return self._connections.shard(number, flushes=False)

    def read_on_snapshot(
        self,
        numbers: Collection[int],
        run: Callable[[], None],
        connection: duck.Connection | None = None,
        *,
        give_up: Callable[[], None] = lambda: None,
    ) -> None:
        """Run a statement on a consistent snapshot of several shards, after flushing them. Raises errors.Error.

        `run` starts the statement on `connection`, or on the gateway connection for None, and may be called twice.
        `give_up` discards the rows of the first call in that case. The snapshot lasts until `end_reading`.
        """
        gate = self._shared.gate
        transaction = self._explicit
        if transaction is not None and self._shares_snapshot(transaction):
            self._hold(transaction)
            run()
            return
        writers = transaction.writers if transaction is not None else {}
        if connection is not None and any(writer.connection is connection for writer in writers.values()):
            run()  # A writer's snapshot already covers everything that it reads.
            return
        self.admit(numbers)
        before = gate.commits
        is_calm = before == self.commits_seen and gate.quiet and not self._shared.flusher.is_active
        if is_calm and not (writers or self._connections.uploaded_rows):
            # Nothing has committed recently, so rerunning after a concurrent commit is cheaper than taking a snapshot.
            self._shared.flush_memtables(numbers, FlushReason.QUERY)
            run()
            if gate.commits == before:
                return
            give_up()
        try:
            if transaction is not None and writers:
                self.refresh(transaction, numbers)
            else:
                reader = connection or self._connections.gateway
                with self._shared.frozen(numbers) as self.commits_seen:
                    self.begin_reading(reader, numbers)
            run()
        except BaseException:
            with suppress(Error):
                self.end_reading()
            raise

    def begin_statement_snapshot(self, numbers: Collection[int]) -> None:
        """Begin a consistent snapshot of these shards at the gateway, until `end_reading`. Raises errors.Error."""
        transaction = self._explicit
        if transaction is not None and self._shares_snapshot(transaction):
            self._hold(transaction)
            return
        self.admit(numbers)
        reader = self._connections.gateway
        with self._shared.frozen(numbers):
            self.begin_reading(reader, numbers)

    @contextmanager
    def overlaid(self) -> Iterator[None]:
        """Give the block a consistent snapshot of all shards, without a flush.

        The block must only query the gateway's views, to which the pending rows are added.
        """

        def shadow(overlay: PendingOverlay | None) -> None:
            self._check_layout()
            if overlay is not None:
                overlay.shadow()

        self.overlaid_reads.read(list(self._shared.stores), None, shadow, self._connections.gateway)
        try:
            yield
        finally:
            self.end_reading()

    def begin_overlaid(self, connection: duck.Connection, numbers: Collection[int], filters: Filters) -> None:
        """Begin a snapshot with the `overlay` that completes it. The caller has paused commits, so flushes soon end."""
        while True:
            versions = PendingVersions(self._shared, numbers, filters)
            overlay = versions.overlay(connection)
            self.begin_reading(connection, numbers)
            if versions.fit():
                self.overlay = overlay
                return
            self.end_reading()

    @contextmanager
    def using_only(self, shards: Callable[[], Collection[int]] | None) -> Iterator[None]:
        """Declare which shards the block's statement may use, so that no others are flushed. None means any."""
        outer, self._used = self._used, shards
        try:
            yield
        finally:
            self._used = outer

    def used_shards(self) -> Collection[int]:
        """Return shards among which are all that the running statement may use."""
        stores = dict(self._shared.stores)
        if self._used is None or all(store.memtable.is_empty for store in stores.values()):
            return list(stores)
        return self._used()

    def begin_snapshot(self, connection: duck.Connection) -> None:
        """Begin a DuckDB transaction with a consistent snapshot of all shards, on the caller's own connection."""
        self.admit(self._shared.stores)
        with self._shared.gate.snapshot():
            duck.begin(connection)
            if self._shared.stores:
                start_snapshot(connection, list(self._shared.stores))

    @contextmanager
    def consistent_snapshot(self) -> Iterator[None]:
        """Run the block with a consistent snapshot of all shards on the gateway connection. Raises errors.Error.

        A transaction that has written keeps the snapshots of its writers instead. Objects that the block creates become
        visible to other connections when it ends.
        """
        current = self._current()
        if self._held or self._reading is not None or (current is not None and current.has_written):
            yield
            return
        self.admit(self._shared.stores)
        with self._shared.gate.snapshot(self.used_shards()):
            self.begin_reading(self._connections.gateway, list(self._shared.stores))
        try:
            self._check_layout()
            yield
        except BaseException:
            self.end_reading()
            raise
        self.end_reading(must_commit=True)

    def sync_with_writers(self) -> None:
        """Put the gateway connection and those with uncommitted writes on the same snapshot, until `end_reading`.

        This is for statements that read through both. Raises errors.Error.
        """
        transaction = self._explicit
        if transaction is not None and not self._held:
            self.refresh(transaction, self.used_shards())

    def take(
        self,
        numbers: Collection[int],
        in_turn: Callable[[Callable[[], None]], None] = lambda look: look(),
        other_shards: Collection[int] = (),
    ) -> dict[int, duck.Connection]:
        """Return a connection to each of these shards, on a consistent snapshot that the gateway connection shares.

        The caller must return them with `give_back`. `in_turn` decides when, and in which thread, the function that
        takes the snapshots runs. Every connection also sees the shards in `other_shards`. Raises errors.Error.
        """
        transaction = self._explicit
        if transaction is not None and self._shares_snapshot(transaction):
            self._hold(transaction)
            return {number: self._connections.shard(number) for number in numbers}
        self.admit({*numbers, *other_shards})
        opened = {number: self._connections.new_connection(number) for number in numbers}

        def begin() -> None:
            with self._shared.gate.snapshot({*numbers, *other_shards}):
                self.begin_reading(self._connections.gateway, numbers)
                for number, connection in opened.items():
                    duck.begin(connection)
                    start_snapshot(connection, {number, *other_shards})

        try:
            in_turn(begin)
        except BaseException:
            self.give_back(self._connections.gateway, opened)
            raise
        return opened

    def give_back(self, gateway: duck.Connection, snapshots: Mapping[int, duck.Connection]) -> None:
        """Close the extra per-shard connections of a query's snapshot, and end it on `gateway`. Never raises."""
        with suppress(Error):
            self.end_reading(gateway)
        transaction = self._explicit
        writing = (
            [] if transaction is None else [writer.connection for writer in transaction.writers.values()]
        )
        for connection in snapshots.values():
            if connection not in self._held and connection not in writing:
                connection.close()

    def end_reading(self, of: duck.Connection | None = None, *, must_commit: bool = False) -> None:
        """End the DuckDB transaction that holds a statement's snapshot, if there is one.

        If `of` is given, the snapshot must be on that connection, since a result may end after a newer snapshot has
        begun on another. With `must_commit`, raise errors.Error if objects created in the snapshot are lost.
        """
        if self._reading is None or (of is not None and of is not self._reading):
            return
        connection, self._reading = self._reading, None
        try:
            duck.clean_up(connection, self._discard_overlay("COMMIT"))
        except Error:
            # A failed statement has aborted the transaction, but DuckDB still expects a ROLLBACK.
            with suppress(Error):
                duck.clean_up(connection, "ROLLBACK")
            if must_commit:
                raise

    def leave(self, connection: duck.Connection) -> None:
        """Stop tracking a connection that was detached from the session together with its snapshot."""
        if self._reading is connection:
            self._reading = self.overlay = None

    def disown(self, connection: duck.Connection) -> None:
        """Stop tracking a detached writer's connection, so that ending the snapshots does not commit it."""
        self._held = [held for held in self._held if held is not connection]

    def refresh(
        self,
        transaction: Transaction,
        numbers: Collection[int] | None,
        touched: Collection[int] | None = None,
    ) -> None:
        """Restart the per-shard transactions that have missed a commit, and replay their uncommitted writes.

        The gateway gets the same snapshot of the shards in `numbers`. `touched` limits the shards, or is None for all.
        """
        writers = [
            writer for writer in transaction.writers.values() if touched is None or writer.number in touched
        ]
        if numbers is None and all(writer.base == self._commits_of(writer) for writer in writers):
            return
        flushed = {*(writer.number for writer in writers), *(numbers or ())}
        with self._shared.gate.snapshot(flushed and {REFERENCE_SHARD, *flushed}):
            stale = [writer for writer in writers if writer.base != self._commits_of(writer)]
            for writer in stale:
                writer.roll_back()
                self.begin_writer(writer)
            if numbers is not None:
                self.begin_reading(self._connections.gateway, numbers)
        if stale:
            self._rebuild(stale)

    def _rebuild(self, writers: Sequence[ShardWriter]) -> None:
        """Replay the transaction's recorded operations on writers that were restarted on a newer snapshot."""
        own = self._connections.nondefault_settings()
        for writer in writers:
            writer.rebuild(own)

    def begin_writer(self, writer: ShardWriter, *, is_certain: bool = False) -> None:
        """Begin the DuckDB transaction that writes one shard, and record which commits its snapshot includes.

        The caller has paused commits. `is_certain` means that the statement reads only locked rows, so the snapshot may
        be taken lazily. Concurrent commits then write other rows, and force the writer to restart before it reads
        those.
        """
        writer.begin()
        if not is_certain:
            writer.store.begin_snapshot(writer.connection)
        writer.base = self._commits_of(writer)

    def release(self, verb: str) -> None:
        """End the snapshots of a transaction that has ended, or is being prepared and has staged its writes."""
        self._stale_writers.clear()
        self._end_held(verb)
        if (transaction := self._current()) is not None:
            transaction.pinned_shards = frozenset()

    def _end_held(self, verb: str) -> None:
        """End the statement's snapshot, and every held one with `verb` (COMMIT or ROLLBACK), ignoring errors."""
        held, self._held = self._held, []
        self.end_reading()
        for connection in held:
            ending, drops = self._discard_overlay(verb), scratch_drops.stop_recording(connection)
            with suppress(Error):  # A writer's snapshot has already ended with its commit.
                duck.clean_up(connection, ending)
            # The statement that took the snapshot may have created scratch objects first, which a rollback revives.
            for sql in drops if ending == "ROLLBACK" else ():
                with suppress(Error):
                    duck.clean_up(connection, sql)

    def _discard_overlay(self, verb: str) -> str:
        """Discard any pending overlay, and return ROLLBACK if there was one, so that its views end, or else `verb`."""
        overlay, self.overlay = self.overlay, None
        if overlay is None:
            return verb
        overlay.close()
        return "ROLLBACK"

    def begin_reading(self, connection: duck.Connection, numbers: Collection[int]) -> None:
        """End the previous statement snapshot, and begin one of these shards on a connection, until `end_reading`."""
        self.end_reading()
        self._reading = connection
        try:
            duck.begin(connection)
            start_snapshot(connection, numbers)
        except BaseException:
            self.end_reading()
            raise

    def admit(self, numbers: Collection[int]) -> None:
        """Wait while compaction drains the readers of one of these shards, unless the session may be among them."""
        if not self._held and self._reading is None and self.companion is None:
            self._shared.pins.admit_scan(numbers)

    def _commits_of(self, writer: ShardWriter) -> tuple[int, int, int]:
        """Return the commit counts of a writer's shard and of the reference tables, and the count of schema changes."""
        shared = self._shared
        return writer.store.commits, shared.stores[REFERENCE_SHARD].commits, shared.schema_changes

    def _shares_snapshot(self, transaction: Transaction) -> bool:
        """Return whether the transaction's statements share one snapshot."""
        return bool(self._held) or transaction.isolation is Isolation.REPEATABLE_READ

    def _hold(self, transaction: Transaction, *, is_gateway_only: bool = False) -> None:
        """Take the consistent snapshot that the transaction's statements share, unless it exists."""
        if self._held or transaction.snapshot is not None:
            return
        if transaction.isolation is Isolation.REPEATABLE_READ and not transaction.read_only:
            self._shared.pins.pin(transaction, list(self._shared.stores))
        self.admit(self._shared.stores)
        self.layout = self._shared.layout()
        if transaction.redefined is None:
            transaction.redefined = set()
        numbers = sorted(self._shared.stores)
        own = [] if is_gateway_only else [number for number in numbers if number not in transaction.writers]
        unwritten = {number: self._connections.shard(number) for number in own}
        with self._shared.gate.snapshot() as commits:
            self._held = [self._connections.gateway, *unwritten.values()]
            scratch_drops.start_recording(self._connections.gateway)
            try:
                duck.begin(self._connections.gateway)
                start_snapshot(self._connections.gateway, numbers)
                for number, connection in unwritten.items():
                    duck.begin(connection)
                    self._shared.stores[number].begin_snapshot(connection)
                self._hold_writers(transaction)
                if self.companion is not None:
                    duck.execute(self.companion, "COMMIT")
                    duck.begin(self.companion)
                    start_snapshot(self.companion, numbers)
            except BaseException:
                self._end_held("ROLLBACK")
                raise
            if not transaction.defines:
                transaction.unseen |= self._shared.closed_tables()
            if transaction.isolation is Isolation.REPEATABLE_READ:
                transaction.snapshot = commits
                self._shared.snapshots.hold(commits)

    def _hold_writers(self, transaction: Transaction) -> None:
        """Restart the per-shard transactions that have missed a commit, and queue their writes for replay.

        The caller has paused commits.
        """
        for writer in transaction.writers.values():
            if writer.base == self._commits_of(writer):
                writer.store.begin_snapshot(writer.connection)  # The writer may have deferred its snapshot.
                continue
            if writer not in self._stale_writers:
                self._stale_writers.append(writer)
            writer.roll_back()
            self.begin_writer(writer)
