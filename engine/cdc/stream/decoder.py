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
from ...backup.replay import BATCH_BYTES, BATCH_COMMITS, ArchiveReplayer, decode_catalog
from ...catalog.model import REFERENCE_SHARD, Catalog, Table
from ...catalog.uncommitted import Key, closed_tables
from ...gateway.columns import stored
from ...gateway.shards.definitions import last_committed
from ...lazy import dataclass
from ...storage import duck
from ...storage.archive.changes import CatalogChange, Change, Changes, Commit
from ...storage.archive.timeline import BaseBackup
from ...types import quote_identifier
from . import net_changes
from .feed import Decoded, definition_of, is_changing
from .replayed_rows import Replay, rows_of
from .row_buffer import ChangeBuffer

_CHECKPOINT_S = 60.0
_CHECKPOINT_BYTES = 4 * BATCH_BYTES
"""This bounds the changes that DuckDB holds in memory until a checkpoint."""


class _Hold(Enum):
    """While capture is suspended, the earlier rows are saved (COPIED), not needed (PLAIN) or unavailable (UNKNOWN)."""

    NONE = auto()
    COPIED = auto()
    PLAIN = auto()
    UNKNOWN = auto()


@dataclass(slots=True)
class _Watch:
    """This is the decoder's state for one subscribed table.

    `table` is its stored definition when it was last not held, or None if it did not exist. `caught` is set once
    changes are reported.
    """

    key: Key
    copy: str
    table: Table | None = None
    hold: _Hold = _Hold.NONE
    caught: ChangeBuffer | None = None


class Decoder:
    """A decoder reports changes to the tables in `keys`. It is unusable after a method raises errors.Error.

    Call `begin`, then `advance` or `settle`, then `follow`, and then `decode` repeatedly.
    """

    def __init__(self, replayed: ArchiveReplayer, changes: Changes, keys: Sequence[Key]) -> None:
        self._replayed = replayed
        self._changes = changes
        self._replay = Replay(replayed.gateway)
        self._watches = [
            _Watch(key, f"temp.main.{quote_identifier(f'duckraft held {at}')}") for at, key in enumerate(keys)
        ]
        self._copies = False
        self._ahead: Change | None = None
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
        return self._replayed.gateway.catalog

    @property
    def position(self) -> int:
        """Return the position up to which all changes are applied."""
        return self._changes.position if self._ahead is None else self._ahead.position - 1

    @property
    def time_us(self) -> int:
        """Return a time before which all acknowledged commits are applied."""
        return max(self._time_us, self._changes.until_us)

    @property
    def tables(self) -> list[Table | None]:
        """Return each subscribed table's last definition outside unfinished DDL, or None if it did not exist."""
        return [watch.table for watch in self._watches]

    @property
    def knows_rows(self) -> bool:
        """Return whether later changes can be reported: no table is in mid-DDL without its earlier rows saved."""
        return all(watch.hold is not _Hold.UNKNOWN for watch in self._watches)

    @property
    def is_settled(self) -> bool:
        """Return whether no subscribed table is in the middle of DDL or a resharding switch."""
        return all(watch.hold is _Hold.NONE for watch in self._watches)

    def begin(self, base: BaseBackup, *, copies: bool) -> None:
        """Replay the WAL to the end of the base backup, and note each subscribed table's definition there.

        With `copies`, a table's rows are saved before later DDL on it, so that reporting can start during that DDL.
        """
        self._replayed.apply(iter(lambda: self._next(base.end), None))
        self.applied, self._time_us, self._copies = base.end, base.end_us, copies
        for watch in self._watches:
            if self._is_changing(self.catalog, watch.key) or watch.key in self.catalog.resharding.closed:
                watch.hold = _Hold.UNKNOWN
            else:
                watch.table = self._table(watch.key)

    def advance(self, limit: int) -> None:
        """Replay to a position, or to the end of the archive, without reporting changes."""
        while changes := self._batch(limit):
            self._pass(changes)

    def settle(self) -> bool:
        """Replay the WAL, reporting nothing, until no subscribed table is in mid-DDL or a resharding switch.

        Return False if the archive ends first.
        """
        while not self.is_settled:
            change = self._next(None)
            if change is None:
                return False
            self._pass([change])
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
                if watch.hold is _Hold.COPIED
                else rows_of(self._table(watch.key) or table)
            )
            watch.caught = ChangeBuffer(self.connection, number, table, rows)

    def decode(self, limit: int | None) -> Decoded | None:
        """Replay the next batch of WAL up to `limit`, and return it with a query for each table's net row changes.

        None means that there is nothing new yet. This invalidates the previous batch's queries.
        """
        catches = [watch.caught for watch in self._watches if watch.caught is not None]
        for caught in catches:
            caught.clear()
        self._checkpoint_if_due()
        changes = self._batch(limit)
        if not changes:
            return None
        commits = [change for change in changes if isinstance(change, Commit)]
        free = [one.caught for one in self._watches if one.caught is not None and one.hold is _Hold.NONE]
        self._replay.run(commits, free)
        self._unwritten_bytes += sum(commit.size_bytes for commit in commits)
        redefined = self._conclude(changes)
        if all(caught.is_empty for caught in catches):
            return Decoded(changes, (), redefined)
        return Decoded(changes, [net_changes.changes(one.table, one.name) for one in catches], redefined)

    def close(self) -> None:
        """Close the decoder's connection."""
        self.connection.close()

    def _next(self, limit: int | None) -> Change | None:
        """Consume the next archived change, or return None if there is none up to the position `limit`."""
        interruption.check()

        def is_there() -> bool:
            return limit is not None and self._changes.position >= limit

        if self._ahead is None and not is_there():
            self._ahead = next(self._changes.read(until=is_there), None)
        change = self._ahead
        if change is None or (limit is not None and change.position > limit):
            return None
        self._ahead, self.applied, self._time_us = None, change.position, change.time_us
        return change

    def _batch(self, limit: int | None) -> list[Change]:
        """Read a bounded batch of archived changes, ending at a catalog change or a commit that may decide DDL."""
        changes: list[Change] = []
        size_bytes = 0
        is_held = not self.is_settled
        while len(changes) < BATCH_COMMITS and size_bytes < BATCH_BYTES and (change := self._next(limit)):
            changes.append(change)
            # The commit that decides a transaction's DDL writes the reference shard.
            if isinstance(change, CatalogChange) or (is_held and REFERENCE_SHARD in change.shards):
                break
            size_bytes += change.size_bytes
        return changes

    def _pass(self, changes: Sequence[Change]) -> None:
        """Apply a batch of changes to the copy without reporting their rows."""
        self._replayed.apply(change for change in changes if isinstance(change, Commit))
        self._conclude(changes)

    def _conclude(self, changes: Sequence[Change]) -> Table | None:
        """Apply the catalog change that ends a batch, if any, and pause or resume row tracking around DDL.

        Return a subscribed table that was altered or dropped, or None.
        """
        last = changes[-1]
        if isinstance(last, CatalogChange):
            coming = decode_catalog(last.data)
            for watch in self._watches:
                self._hold(watch, coming)
            self._replayed.apply([last])
        looked_at = (
            one for one in self._watches if isinstance(last, CatalogChange) or one.hold is not _Hold.NONE
        )
        redefined = [self._release(watch, len(changes) - 1) for watch in looked_at]
        return next(filter(None, redefined), None)

    def _hold(self, watch: _Watch, coming: Catalog) -> None:
        """Pause tracking a table's row changes if the next catalog begins DDL or a resharding switch on it.

        Before DDL, its rows are saved in a temporary table if they will be needed for a later comparison.
        """
        if watch.hold is not _Hold.NONE:
            return
        before, after = watch.table, coming.table(*watch.key)
        if self._is_changing(coming, watch.key):
            watch.hold = _Hold.PLAIN if before is None else _Hold.COPIED if self._copies else _Hold.UNKNOWN
            if before is not None and self._copies:
                self._replay.execute(f"CREATE TEMP TABLE {watch.copy} AS {rows_of(before)}")
        elif watch.key in coming.resharding.closed and before and after and before.layout != after.layout:
            # Closing the table is not enough, since open transactions can commit until the switch.
            watch.hold = _Hold.PLAIN

    def _release(self, watch: _Watch, number: int) -> Table | None:
        """Resume tracking a table's row changes if its DDL has ended, and buffer the difference as change `number`.

        Return its old definition if it was altered or dropped, and otherwise None.
        """
        catalog, before, caught = self.catalog, watch.table, watch.caught
        is_switching = watch.key in catalog.resharding.closed and watch.key not in catalog.grouped
        if watch.hold is not _Hold.NONE and (is_switching or self._is_changing(catalog, watch.key)):
            return None
        hold, watch.hold = watch.hold, _Hold.NONE
        watch.table = after = self._table(watch.key)
        if caught is not None:
            if after is None or definition_of(after) != definition_of(caught.table):
                return before
            caught.table = after
            if hold is _Hold.COPIED:
                caught.add(f"SELECT {number}, -1, * FROM {watch.copy}")
                caught.add(f"SELECT {number}, 1, * FROM ({rows_of(after)})")
        if hold is _Hold.COPIED:
            self._replay.execute(f"DROP TABLE {watch.copy}")
        return None

    def _table(self, key: Key) -> Table | None:
        """Return a table's definition in the replayed copy without generated columns. None: missing or distributed."""
        table = self.catalog.table(*key)
        return None if table is None else stored(self._replayed.gateway, table)

    def _is_changing(self, catalog: Catalog, key: Key) -> bool:
        """Return whether the shards may show DDL on a table that is incomplete or may be rolled back."""
        uncommitted = catalog.uncommitted
        has_committed = (
            uncommitted is not None
            and key in closed_tables(catalog)
            and last_committed(self.connection) == uncommitted.transaction
        )
        return is_changing(catalog, key, has_committed=has_committed)

    def _checkpoint_if_due(self) -> None:
        """Checkpoint the copy if its unwritten changes are large, or the last checkpoint is a minute old."""
        is_old = self._unwritten_bytes > 0 and time.monotonic() > self._written_at + _CHECKPOINT_S
        if is_old or self._unwritten_bytes > _CHECKPOINT_BYTES:
            self._replayed.checkpoint()
            self._unwritten_bytes, self._written_at = 0, time.monotonic()
