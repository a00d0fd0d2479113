"""A private copy follows the archive's log, and tells which rows of some tables each commit changes.

The log is of files, and for a while these may not say what a table is: a transaction's definitions take effect before
it commits, an ALTER or CREATE OR REPLACE builds the table anew, a switch of its layout leaves rows behind. For so long
the table is *held*: nothing of it is caught. Its rows are copied before, and what differs in the end is the change. A
switch changes no row, so it needs no copy.
Promises: what is told depends on the log alone, not on where reading began.
Leaves to others: where to begin, waiting for more (`subscription.py`).
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from enum import Enum, auto

from ... import interruption
from ...backup.replaying import TOGETHER, TOGETHER_BYTES, Replayed, catalog_in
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
from .caught import Caught
from .feed import Decoded, definition_of, is_changing
from .replayed_rows import Replay, rows_of

_CHECKPOINT_S = 60.0
_CHECKPOINT_BYTES = 4 * TOGETHER_BYTES
"""Until a checkpoint DuckDB keeps in memory what has changed."""


class _Hold(Enum):
    """COPIED: the rows from before are kept. PLAIN: none have to be. UNKNOWN: nobody knows what they were."""

    NONE = auto()
    COPIED = auto()
    PLAIN = auto()
    UNKNOWN = auto()


@dataclass(slots=True)
class _Watch:
    """table: as it was `stored` when it was last not held; None if there was none. caught: once changes are told."""

    key: Key
    copy: str
    table: Table | None = None
    hold: _Hold = _Hold.NONE
    caught: Caught | None = None


class Decoder:
    """First `begin`, then `advance` or `settle`, then `follow`, then `decode` again and again.

    keys: of the tables. All methods raise errors.Error, and it is of no use afterwards.
    """

    def __init__(self, replayed: Replayed, changes: Changes, keys: Sequence[Key]) -> None:
        self._replayed = replayed
        self._changes = changes
        self._replay = Replay(replayed.gateway)
        self._watches = [
            _Watch(key, f"temp.main.{quote_identifier(f'duckraft held {at}')}") for at, key in enumerate(keys)
        ]
        self._copies = False
        self._ahead: Change | None = None
        self.applied = 0
        """The position of the last change that was, or the end of the base backup."""
        self._time_us = 0
        self._unwritten_bytes = 0
        self._written_at = time.monotonic()

    @property
    def connection(self) -> duck.Connection:
        """On which its queries run."""
        return self._replay.connection

    @property
    def catalog(self) -> Catalog:
        """As of its position."""
        return self._replayed.gateway.catalog

    @property
    def position(self) -> int:
        """Up to which all changes are applied."""
        return self._changes.position if self._ahead is None else self._ahead.position - 1

    @property
    def time_us(self) -> int:
        """A moment before which nothing was acknowledged that is not applied."""
        return max(self._time_us, self._changes.until_us)

    @property
    def tables(self) -> list[Table | None]:
        """As they were defined when they were last not held."""
        return [watch.table for watch in self._watches]

    @property
    def knows_rows(self) -> bool:
        """Whether it can tell all changes behind its position."""
        return all(watch.hold is not _Hold.UNKNOWN for watch in self._watches)

    @property
    def is_settled(self) -> bool:
        """Whether no table is held."""
        return all(watch.hold is _Hold.NONE for watch in self._watches)

    def begin(self, base: BaseBackup, *, copies: bool) -> None:
        """Go to the end of the base backup. copies: whether telling may have to begin while a table is held."""
        self._replayed.apply(iter(lambda: self._next(base.end), None))
        self.applied, self._time_us, self._copies = base.end, base.end_us, copies
        for watch in self._watches:
            if self._is_changing(self.catalog, watch.key) or watch.key in self.catalog.resharding.closed:
                watch.hold = _Hold.UNKNOWN
            else:
                watch.table = self._table(watch.key)

    def advance(self, limit: int) -> None:
        """Go to a position, or as far as the archive goes, and tell nothing."""
        while changes := self._batch(limit):
            self._pass(changes)

    def settle(self) -> bool:
        """Go on until no table is held; whether the archive goes so far."""
        while not self.is_settled:
            change = self._next(None)
            if change is None:
                return False
            self._pass([change])
        return True

    def follow(self, tables: Sequence[Table]) -> None:
        """From now on changes are told. tables: its `tables`, which are all there."""
        self._copies = True
        for number, (watch, table) in enumerate(zip(self._watches, tables, strict=True)):
            # In a switch the shards of before may have lost it.
            rows = (
                f"FROM {watch.copy}"
                if watch.hold is _Hold.COPIED
                else rows_of(self._table(watch.key) or table)
            )
            watch.caught = Caught(self.connection, number, table, rows)

    def decode(self, limit: int | None) -> Decoded | None:
        """Apply the next changes up to a position; None if there are none now. The last one's queries end here."""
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
        """Give its connection up."""
        self.connection.close()

    def _next(self, limit: int | None) -> Change | None:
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
        """The next changes, of which only the last can begin or end a hold."""
        changes: list[Change] = []
        size_bytes = 0
        is_held = not self.is_settled
        while len(changes) < TOGETHER and size_bytes < TOGETHER_BYTES and (change := self._next(limit)):
            changes.append(change)
            # The commit that decides about a transaction's definitions is one of the reference shard.
            if isinstance(change, CatalogChange) or (is_held and REFERENCE_SHARD in change.shards):
                break
            size_bytes += change.size_bytes
        return changes

    def _pass(self, changes: Sequence[Change]) -> None:
        self._replayed.apply(change for change in changes if isinstance(change, Commit))
        self._conclude(changes)

    def _conclude(self, changes: Sequence[Change]) -> Table | None:
        """The commits of a batch have run: apply its catalog, begin and end holds. Returns as `Decoded.redefined`."""
        last = changes[-1]
        if isinstance(last, CatalogChange):
            coming = catalog_in(last.data)
            for watch in self._watches:
                self._hold(watch, coming)
            self._replayed.apply([last])
        looked_at = (
            one for one in self._watches if isinstance(last, CatalogChange) or one.hold is not _Hold.NONE
        )
        redefined = [self._release(watch, len(changes) - 1) for watch in looked_at]
        return next(filter(None, redefined), None)

    def _hold(self, watch: _Watch, coming: Catalog) -> None:
        """Hold a table, if a catalog that is about to come asks for it."""
        if watch.hold is not _Hold.NONE:
            return
        before, after = watch.table, coming.table(*watch.key)
        if self._is_changing(coming, watch.key):
            watch.hold = _Hold.PLAIN if before is None else _Hold.COPIED if self._copies else _Hold.UNKNOWN
            if before is not None and self._copies:
                self._replay.execute(f"CREATE TEMP TABLE {watch.copy} AS {rows_of(before)}")
        elif watch.key in coming.resharding.closed and before and after and before.layout != after.layout:
            # Not when it is closed: transactions that were under way commit until the switch.
            watch.hold = _Hold.PLAIN

    def _release(self, watch: _Watch, number: int) -> Table | None:
        """End a hold, if it is time. number: of the change that does. Returns the table if it is another by now."""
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
        table = self.catalog.table(*key)
        return None if table is None else stored(self._replayed.gateway, table)

    def _is_changing(self, catalog: Catalog, key: Key) -> bool:
        """Whether the shards may show of a table what is half done, or may be undone."""
        uncommitted = catalog.uncommitted
        has_committed = (
            uncommitted is not None
            and key in closed_tables(catalog)
            and last_committed(self.connection) == uncommitted.transaction
        )
        return is_changing(catalog, key, has_committed=has_committed)

    def _checkpoint_if_due(self) -> None:
        is_old = self._unwritten_bytes > 0 and time.monotonic() > self._written_at + _CHECKPOINT_S
        if is_old or self._unwritten_bytes > _CHECKPOINT_BYTES:
            self._replayed.checkpoint()
            self._unwritten_bytes, self._written_at = 0, time.monotonic()
