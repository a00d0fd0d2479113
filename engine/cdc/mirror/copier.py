"""A subscription's stale tables are copied while the stream continues for the others.

All tables of a copy get their rows in one transaction, as of one LSN, so readers never see a part of a copy.

Large tables are first staged, in ranges of heap blocks that commit one by one. After a fault the remaining blocks come
from a later snapshot. Replaying all changes since the first snapshot, as upserts and deletes by key, then makes the
staged rows consistent. A table without a key cannot do that, and starts again.
"""

from __future__ import annotations

import time
import zlib
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial

from ... import crashpoints
from ...access.roles import RELATION
from ...catalog.subscriptions import ORIGINS, MirroredTable, SourceTable, Staged, Subscription
from ...errors import LockTimeoutError
from ...gateway.shards.names import user_table
from ...lazy import dataclass
from ..sessions import LocalSession
from . import copy_text, origins, pgoutput, publications, records, schema, source
from .applier import Applier
from .batch import Batch
from .connection import Connection, SourceError
from .failures import RestartError, TableError, table_errors
from .migrations import match_sources
from .progress import Progress

STEP_BLOCKS = 32_768
"""A copy of more than these 256 MB is staged, in steps of this size."""

_CHUNK_BYTES = 32 << 20


@dataclass(frozen=True, slots=True)
class _TableCopy:
    """This is one table of a copy. `now` is its definition in the snapshot, and `blocks` each partition's size."""

    table: MirroredTable
    now: SourceTable
    blocks: Sequence[int]


def drop_staging_tables(session: LocalSession, name: str, kept: Collection[MirroredTable] = ()) -> None:
    """Drop a subscription's staging tables, except those needed to resume the copies of the given tables."""
    needed = {
        _staging(name, table.stale.staged.source).name for table in kept if table.stale and table.stale.staged
    }
    for table in session.context.gateway.catalog.listed_tables():
        if table.key[0] == ORIGINS[0] and table.name.startswith(_prefix(name)) and table.name not in needed:
            session.execute(f"DROP TABLE {user_table(table)}").close()


def _prefix(name: str) -> str:
    """Return the name prefix of a subscription's staging tables, derived from a CRC of its name."""
    return f"copy_{zlib.crc32(name.encode()):x}_"


def _staging(name: str, published: SourceTable) -> MirroredTable:
    """Return the record of the staging table into which a subscription copies a published table."""
    return MirroredTable(ORIGINS[0], f"{_prefix(name)}{published.oid}", published, 1, published.last_number)


class Copier:
    """A copier makes one attempt, and raises errors.Error. `check` raises when it must stop."""

    def __init__(
        self, session: LocalSession, subscription: Subscription, progress: Progress, check: Callable[[], None]
    ) -> None:
        self._session, self._gateway, self._check = session, session.context.gateway, check
        self._subscription, self._name, self._progress = subscription, subscription.name, progress
        self._connect = partial(Connection, subscription.conninfo, check)

    def run(self, tables: Sequence[MirroredTable]) -> None:
        """Copy tables from a PostgreSQL snapshot into their mirrors, and record the LSN at which streaming resumes.

        Large copies go through staging tables, so that they can be resumed.
        """
        with closing(self._connect(is_replication=True)) as snapshot:
            lsn = source.begin_snapshot(snapshot)
            parts = self._prepare(snapshot, tables)
            self._progress.estimated_rows = source.estimated_rows(snapshot, [part.now for part in parts])
            self._progress.copied_rows, self._progress.copy_error = 0, None
            if sum(sum(part.blocks) for part in parts) <= STEP_BLOCKS:
                self._install(parts, lsn, lambda part, applier: self._load(snapshot, part.now, applier, None))
            else:
                starts = {part.now.oid: self._stage(snapshot, part, lsn) for part in parts}
                snapshot.close()
                self._install(parts, self._catch_up(parts, starts, lsn), self._from_staging)
        self._progress.estimated_rows = self._progress.copied_rows
        drop_staging_tables(self._session, self._name, records.find(self._gateway, self._name).tables)

    def _prepare(self, snapshot: Connection, tables: Sequence[MirroredTable]) -> list[_TableCopy]:
        """Lock the source tables, create missing local ones, and return each one's definition and size.

        Raises RestartError if a table was renamed, rewritten or removed from the publication.
        """
        sources = match_sources(
            self._subscription, publications.published_tables(snapshot, self._subscription, is_for_copy=True)
        )
        if any(table.key not in sources for table in tables):
            raise RestartError("a table has left the publication")
        parts = []
        for table in tables:
            with self._table_errors(table):
                schema.check_names([published_table := sources[table.key]])
                try:
                    parts.append(_TableCopy(table, published_table, source.lock(snapshot, published_table)))
                except SourceError as error:
                    raise (
                        RestartError("a table was renamed") if error.sqlstate == "42P01" else error
                    ) from None
        with closing(self._connect()) as control, publications.catalog_snapshot(control):
            latest = publications.published_tables(control, self._subscription, is_for_copy=True)
        if any(latest.get(part.now.oid) != part.now for part in parts):
            raise RestartError("a published table was rewritten after the snapshot")
        for part in parts:
            if part.now.columns != part.table.source.columns:
                self._update(part, partial(MirroredTable.with_former_columns, published=part.now))
            if self._gateway.catalog.listed_table(*part.table.key) is None:
                with self._table_errors(part.table):
                    schema.create_table(self._session, replace(part.table, source=part.now))
            if part.table.keeps_rows and not self._count(part):
                # After a crash, the rows of this copy must not pass for the mirror's own.
                self._update(part, lambda mirrored: replace(mirrored, keeps_rows=False))
        return parts

    def _load(self, snapshot: Connection, table: SourceTable, applier: Applier, blocks: range | None) -> int:
        """Copy a published table's rows, or those in a range of heap blocks, and return their count."""
        count = 0
        for chunk in copy_text.chunks(source.copy_rows(snapshot, table, blocks), _CHUNK_BYTES):
            applier.insert(texts := copy_text.columns(chunk, len(table.columns)))
            count += len(texts[0])
            self._progress.copied_rows = (self._progress.copied_rows or 0) + len(texts[0])
        return count

    def _stage(self, snapshot: Connection, part: _TableCopy, lsn: int) -> int:
        """Copy a large PostgreSQL table into a staging table in committed steps, resuming an earlier attempt.

        Return the LSN of the first snapshot from which the staging table has rows.
        """
        staging, staged = (
            _staging(self._name, part.now),
            part.table.stale.staged if part.table.stale else None,
        )
        with self._table_errors(part.table):
            types = schema.wanted_types(self._session, part.table, part.now)
            table = self._gateway.catalog.listed_table(*staging.key)
            is_usable = (
                table
                and table.primary_key
                and {column.name: column.type for column in table.columns} == types
            )
            if staged is None or staged.source != part.now or not is_usable:
                self._update(part, lambda mirrored: mirrored.with_staleness(staged=None))
                schema.create_table(self._session, staging, types, replaces=True)
                self._gateway.access.change(lambda access: access.without_objects([(RELATION, *staging.key)]))
                staged = Staged(part.now, lsn, 0)
            applier = Applier(self._session, self._name, staging, overwrites=staged.first_lsn < lsn)
            for blocks in source.block_ranges(snapshot, part.blocks, staged.next_block, STEP_BLOCKS):
                self._begin()
                self._load(snapshot, part.now, applier, blocks)
                self._commit()
                self._update(
                    part,
                    partial(MirroredTable.with_staleness, staged=replace(staged, next_block=blocks.stop)),
                )
        return staged.first_lsn

    def _catch_up(self, parts: Sequence[_TableCopy], starts: dict[int, int], snapshot_lsn: int) -> int:
        """Replay the changes since their snapshots on the staging tables, and return the LSN reached.

        The other tables then need not wait for that.
        """
        tables = [(_staging(self._name, part.now), starts[part.now.oid]) for part in parts]
        resumed = {oid for oid, lsn in starts.items() if lsn < snapshot_lsn}
        batch = Batch(self._session, self._name, tables, min(starts.values()), self._begin, resumed)
        with closing(self._connect(is_replication=True)) as connection:
            end_lsn = max(snapshot_lsn, source.slot_state(connection, self._subscription.slot).wal_lsn)
            slot = source.copy_slot(connection, self._subscription.slot)
            try:
                for messages in source.stream(connection, slot, self._subscription.publications, batch.lsn):
                    connection.put(pgoutput.status_update(batch.lsn, 0, time.time_ns() // 1000))
                    if not all(
                        batch.add(pgoutput.decode(bytes(message)), len(message), end_lsn)
                        for message in messages
                    ):
                        break
                batch.flush()
            except TableError as error:
                failed = next(part for part in parts if _staging(self._name, part.now).key == error.key)
                self._update(failed, lambda mirrored: mirrored.with_staleness(staged=None))
                raise RestartError("a table has changed during its copy") from None
        self._commit()
        return end_lsn

    def _from_staging(self, part: _TableCopy, applier: Applier) -> int:
        """Insert a staging table's rows into the mirrored table, and return their count."""
        return applier.insert_from(schema.sql_name(_staging(self._name, part.now)))

    def _install(
        self, parts: Sequence[_TableCopy], lsn: int, fill: Callable[[_TableCopy, Applier], int]
    ) -> None:
        """Replace the mirror tables' columns and rows in one transaction, and mark them as copied at an LSN.

        Tables that keep their own rows get upserts instead. After a crash this is simply repeated.
        """
        self._session.execute("SET lock_timeout = '10s'").close()
        self._begin()
        keeping, own_rows = set(), {}
        for part in parts:  # All DDL comes first: after a write it would have to copy the table.
            with self._table_errors(part.table):
                if part.table.with_source(part.now).keeps_rows and self._count(part):
                    keeping.add(part.table.key)
                schema.alter_to_match(
                    self._session, part.table, part.now, keeps_rows=part.table.key in keeping
                )
        for part in parts:
            with self._table_errors(part.table):
                keeps_rows = part.table.key in keeping
                applier = Applier(
                    self._session, self._name, replace(part.table, source=part.now), overwrites=keeps_rows
                )
                if not keeps_rows:
                    applier.truncate()
                copied = fill(part, applier)
                own_rows[part.table.key] = self._count(part) - copied if keeps_rows else 0
        generation = self._commit() + 1
        crashpoints.reach("subscription-copied")

        def joining(subscription: Subscription) -> Subscription:
            for part in parts:
                table = subscription.table(part.table.key).copied(
                    part.now, lsn, generation, own_rows[part.table.key]
                )
                subscription = subscription.with_table(table)
            return subscription

        records.update(self._gateway, self._name, joining)

    def _count(self, part: _TableCopy) -> int:
        """Return the current row count of the local mirrored table."""
        return int(
            self._session.execute(f"SELECT count(*) FROM {schema.sql_name(part.table)}").fetchall()[0][0]
        )

    def _begin(self) -> None:
        """Begin a transaction in the local session, unless one is open."""
        if self._session.context.connections.transactions.explicit is None:
            self._session.execute("BEGIN").close()

    def _commit(self) -> int:
        """Commit the copy's transaction, and return the copy counter stored with the subscription's position.

        Reading that counter stops a deposed primary from overwriting a newer copy.
        """
        generation = origins.generation(self._session, self._name)
        self._check()
        origins.commit(self._session)
        return generation

    def _update(self, part: _TableCopy, change: Callable[[MirroredTable], MirroredTable]) -> None:
        """Apply `change` to the catalog's record of a table that is being copied, and publish it."""
        records.update(
            self._gateway,
            self._name,
            lambda subscription: subscription.with_table(change(subscription.table(part.table.key))),
        )

    @contextmanager
    def _table_errors(self, table: MirroredTable) -> Iterator[None]:
        """Convert the block's permanent errors and lock timeouts, here or on the publisher, to a TableError.

        That blames one table, so that it cannot block the other copies.
        """
        try:
            with table_errors(self._name, table):
                yield
        except (SourceError, LockTimeoutError) as error:
            if error.sqlstate != "55P03":
                raise
            raise TableError(table, error.message, error.sqlstate, "") from None
