"""A standby applies its source's changes as its own commits and catalogs.

The standby's logs and replicas therefore need no special handling. Each commit updates the replay position in the
reference shard (`gateway/shards/standby_position.py`), each catalog stores its own, and the later of the two counts. A
catalog with pending DDL is buffered until the DDL's commit arrives, and both are then applied like any multi-shard DDL.
Until then, the resume position stays before that catalog.

After any stop, including a crash or failover, the next `Applier` continues without repeating or skipping anything.
Readers see whole transactions, in order. `standby.py` reads the archive and handles retries.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import astuple, replace
from itertools import groupby

from ... import crashpoints
from ...archive.changes import CatalogChange, Change, Commit
from ...catalog.model import Catalog
from ...catalog.objects import REFERENCE_SHARD, PendingChange, TableState
from ...catalog.standby import ReplayPosition, Source
from ...catalog.store import decode, encode
from ...cluster.replication.catalog_replay import apply_catalog
from ...ddl.objects import checkpoint_before_drop
from ...ddl.shard_changes import settled_in_standby
from ...ddl.tables import replacement
from ...errors import Error, LockTimeoutError, LogDamagedError, NotSupportedError, SerializationError
from ...gateway.connections import SessionConnections
from ...gateway.gateway import Gateway
from ...gateway.shards.definitions import exists_on_shard, last_change
from ...gateway.shards.standby_position import (
    advance_standby_position,
    init_standby_position,
    read_standby_position,
)
from ...parser.lexer import first_word
from ...storage.operations import Operation, expanded, merge_operations
from ...transactions.lock_resources import rows_of
from ...transactions.locks import Mode
from ...transactions.transaction import Transaction
from ...transactions.transactions import STANDBY
from ...transactions.writer import LARGE_BYTES, ShardWriter
from ...wal.rows import MissingRowsError

BATCH_COMMITS = 512
BATCH_BYTES = 1 << 20
"""Commits are merged into one, up to this count or size."""

_LOCK_S = 1.0
_DDL_VERBS = ("ALTER", "CREATE", "DROP", "COMMENT")


def replay_position(gateway: Gateway, source: Source) -> ReplayPosition:
    """Return how far a standby has replayed its source's WAL, by its catalog and its shards. Raises errors.Error."""
    return _max_position(source.place, _stored_position(gateway, source))


def check_can_follow(catalog: Catalog) -> None:
    """Raise NotSupportedError if the source has distributed tables, whose rows are not in its log."""
    if catalog.grouped:
        name = next(iter(catalog.grouped.values())).table.name
        raise NotSupportedError(
            f'a standby cannot follow a database with distributed tables, such as "{name}"',
            hint="Move these tables to the source's metadata group (home), then create a new standby after its "
            "next backup.",
        )


def resolve_interrupted_ddl(gateway: Gateway) -> None:
    """Finish or roll back DDL during which an `Applier` failed. Raises errors.Error."""
    with gateway.write_lock:
        if (noted := gateway.catalogs.saved_ahead) is not None:
            for store in list(gateway.transactions.stores.values()):
                store.check()  # Otherwise its log may have a commit that is not visible.
            settled = settled_in_standby(gateway, noted)
            apply_catalog(gateway, settled, lambda: gateway.catalogs.keep(settled), is_shown=True)


class Applier:
    """An applier is used by one thread, and must be discarded once a method raises errors.Error.

    It holds the lock `apply_lock` while it changes anything. `check` raises errors.Error when it must stop.
    """

    def __init__(
        self,
        gateway: Gateway,
        source: Source,
        apply_lock: AbstractContextManager[object],
        check: Callable[[], None],
    ) -> None:
        self._gateway = gateway
        self._source = source
        self._apply_lock = apply_lock
        self._check = check
        self._shard_position = _stored_position(gateway, source)
        self._held: tuple[Catalog, PendingChange] | None = None
        self._batch: list[Commit] = []
        self._batch_bytes = 0
        self._connections = SessionConnections(gateway.instance, gateway.transactions, STANDBY)

    @property
    def place(self) -> ReplayPosition:
        """Return the current replay position."""
        return _max_position(self._source.place, self._shard_position)

    def close(self) -> None:
        """Close the connections."""
        self._connections.close()

    def apply(self, changes: Iterable[Change]) -> None:
        """Replay, in order, the source's commits and catalog changes that the standby does not have yet."""
        for change in changes:
            self._check()
            if isinstance(change, CatalogChange):
                if change.position > self._source.place.position:
                    self.finish()
                    self._receive_catalog(change)
            elif change.position > self.place.position:
                self._receive_commit(change)
        self.finish()

    def finish(self) -> None:
        """Apply the batched commits, unless they are part of pending DDL."""
        if not self._batch or self._held is not None:
            return
        commits, self._batch, self._batch_bytes = self._batch, [], 0
        self._commit(commits)

    def record_idle_position(self, place: ReplayPosition) -> None:
        """Record that the source was idle up to a position, so that the log before it may expire."""
        if self._held is None:
            with self._apply_lock, self._gateway.write_lock:
                self._adopt_catalog(self._gateway.catalog, place)

    # Catalogs

    def _receive_catalog(self, change: CatalogChange) -> None:
        """Adopt a catalog of the source, or buffer it while any shard lacks its pending DDL."""
        catalog = decode_catalog(change)
        check_can_follow(catalog)
        pending = catalog.pending
        with self._apply_lock, self._gateway.write_lock:
            self._check()
            self._gateway.shard_files.follow(catalog)
            if pending is not None and self._shards_without_ddl(pending, {}):
                self._held = catalog, pending
            else:
                self._held = None
                self.finish()
                self._adopt_catalog(catalog, _position_after(change))

    def _adopt_catalog(self, catalog: Catalog, place: ReplayPosition) -> None:
        """Save a catalog of the source with the replay position, and make it the standby's current one.

        The caller holds `apply_lock` and the write lock.
        """
        gateway, before = self._gateway, self._gateway.catalog
        source = replace(self._source, place=place)
        after = replace(self._as_own(catalog, source), pending=None)
        checkpoint_before_drop(
            gateway, (definition for definition in before.definitions if definition not in after.definitions)
        )
        apply_catalog(gateway, after, lambda: self._save(after), is_shown=True)
        self._source = source
        for sequence in after.sequences:
            if sequence not in before.sequences:
                gateway.sequences.skip_block(sequence)
        if after.access.roles != before.access.roles:
            gateway.access.share_roles()

    def _as_own(self, catalog: Catalog, source: Source) -> Catalog:
        """Return a catalog of the source with the standby's own id, log position, archive and replay state."""
        own = self._gateway.catalog
        return replace(
            catalog, database_id=own.database_id, position=own.position, archive=own.archive, standby=source
        )

    def _save(self, catalog: Catalog) -> None:
        """Save a catalog without making it current. Raises errors.Error if another node has advanced the standby."""
        self._check_not_superseded()
        self._gateway.catalogs.keep(catalog)
        crashpoints.reach("standby-saved")

    def _shards_without_ddl(self, pending: PendingChange, writers: Mapping[int, ShardWriter]) -> list[int]:
        """Return the shards that have not applied the pending DDL, counting the uncommitted work of `writers`."""
        with self._gateway.internal_connection() as connection:
            return [
                shard
                for shard, _ in pending.statements
                if last_change(writers[shard].connection if shard in writers else connection, shard)
                < pending.number
            ]

    def _check_not_superseded(self) -> None:
        """Raise errors.Error if another node has advanced the standby, as it can while this node is a replica."""
        self._check()
        if self._gateway.catalog.standby != self._source:
            raise SerializationError("another node applied the source's WAL concurrently")

    # Commits

    def _receive_commit(self, commit: Commit) -> None:
        """Add a source's commit to the batch, and apply the batch when it is full.

        DDL and large commits are applied alone. Commits of pending DDL wait until they cover all its shards.
        """
        if self._held is not None:
            # A source that crashed during DDL redoes it shard by shard, so those commits must be applied together.
            self._batch.append(commit)
            if self._commit_pending_ddl(*self._held):
                self._batch = []
            return
        # DuckDB cannot combine everything in one transaction, such as indexing rows that were just modified.
        is_alone = commit.size_bytes > BATCH_BYTES or _has_ddl(commit)
        if is_alone:
            self.finish()
        self._batch.append(commit)
        self._batch_bytes += commit.size_bytes
        if is_alone or len(self._batch) >= BATCH_COMMITS or self._batch_bytes >= BATCH_BYTES:
            self.finish()
        if is_alone:
            self._conclude_replacement()

    def _conclude_replacement(self) -> None:
        """Finish a replayed CREATE OR REPLACE TABLE in the catalog, once the shards have renamed the new table.

        The source's own catalog may be slow to arrive.
        """
        gateway = self._gateway
        with self._apply_lock, gateway.write_lock:
            for table in gateway.catalog.tables.values():
                new_table = replacement(gateway, table) if table.state is TableState.DROPPING else None
                if new_table is not None and not exists_on_shard(
                    gateway.instance, new_table, new_table.placements[0]
                ):
                    concluded = gateway.catalog.without_table(new_table).with_table(
                        replace(new_table, name=table.name)
                    )
                    self._adopt_catalog(concluded, self.place)

    def _commit(self, commits: Sequence[Commit]) -> None:
        """Apply the source's commits as one transaction, or else one by one, and advance the replay position."""
        position, is_run = _position_after(commits[-1]), False
        try:
            with self._apply_lock, self._write_transaction() as transaction:
                self._run(transaction, commits, position)
                is_run = True
        except Error as error:
            if isinstance(error, MissingRowsError) and len(commits) == 1:
                raise MissingRowsError(
                    f"could not replay the commit at position {commits[0].position}: {error.message}",
                    hint="Run BACKUP on the source and create a new standby, or use `duckraft restore --salvage`.",
                ) from None
            if is_run or len(commits) == 1 or error.retryable:
                raise
            self._connections.close()  # They may have the settings of the operation that has failed.
            self._connections = SessionConnections(
                self._gateway.instance, self._gateway.transactions, STANDBY
            )
            for commit in commits:
                self._commit([commit])
        else:
            self._shard_position = position

    def _commit_pending_ddl(self, catalog: Catalog, pending: PendingChange) -> bool:
        """Replay the commits buffered during multi-shard DDL, and adopt its catalog once all shards have the DDL.

        Roll back and return False if only some of them would have it, and otherwise return True.
        """
        gateway, last = self._gateway, _position_after(self._batch[-1])
        position = replace(last, resume=self.place.resume)
        with self._apply_lock, gateway.write_lock:
            try:
                with self._write_transaction() as transaction:
                    self._run(transaction, self._batch, position)
                    lacking = self._shards_without_ddl(pending, transaction.writers)
                    if not lacking:
                        way_back = encode(gateway.catalog).decode()
                        self._save(self._as_own(catalog, replace(self._source, way_back=way_back)))
                    elif len(lacking) < len(pending.statements):
                        raise _PartialDdlError
            except _PartialDdlError:
                return False
            self._shard_position = position
            if not lacking:
                crashpoints.reach("standby-defined")
                self._held = None
                self._adopt_catalog(catalog, last)
        return True

    def _write_transaction(self) -> AbstractContextManager[Transaction]:
        """Return the context of a write transaction for replay, first creating the position's row if missing."""
        transactions = self._connections.transactions
        if self._shard_position is None:
            with transactions.atomic([REFERENCE_SHARD]) as writers:
                init_standby_position(writers[REFERENCE_SHARD], self._source.timeline)
                self._check_not_superseded()
            self._shard_position = ReplayPosition()
        return transactions.changing(f"following {self._source.location}")

    def _run(self, transaction: Transaction, commits: Sequence[Commit], place: ReplayPosition) -> None:
        """Lock the affected shards, replay commits and store the new replay position, in an open transaction."""
        own = self._connections.transactions
        numbers = {number for commit in commits for number in commit.shards}
        self._lock_rows(transaction, numbers)
        with own.atomic(sorted({REFERENCE_SHARD, *numbers})) as writers:
            advance_standby_position(
                writers[REFERENCE_SHARD],
                self._source.timeline,
                self._shard_position or ReplayPosition(),
                place,
            )
            operations: Iterable[tuple[int, Operation]] = (
                operation for commit in commits for operation in commit.operations()
            )
            if len(commits) > 1:
                # Grouping by shard lets more inserts be merged.
                operations = sorted(operations, key=lambda pair: pair[0])
            for number, some in groupby(operations, key=lambda pair: pair[0]):
                self._replay_operations(writers[number], (operation for _, operation in some))
        self._check_not_superseded()

    def _replay_operations(self, writer: ShardWriter, operations: Iterable[Operation]) -> None:
        """Execute the source's operations on one shard, and record them in the standby's own log."""
        settings, size_bytes = self._connections.transactions.nondefault_settings(), 0
        # The standby logs no directives, which its own replicas may not understand yet.
        for operation in (
            operation
            for logged in merge_operations(operations)
            for operation in expanded(writer.connection, logged)
        ):
            self._check()
            writer.keyed.apply(operation, settings)
            writer.record(replace(operation, head=0))  # The operation needs no further merging.
            size_bytes += _size_bytes(operation)
            if size_bytes >= LARGE_BYTES:
                writer.log_pending()
                size_bytes = 0

    def _lock_rows(self, transaction: Transaction, numbers: set[int]) -> None:
        """Exclusively lock all tables' rows on these shards, to wait for SERIALIZABLE readers.

        The log does not say which tables a commit writes. Raises LockTimeoutError after a second.
        """
        locks = self._gateway.transactions.locks
        for table in self._gateway.catalog.ready_tables():
            try:
                for number in numbers.intersection(table.placements):
                    locks.acquire(transaction.id, rows_of(table, number), Mode.EXCLUSIVE, timeout_s=_LOCK_S)
            except LockTimeoutError:
                raise LockTimeoutError(
                    f'a transaction holds a lock on the rows of "{table.name}"',
                    hint="The standby resumes when that transaction ends. See SHOW LOCKS.",
                ) from None


class _PartialDdlError(Exception):
    """This rolls back a transaction that applied pending DDL to only some of its shards."""


def _stored_position(gateway: Gateway, source: Source) -> ReplayPosition | None:
    """Return the replay position that is stored in the reference shard, or None if there is none yet."""
    with gateway.internal_connection() as connection:
        return read_standby_position(connection, source.timeline)


def _max_position(place: ReplayPosition, other: ReplayPosition | None) -> ReplayPosition:
    """Return the field-by-field maximum of two replay positions, of which the second may be None."""
    return place if other is None else ReplayPosition(*map(max, astuple(place), astuple(other), strict=True))


def _position_after(change: Change) -> ReplayPosition:
    """Return the replay position that a standby has once it has applied a change."""
    return ReplayPosition(change.position, change.resume, change.time_us)


def _has_ddl(commit: Commit) -> bool:
    """Return whether a commit contains a CREATE, ALTER, DROP or COMMENT statement."""
    return any(first_word(operation.sql) in _DDL_VERBS for _, operation in commit.operations())


def _size_bytes(operation: Operation) -> int:
    """Estimate an operation's memory use without its rows, which the writer counts itself."""
    given = operation.parameters or ()
    values = given.values() if isinstance(given, Mapping) else given
    return len(operation.sql) + sum(len(value) if isinstance(value, str | bytes) else 8 for value in values)


def decode_catalog(change: CatalogChange) -> Catalog:
    """Decode a catalog of the source. Raises LogDamagedError."""
    try:
        return decode(change.data)
    except ValueError as error:
        raise LogDamagedError(
            f"could not read the catalog at position {change.position} of the source's WAL: {error}",
            hint="A later version of duckraft may have written it. Upgrade a standby before its source.",
        ) from None
