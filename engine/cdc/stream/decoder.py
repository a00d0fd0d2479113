"""The decoder replays the archived log on a private copy, and reports the rows that each commit changes.

The log describes shard files, which at times do not reflect a table's logical state: a transaction's DDL takes effect
before it commits, ALTER or CREATE OR REPLACE rebuilds the table, and a layout switch leaves old rows. Meanwhile the
table is *held*, meaning that its capture is suspended. Its rows are copied beforehand, and the difference at the end is
the change. A switch changes no row, so it needs no copy.

The output depends only on the log, not on where reading began. `subscription.py` chooses the start and waits for more
log.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from enum import Enum, auto

from ... import interruption
from ...adapter import duck
from ...archive.changes import CatalogChange, Change, Changes, Commit
from ...archive.timeline import BaseBackup
from ...backup.replay import BATCH_BYTES, BATCH_COMMITS, ArchiveReplayer, decode_catalog
from ...catalog.model import Catalog, Key
from ...catalog.objects import REFERENCE_SHARD, Table
from ...catalog.uncommitted import closed_tables
from ...gateway.schema.columns import without_generated_columns
from ...gateway.shards.definitions import last_ddl_commit
from ...lazy import dataclass
from ...types import quote_identifier
from . import net_changes
from .feed import Decoded, definition_of, is_changing
from .replayed_rows import Replay, rows_of
from .row_buffer import ChangeBuffer

_CHECKPOINT_S = 60.0
_CHECKPOINT_BYTES = 4 * BATCH_BYTES
"""This bounds the changes that DuckDB holds in memory until a checkpoint."""


class _Suspension(Enum):
    """While capture is suspended, the earlier rows are saved (COPIED), not needed (PLAIN) or unavailable (UNKNOWN)."""

    NONE = auto()
    COPIED = auto()
    PLAIN = auto()
    UNKNOWN = auto()


@dataclass(slots=True)
class _WatchedTable:
    """This is the decoder's state for one subscribed table.

    `table` is its stored definition when it was last not held, or None if it did not exist. `caught` is set once
    changes are reported.
    """

    key: Key
    copy: str
    table: Table | None = None
    hold: _Suspension = _Suspension.NONE
    caught: ChangeBuffer | None = None


class Decoder:
    """A decoder reports changes to the tables in `keys`. It is unusable after a method raises errors.Error.

    Call `begin`, then `advance` or `settle`, then `follow`, and then `decode` repeatedly.
    """

    def __init__(self, replayed: ArchiveReplayer, changes: Changes, keys: Sequence[Key]) -> None:
        self._replayer = replayed
        self._changes = changes
        self._replay = Replay(replayed.gateway)
        self._watches = [
            _WatchedTable(key, f"temp.main.{quote_identifier(f'duckraft held {at}')}")
            for at, key in enumerate(keys)
        ]
        self._copies = False
        self._lookahead: Change | None = None
        self.applied = 0
        """This is the position of the last applied change, or the end of the base backup."""
        self._time_us = 0
        self._unwritten_bytes = 0
        self._written_at = time.monotonic()

    @property
    def connection(self) -> duck.Connection:
        """Return the connection on which the decoder's queries run."""
        return self._replay.connection

    @property
    def catalog(self) -> Catalog:
        """Return the catalog as of the current position."""
        return self._replayer.gateway.catalog

    @property
    def position(self) -> int:
        """Return the position up to which all changes are applied."""
        return self._changes.position if self._lookahead is None else self._lookahead.position - 1

    @property
    def time_us(self) -> int:
        """Return a time before which all acknowledged commits are applied."""
        return max(self._time_us, self._changes.until_us)

    @property
    def tables(self) -> list[Table | None]:
        """Return each subscribed table's last definition outside unfinished DDL, or None if it did not exist."""
        return [watch.table for watch in self._watches]

    @property
    def can_report_changes(self) -> bool:
        """Return whether later changes can be reported: no table is in mid-DDL without its earlier rows saved."""
        return all(watch.hold is not _Suspension.UNKNOWN for watch in self._watches)

    @property
    def is_unchanged_in_transaction(self) -> bool:
        """Return whether no subscribed table is in the middle of DDL or a resharding switch."""
        return all(watch.hold is _Suspension.NONE for watch in self._watches)

    def begin(self, base: BaseBackup, *, copies: bool) -> None:
        """Replay the WAL to the end of the base backup, and note each subscribed table's definition there.

        With `copies`, a table's rows are saved before later DDL on it, so that reporting can start during that DDL.
        """
        self._replayer.apply(iter(lambda: self._next(base.end), None))
        self.applied, self._time_us, self._copies = base.end, base.end_us, copies
        for watch in self._watches:
            if self._is_changing(self.catalog, watch.key) or watch.key in self.catalog.resharding.closed:
                watch.hold = _Suspension.UNKNOWN
            else:
                watch.table = self._table(watch.key)

    def advance(self, limit: int) -> None:
        """Replay to a position, or to the end of the archive, without reporting changes."""
        while changes := self._batch(limit):
            self._apply_unreported(changes)

    def settle(self) -> bool:
        """Replay the WAL, reporting nothing, until no subscribed table is in mid-DDL or a resharding switch.

        Return False if the archive ends first.
        """
        while not self.is_unchanged_in_transaction:
            change = self._next(None)
            if change is None:
                return False
            self._apply_unreported([change])
        return True

    def follow(self, tables: Sequence[Table]) -> None:
        """Create a change buffer for each subscribed table, so that `decode` reports its row changes from now on.

        `tables` is the value of the property `tables`, and all of them must exist.
        """
        self._copies = True
        for number, (watch, table) in enumerate(zip(self._watches, tables, strict=True)):
            # During a switch, the table may be gone from its former shards.
            rows = (
                f"FROM {watch.copy}"
                if watch.hold is _Suspension.COPIED
                else rows_of(self._table(watch.key) or table)
            )
            watch.caught = ChangeBuffer(self.connection, number, table, rows)

    def decode(self, limit: int | None) -> Decoded | None:
        """Replay the next batch of WAL up to `limit`, and return it with a query for each table's net row changes.

        None means that there is nothing new yet. This invalidates the previous batch's queries.
        """
        buffers = [watch.caught for watch in self._watches if watch.caught is not None]
        for buffer in buffers:
            buffer.clear()
        self._checkpoint_if_due()
        changes = self._batch(limit)
        if not changes:
            return None
        commits = [change for change in changes if isinstance(change, Commit)]
        active_buffers = [
            watch.caught
            for watch in self._watches
            if watch.caught is not None and watch.hold is _Suspension.NONE
        ]
        self._replay.run(commits, active_buffers)
        self._unwritten_bytes += sum(commit.size_bytes for commit in commits)
        redefined = self._finish_batch(changes)
        if all(buffer.is_empty for buffer in buffers):
            return Decoded(changes, (), redefined)
        return Decoded(
            changes, [net_changes.changes(buffer.table, buffer.name) for buffer in buffers], redefined
        )

    def close(self) -> None:
        """Close the decoder's connection."""
        self.connection.close()

    def _next(self, limit: int | None) -> Change | None:
        """Consume the next archived change, or return None if there is none up to the position `limit`."""
        interruption.check()

        def reached_limit() -> bool:
            return limit is not None and self._changes.position >= limit

        if self._lookahead is None and not reached_limit():
            self._lookahead = next(self._changes.read(until=reached_limit), None)
        change = self._lookahead
        if change is None or (limit is not None and change.position > limit):
            return None
        self._lookahead, self.applied, self._time_us = None, change.position, change.time_us
        return change

    def _batch(self, limit: int | None) -> list[Change]:
        """Read a bounded batch of archived changes, ending at a catalog change or a commit that may decide DDL."""
        changes: list[Change] = []
        size_bytes = 0
        is_held = not self.is_unchanged_in_transaction
        while len(changes) < BATCH_COMMITS and size_bytes < BATCH_BYTES and (change := self._next(limit)):
            changes.append(change)
            # The commit that decides a transaction's DDL writes the reference shard.
            if isinstance(change, CatalogChange) or (is_held and REFERENCE_SHARD in change.shards):
                break
            size_bytes += change.size_bytes
        return changes

    def _apply_unreported(self, changes: Sequence[Change]) -> None:
        """Apply a batch of changes to the copy without reporting their rows."""
        self._replayer.apply(change for change in changes if isinstance(change, Commit))
        self._finish_batch(changes)

    def _finish_batch(self, changes: Sequence[Change]) -> Table | None:
        """Apply the catalog change that ends a batch, if any, and pause or resume row tracking around DDL.

        Return a subscribed table that was altered or dropped, or None.
        """
        last = changes[-1]
        if isinstance(last, CatalogChange):
            next_catalog = decode_catalog(last.data)
            for watch in self._watches:
                self._suspend_capture(watch, next_catalog)
            self._replayer.apply([last])
        affected = (
            watch
            for watch in self._watches
            if isinstance(last, CatalogChange) or watch.hold is not _Suspension.NONE
        )
        redefined = [self._resume_capture(watch, len(changes) - 1) for watch in affected]
        return next(filter(None, redefined), None)

    def _suspend_capture(self, watch: _WatchedTable, next_catalog: Catalog) -> None:
        """Pause tracking a table's row changes if the next catalog begins DDL or a resharding switch on it.

        Before DDL, its rows are saved in a temporary table if they will be needed for a later comparison.
        """
        if watch.hold is not _Suspension.NONE:
            return
        before, after = watch.table, next_catalog.table(*watch.key)
        if self._is_changing(next_catalog, watch.key):
            watch.hold = (
                _Suspension.PLAIN
                if before is None
                else _Suspension.COPIED
                if self._copies
                else _Suspension.UNKNOWN
            )
            if before is not None and self._copies:
                self._replay.execute(f"CREATE TEMP TABLE {watch.copy} AS {rows_of(before)}")
        elif (
            watch.key in next_catalog.resharding.closed and before and after and before.layout != after.layout
        ):
            # Closing the table is not enough, since open transactions can commit until the switch.
            watch.hold = _Suspension.PLAIN

    def _resume_capture(self, watch: _WatchedTable, number: int) -> Table | None:
        """Resume tracking a table's row changes if its DDL has ended, and buffer the difference as change `number`.

        Return its old definition if it was altered or dropped, and otherwise None.
        """
        catalog, before, buffer = self.catalog, watch.table, watch.caught
        is_switching = watch.key in catalog.resharding.closed and watch.key not in catalog.grouped
        if watch.hold is not _Suspension.NONE and (is_switching or self._is_changing(catalog, watch.key)):
            return None
        hold, watch.hold = watch.hold, _Suspension.NONE
        watch.table = after = self._table(watch.key)
        if buffer is not None:
            if after is None or definition_of(after) != definition_of(buffer.table):
                return before
            buffer.table = after
            if hold is _Suspension.COPIED:
                buffer.add(f"SELECT {number}, -1, * FROM {watch.copy}")
                buffer.add(f"SELECT {number}, 1, * FROM ({rows_of(after)})")
        if hold is _Suspension.COPIED:
            self._replay.execute(f"DROP TABLE {watch.copy}")
        return None

    def _table(self, key: Key) -> Table | None:
        """Return a table's definition in the replayed copy without generated columns. None: missing or distributed."""
        table = self.catalog.table(*key)
        return None if table is None else without_generated_columns(self._replayer.gateway, table)

    def _is_changing(self, catalog: Catalog, key: Key) -> bool:
        """Return whether the shards may show DDL on a table that is incomplete or may be rolled back."""
        uncommitted = catalog.uncommitted
        has_committed = (
            uncommitted is not None
            and key in closed_tables(catalog)
            and last_ddl_commit(self.connection) == uncommitted.transaction
        )
        return is_changing(catalog, key, has_committed=has_committed)

    def _checkpoint_if_due(self) -> None:
        """Checkpoint the copy if its unwritten changes are large, or the last checkpoint is a minute old."""
        is_old = self._unwritten_bytes > 0 and time.monotonic() > self._written_at + _CHECKPOINT_S
        if is_old or self._unwritten_bytes > _CHECKPOINT_BYTES:
            self._replayer.checkpoint()
            self._unwritten_bytes, self._written_at = 0, time.monotonic()
