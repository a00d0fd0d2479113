"""As of which moment the connections of a session see the shards.

DuckDB's transactions see what was committed when they first looked, each shard's file by itself. So that a commit over
several shards is seen on all of them or on none, connections look at them together, inside the gate of the commits.
- READ COMMITTED: each statement sees what was committed when it began; a writer on a shard that others have changed
  since begins anew and makes its changes again, when a statement next looks at that shard. Between `hold_now` and
  `let_go` all queries see the same.
- REPEATABLE READ: all connections take their snapshots together, at the first statement.
- SERIALIZABLE: as READ COMMITTED, with locks on what is read.
Queries read on the connection to the gateway; of shards that the transaction has written they must read on its writers.
Promises: a snapshot that nobody reads from any more is ended, also when something raises.
Leaves to others: what the transaction writes, and when it ends (`transactions.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from ...catalog.model import REFERENCE_SHARD
from ...errors import Error, SerializationError, invariant
from ...parser.isolation import Isolation
from ...storage import duck
from ...transactions.failures import MemtablePinnedError
from ...transactions.locks import Mode, relation
from ...transactions.transaction import State, Transaction
from ...transactions.transactions import Transactions, tables_of
from ...transactions.writer import ShardWriter
from ..shards.snapshot_start import look

if TYPE_CHECKING:
    from ...storage.row_writes import Filters
    from .memtable_overlay import MemtableOverlay
    from .session_connections import SessionConnections


class SessionSnapshots:
    """Those of one session. Used by the thread of the session.

    current: gives the transaction that is open, that of the running statement included.
    """

    def __init__(
        self,
        connections: SessionConnections,
        shared: Transactions,
        current: Callable[[], Transaction | None],
    ) -> None:
        self._connections = connections
        self._shared = shared
        self._current = current
        self._reading: duck.Connection | None = None
        """The connection whose snapshot lasts until `end_reading`."""
        self._held: list[duck.Connection] = []
        """Those whose snapshots last until the transaction ends, or until `let_go`."""
        self._behind: list[ShardWriter] = []
        """Writers that `hold_now` has begun anew, and that lack their changes until `catch_up`."""
        self.along: duck.Connection | None = None
        """One that `begin_snapshot` was given, and that is to see the same whenever a snapshot is held."""
        self.layout = 0
        """The number of the layout in force when the snapshots were taken that are held."""
        self._commits_seen = -1
        self.overlay: MemtableOverlay | None = None
        """The committed writes that the snapshot lacks, if any. Its queries must show them, and read only views."""

    @property
    def _explicit(self) -> Transaction | None:
        """The transaction that BEGIN began, if one is open."""
        current = self._current()
        return None if current is None or current.implicit else current

    def start_statement(self, touched: Collection[int] | None = None) -> None:
        """A statement of the open transaction begins to look at data. Raises errors.Error.

        touched: the shards whose rows it reads or writes; None for any.
        """
        transaction = self._explicit
        if transaction is None:
            return
        if self._stands_still(transaction):
            self._hold(transaction)
        else:
            self.refresh(transaction, None, touched)

    def hold_for_gateway(self, transaction: Transaction) -> None:
        """Take the snapshot of a transaction that will read at the gateway alone, which is a fraction of the work."""
        self._hold(transaction, is_gateway_only=True)

    def hold_for_views(self, transaction: Transaction) -> None:
        """Take the snapshot of a transaction that will only query the gateway's views. It waits for no checkpoint."""
        self.layout, transaction.redefined = self._shared.layout(), set()
        with self._overlaying(list(self._shared.stores), None) as commits:
            transaction.unseen |= self._shared.closed_tables()
            transaction.snapshot = commits
            self._shared.snapshots.hold(commits)
        self._held, self._reading = [self._connections.gateway], None

    def hold_now(self, transaction: Transaction, *, is_gateway_only: bool = False) -> None:
        """Have the queries that follow see what is committed now, and the transaction's own. Raises errors.Error.

        Commits may be held meanwhile, so what takes long is left to `catch_up`. is_gateway_only: as `hold_for_gateway`.
        """
        self._end_held("COMMIT")
        transaction.redefined = None
        if transaction.snapshot is not None:
            self._shared.snapshots.let_go(transaction.snapshot)
            transaction.snapshot = None
        self._hold(transaction, is_gateway_only=is_gateway_only)

    def take_anew(self, transaction: Transaction) -> None:
        """Give a REPEATABLE READ transaction newer snapshots, after its own DDL or a ROLLBACK TO has ended the old
        ones. What others have changed meanwhile is `unseen` from now on. Raises errors.Error."""
        shared, before = self._shared, transaction.snapshot
        if before is None:
            return
        self._end_held("ROLLBACK")
        transaction.snapshot = None
        try:
            self._hold(transaction)
            if transaction.read_only and shared.cluster_log is not None and transaction.snapshot != before:
                # A replica does not note which tables it changes.
                raise SerializationError(
                    "could not roll back to savepoint because of concurrent commits",
                    hint="Retry the transaction.",
                )
            # These first: who has just committed is among them until its changes are noted.
            others = [one for one in list(shared.active.values()) if one.state is State.COMMITTING]
            changed = [whole for one in others for whole, _ in list(one.locked)]
            if transaction.snapshot != before:
                tables = tables_of([*changed, *shared.snapshots.changed_since(before)])
                # Its own DDL has committed the rows of these, and has noted the earlier writes of others.
                transaction.unseen |= {
                    key
                    for key in tables
                    if not shared.locks.holds(transaction.id, relation(key), Mode.EXCLUSIVE)
                }
        finally:
            shared.snapshots.let_go(before)
        self.catch_up()

    def follow_ddl(self, transaction: Transaction) -> None:
        """Have the writers begin again that are older than DDL, and so may lack a table. Raises errors.Error."""
        count = self._shared.schema_changes
        stale = [one.number for one in transaction.writers.values() if one.base and one.base[2] != count]
        if stale and transaction.snapshot is None:
            self.let_go()
            if not self._held:
                self.refresh(transaction, None, stale)

    def catch_up(self) -> None:
        """Have writers make their changes again that `hold_now` has begun anew. Raises errors.Error."""
        if self._behind:
            behind, self._behind = self._behind, []
            self._rebuild(behind)

    def let_go(self, *, keeps_changes: bool = True) -> None:
        """Have statements see anew again, if the transaction's level has them do so. Raises errors.Error.

        keeps_changes: False if the writers are about to begin anew anyway.
        """
        transaction = self._explicit
        if self._held and transaction is not None and transaction.isolation.sees_anew:
            self._end_held("COMMIT")
            transaction.redefined = None
        if keeps_changes:
            self.catch_up()
        self._behind.clear()

    @property
    def is_held(self) -> bool:
        """Whether the connection to the gateway stays in one DuckDB transaction from one statement to the next."""
        return bool(self._held)

    @property
    def is_idle(self) -> bool:
        """Whether no connection of the session has a snapshot."""
        return not self._held and self._reading is None

    @property
    def is_open(self) -> bool:
        """Whether the connection to the gateway is in a DuckDB transaction: no other one sees what is made on it."""
        return self.is_held or self._reading is self._connections.gateway

    @property
    def may_overlay(self) -> bool:
        """Whether the next query reads only committed rows, on a snapshot of its own."""
        current = self._current()
        return self._reading is None and (
            current is None or not (current.implicit or current.writers or self._stands_still(current))
        )

    def on_shard(self, number: int, filters: Filters = None) -> duck.Connection:
        """Return the connection for a query that needs only this shard. filters: as in `Transactions.show`."""
        self._admit((number,))
        self.start_statement((number,))
        transaction = self._explicit
        invariant(
            self._held != [self._connections.gateway]
            or (transaction is not None and number in transaction.writers),
            "a snapshot of the gateway is read at the gateway",
        )
        return self._connections.shard(number, () if self._held else filters)

    def read_together(
        self,
        numbers: Collection[int],
        run: Callable[[], None],
        connection: duck.Connection | None = None,
        *,
        give_up: Callable[[], None] = lambda: None,
        filters: Filters = None,
    ) -> None:
        """Run a statement that reads several shards, so that it sees them as of one moment. Raises errors.Error.

        run: may be called twice. It leaves rows on the connection, whose snapshot then ends with `end_reading`.
        connection: on which it runs; None for the one to the gateway. give_up: called when the rows that `run` has
        left are not wanted after all. filters: as in `Transactions.show`.
        """
        gate = self._shared.gate
        transaction = self._explicit
        if transaction is not None and self._stands_still(transaction):
            self._hold(transaction)
            run()
            return
        writers = transaction.writers if transaction is not None else {}
        if connection is not None and any(writer.connection is connection for writer in writers.values()):
            run()  # A writer's snapshot has all that it reads.
            return
        self._admit(numbers)
        before = gate.commits
        if before == self._commits_seen and gate.quiet and not writers:
            # Nobody has committed for a while: it costs less to look again if somebody does than to take a snapshot.
            self._shared.show(numbers, filters)
            run()
            if gate.commits == before:
                return
            give_up()
        try:
            if transaction is not None and writers:
                self.refresh(transaction, numbers)
            else:
                reader = connection or self._connections.gateway
                with self._shared.frozen(numbers, filters, waits=filters is None) as (
                    self._commits_seen,
                    unflushed,
                ):
                    if unflushed:
                        raise MemtablePinnedError
                    self._begin_reading(reader, numbers)
            run()
        except BaseException:
            with suppress(Error):
                self.end_reading()
            raise

    def begin_together(self, numbers: Collection[int]) -> None:
        """Have the gateway's connection see these shards as of one moment, until `end_reading`. Raises errors.Error."""
        transaction = self._explicit
        if transaction is not None and self._stands_still(transaction):
            self._hold(transaction)
            return
        self._admit(numbers)
        reader = self._connections.gateway
        with self._shared.frozen(numbers):
            self._begin_reading(reader, numbers)

    def read_overlaid(self, numbers: Collection[int], filters: Filters, run: Callable[[], None]) -> None:
        """As `read_together`, for a query of the gateway's views, without waiting for a checkpoint."""
        with self._overlaying(numbers, filters):
            overlay = self.overlay
        try:
            if overlay is not None:
                overlay.show()
            run()
        except BaseException:
            self.end_reading()
            raise

    @contextmanager
    def overlaid(self) -> Iterator[None]:
        """As `one_moment`, for a block that only queries the gateway's views. It waits for no checkpoint."""
        self.read_overlaid(list(self._shared.stores), None, self._connections.transactions.check_layout)
        try:
            yield
        finally:
            self.end_reading()

    @contextmanager
    def _overlaying(self, numbers: Collection[int], filters: Filters) -> Iterator[int]:
        """Begin a snapshot, run the block at its moment, and yield the number of its last commit."""
        self._admit(numbers)
        reader = self._connections.gateway
        with self._shared.frozen(numbers, filters, waits=False) as (commits, unflushed):
            self._begin_reading(reader, numbers)
            if unflushed and (catalog := self._shared.catalog()) is not None:
                from .memtable_overlay import MemtableOverlay  # Late: few queries meet a checkpoint.

                self.overlay = MemtableOverlay(reader, catalog, numbers, unflushed)
            yield commits

    def begin_snapshot(self, connection: duck.Connection) -> None:
        """Begin a DuckDB transaction that sees all shards as of one moment, on a connection of the caller's own."""
        self._admit(self._shared.stores)
        with self._shared.gate.snapshot():
            duck.begin(connection)
            if self._shared.stores:
                look(connection, list(self._shared.stores))

    @contextmanager
    def one_moment(self) -> Iterator[None]:
        """While the block runs, what the connection to the gateway reads of the shards is as of one moment.

        A transaction that has written keeps to what its writers see. Behind the block others see what it has made.
        Raises errors.Error.
        """
        current = self._current()
        if self._held or self._reading is not None or (current is not None and current.has_written):
            yield
            return
        self._admit(self._shared.stores)
        with self._shared.gate.snapshot():
            self._begin_reading(self._connections.gateway, list(self._shared.stores))
        try:
            self._connections.transactions.check_layout()
            yield
        except BaseException:
            self.end_reading()
            raise
        self.end_reading(must_commit=True)

    def look_together(self) -> None:
        """Let the writers and the connection to the gateway see the same commits, up to `end_reading`.

        For statements of a transaction that has written, which read both. Raises errors.Error.
        """
        transaction = self._explicit
        if transaction is not None and not self._held:
            self.refresh(transaction, list(self._shared.stores))

    def take(
        self,
        numbers: Collection[int],
        in_turn: Callable[[Callable[[], None]], None] = lambda look: look(),
        beside: Collection[int] = (),
    ) -> dict[int, duck.Connection]:
        """A connection to each of these shards, and the one to the gateway, all of which see them as of one moment.

        To be given back with `give_back`. in_turn: has what it is given done at that moment, by any thread. beside:
        other shards that every connection is to see. Raises errors.Error.
        """
        transaction = self._explicit
        if transaction is not None and self._stands_still(transaction):
            self._hold(transaction)
            return {number: self._connections.shard(number) for number in numbers}
        self._admit({*numbers, *beside})
        made = {number: self._connections.new_shard(number) for number in numbers}

        def begin() -> None:
            with self._shared.gate.snapshot({*numbers, *beside}):
                self._begin_reading(self._connections.gateway, numbers)
                for number, connection in made.items():
                    duck.begin(connection)
                    look(connection, {number, *beside})

        try:
            in_turn(begin)
        except BaseException:
            self.give_back(self._connections.gateway, made)
            raise
        return made

    def give_back(self, gateway: duck.Connection, snapshots: Mapping[int, duck.Connection]) -> None:
        """Nobody reads on these connections any more. Never raises.

        gateway: the connection to the gateway that goes with them.
        """
        with suppress(Error):
            self.end_reading(gateway)
        transaction = self._explicit
        writing = [] if transaction is None else [one.connection for one in transaction.writers.values()]
        for connection in snapshots.values():
            if connection not in self._held and connection not in writing:
                connection.close()

    def end_reading(self, of: duck.Connection | None = None, *, must_commit: bool = False) -> None:
        """Nobody needs the snapshot that `read_together` took any more.

        of: the connection on which it was taken, for a result that may end when there is a newer one on another.
        must_commit: what was made meanwhile would be lost: raise errors.Error if it is.
        """
        if self._reading is None or (of is not None and of is not self._reading):
            return
        connection, self._reading = self._reading, None
        try:
            duck.clean_up(connection, self._ending("COMMIT"))
        except Error:
            with suppress(Error):  # A statement that failed has ended it; DuckDB only wants to hear of it.
                duck.clean_up(connection, "ROLLBACK")
            if must_commit:
                raise

    def leave(self, connection: duck.Connection) -> None:
        """A connection was given away, with its snapshot."""
        if self._reading is connection:
            self._reading = self.overlay = None

    def disown(self, connection: duck.Connection) -> None:
        """A writer's connection has left the session: ending the snapshots must not commit its transaction."""
        self._held = [one for one in self._held if one is not connection]

    def refresh(
        self,
        transaction: Transaction,
        numbers: Collection[int] | None,
        touched: Collection[int] | None = None,
    ) -> None:
        """Let the writers see what was committed since.

        numbers: shards of which the gateway must see as much. touched: the shards whose writers look; None for all.
        """
        writers = [
            writer for writer in transaction.writers.values() if touched is None or writer.number in touched
        ]
        if numbers is None and all(writer.base == self._commits_of(writer) for writer in writers):
            return
        with self._shared.gate.snapshot():
            stale = [writer for writer in writers if writer.base != self._commits_of(writer)]
            for writer in stale:
                writer.roll_back()
                self.begin_writer(writer)
            if numbers is not None:
                self._begin_reading(self._connections.gateway, numbers)
        if stale:
            self._rebuild(stale)

    def _rebuild(self, writers: Sequence[ShardWriter]) -> None:
        own = self._connections.deviating(self._connections.settings_version())
        for writer in writers:
            writer.rebuild(own)

    def begin_writer(self, writer: ShardWriter, *, is_certain: bool = False) -> None:
        """Begin a writer's DuckDB transaction. The caller is inside the gate, so that nobody commits meanwhile.

        is_certain: the statement reads nothing but rows that are locked. Then it may take the snapshot itself, later:
        whoever else commits changes other rows, and makes the writer begin anew before anybody reads these.
        """
        writer.begin()
        if not is_certain:
            writer.store.look(writer.connection)
        writer.base = self._commits_of(writer)

    def release(self, verb: str) -> None:
        """End the snapshots of a transaction that has ended, or is being prepared and has staged its writes."""
        self._behind.clear()
        self._end_held(verb)
        if (transaction := self._current()) is not None:
            transaction.pinned_shards = frozenset()

    def _end_held(self, verb: str) -> None:
        held, self._held = self._held, []
        self.end_reading()
        for connection in held:
            with suppress(Error):  # A writer's has ended with its commit.
                duck.clean_up(connection, self._ending(verb))

    def _ending(self, verb: str) -> str:
        """Return the statement that ends the snapshot. An overlay must not outlive it."""
        overlay, self.overlay = self.overlay, None
        return verb if overlay is None else "ROLLBACK"

    def _begin_reading(self, connection: duck.Connection, numbers: Collection[int]) -> None:
        self.end_reading()
        self._reading = connection
        try:
            duck.begin(connection)
            look(connection, numbers)
        except BaseException:
            self.end_reading()
            raise

    def _admit(self, numbers: Collection[int]) -> None:
        """Wait while compaction drains the readers of one of these shards, unless the session may be among them."""
        if not self._held and self._reading is None and self.along is None:
            self._shared.pins.admit_scan(numbers)

    def _commits_of(self, writer: ShardWriter) -> tuple[int, int, int]:
        """Count the changes so far of all that a writer sees: its shard, the reference tables and the definitions."""
        shared = self._shared
        return writer.store.commits, shared.stores[REFERENCE_SHARD].commits, shared.schema_changes

    def _stands_still(self, transaction: Transaction) -> bool:
        """Whether all statements see the same moment."""
        return bool(self._held) or transaction.isolation is Isolation.REPEATABLE_READ

    def _hold(self, transaction: Transaction, *, is_gateway_only: bool = False) -> None:
        """Take the snapshots of a transaction that reads everything as of one moment, unless it has them."""
        if self._held or transaction.snapshot is not None:
            return
        if transaction.isolation is Isolation.REPEATABLE_READ and not transaction.read_only:
            self._shared.pins.pin(transaction, list(self._shared.stores))
        self._admit(self._shared.stores)
        self.layout = self._shared.layout()
        if transaction.redefined is None:
            transaction.redefined = set()
        numbers = sorted(self._shared.stores)
        own = [] if is_gateway_only else [number for number in numbers if number not in transaction.writers]
        unwritten = {number: self._connections.shard(number) for number in own}
        with self._shared.gate.snapshot() as commits:
            self._held = [self._connections.gateway, *unwritten.values()]
            try:
                duck.begin(self._connections.gateway)
                look(self._connections.gateway, numbers)
                for number, connection in unwritten.items():
                    duck.begin(connection)
                    self._shared.stores[number].look(connection)
                self._hold_writers(transaction)
                if self.along is not None:
                    duck.execute(self.along, "COMMIT")
                    duck.begin(self.along)
                    look(self.along, numbers)
            except BaseException:
                self._end_held("ROLLBACK")
                raise
            if not transaction.defines:
                transaction.unseen |= self._shared.closed_tables()
            if transaction.isolation is Isolation.REPEATABLE_READ:
                transaction.snapshot = commits
                self._shared.snapshots.hold(commits)

    def _hold_writers(self, transaction: Transaction) -> None:
        """Have them see what is committed now. The caller is inside the gate."""
        for writer in transaction.writers.values():
            if writer.base == self._commits_of(writer):
                writer.store.look(writer.connection)  # It may have left that for later.
                continue
            if writer not in self._behind:
                self._behind.append(writer)
            writer.roll_back()
            self.begin_writer(writer)
