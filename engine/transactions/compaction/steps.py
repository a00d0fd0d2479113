"""The two steps of compaction on a shard: moving rows, and the checkpoint that frees empty row groups.

A step runs only while no other DuckDB transaction may write the shard. It waits for the transactions that have pinned
it, discards the staged writes of prepared transactions, excludes replay and commits by the shard's mutex, and holds
back the memtable, into which point writes and batches go on committing. A step that cannot begin in time does nothing.
This module has no clock or thread of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ... import interruption
from ...errors import IntegrityError, invariant
from ...lazy import dataclass
from ...storage import duck, shard
from ...storage.table_info import generated_columns
from ...types import fold, quote_identifier
from ..store import ShardStore
from ..transactions import Transactions
from .policy import Step
from .row_groups import row_groups, rowid_condition

Wait = Callable[[Callable[[], bool]], bool]
"""Waits a limited time for a condition, and returns whether it holds."""

_MOVED = 'temp.main."duckraft moved"'
_CHOSEN = 'temp.main."duckraft chosen"'
_ATTEMPTS = 3
_ALL_ROWS = [range(duck.FIRST_NEW_ROW)]


class ShardBusyError(Exception):
    """A step has yielded to transactions, readers, a backup or resharding."""


@dataclass(frozen=True, slots=True)
class TopN:
    """A `TopN` restricts a step to its first `rows` rows by an ORDER BY clause, appended in that order."""

    rows: int
    order: str


class ShardSteps:
    """This class runs compaction steps on one shard, on one thread per database at a time.

    Its methods raise ShardBusyError or errors.Error.
    """

    def __init__(self, transactions: Transactions, store: ShardStore) -> None:
        self._transactions = transactions
        self._store = store
        self._identity = shard.qualified(store.number, "duckraft", "identity")

    def move(self, table: str, step: Step, wait: Wait, lowest: TopN | None = None) -> int:
        """Delete a table's rows in the given rowid ranges, append them again, commit, and return their count."""
        store, shared = self._store, self._transactions
        with self._without_writers(wait), store.mutex:
            self._check()
            store.memtable.flush()
            with (
                store.memtable.pinned(),
                store.mutex.admitting_write_sets(),
                store.key_maps.connect() as connection,
            ):
                count = _begin_move(connection, table, step, lowest)
                with shared.memory.reserve(), shared.gate.committing(), shared.watches.unchanged():
                    self._check()
                    _require(not self.is_resharded(table))
                    with interruption.uninterruptible(), store.key_maps.committing():
                        duck.execute(connection, "COMMIT")
        return count

    def is_resharded(self, table: str) -> bool:
        """Return whether resharding, whose cursor is a rowid, may be reading a table. Some tasks name no tables."""
        number = self._store.number
        return any(
            not watch.tables or fold(table) in (shard.qualified(number, *key) for key in watch.tables)
            for watch in self._transactions.watches.all
        )

    def free(self, wait: Wait) -> None:
        """Write a checkpoint that frees the row groups without live rows.

        DuckDB does that only if no snapshot is older than the end of the last transaction, even of one that has only
        read. So new scans wait until the running ones have ended. Point reads go on, and may spoil an attempt.
        """

        def drain() -> None:
            self._rewrite_marker()
            _require(wait(self._have_old_snapshots_ended))

        with self._without_writers(wait):
            self._store.checkpoint()  # This leaves little to write while scans wait.
            self._transactions.pins.pause_scans()
            attempts = (self._store.checkpoint(before_writing=drain) for _ in range(_ATTEMPTS))
            _require(any(is_written and self._is_marker_freed() for is_written in attempts))

    def wait_for_old_snapshots(self, wait: Wait) -> None:
        """Wait until the snapshots that are open now have ended. Unlike a step, this delays no session for long."""

        def is_passed() -> bool:
            with self._store.mutex:
                self._check()
                return self._have_old_snapshots_ended()

        with self._store.mutex:
            self._check()
            self._transactions.staged.discard()
            self._rewrite_marker()
        _require(wait(is_passed))

    @contextmanager
    def _without_writers(self, wait: Wait) -> Iterator[None]:
        """Keep DuckDB writers off the shard during the block. Raises ShardBusyError if open ones do not end."""
        pins, number = self._transactions.pins, self._store.number
        with pins.blocking_new_pins(number):
            _require(wait(lambda: not pins.is_pinned(number)))
            self._check()
            self._transactions.staged.discard()
            yield

    def _check(self) -> None:
        """Raise ShardBusyError during a copy of the file or a large prepared load, and Error if unwritable."""
        shared = self._transactions
        self._store.check()
        _require(not (self._store.is_being_copied or shared.staged.defers_checkpoint()))

    def _rewrite_marker(self) -> None:
        """Replace the shard's identity row. DuckDB keeps the old version for as long as an older snapshot is open."""
        with self._store.key_maps.connect() as connection, self._store.memory.reserve():
            _begin_move(connection, self._identity, _ALL_ROWS)
            duck.clean_up(connection, "COMMIT")

    def _is_marker_freed(self) -> bool:
        """Return whether a checkpoint freed empty row groups, judging by a marker row rewritten before it."""
        with self._store.key_maps.connect() as connection:
            return len(row_groups(connection, self._identity)) == 1

    def _have_old_snapshots_ended(self) -> bool:
        """Return whether all DuckDB snapshots from before the last rewrite of the shard's marker row have ended.

        DuckDB does not list its snapshots, but a new unique index treats a retained row version as a duplicate.
        """
        with self._store.key_maps.connect() as connection, self._store.memory.reserve():
            duck.begin(connection)
            try:
                duck.execute(connection, f"CREATE UNIQUE INDEX probe ON {self._identity} (shard)")
            except IntegrityError:
                return False
            finally:
                duck.clean_up(connection, "ROLLBACK")
        return True


def hides_rowid(connection: duck.Connection, table: str) -> bool:
    """Return whether a column named rowid hides DuckDB's own, so that compaction must move all rows at once.

    Raises errors.Error.
    """
    return any(fold(name) == "rowid" for name, *_ in duck.rows(connection, f"DESCRIBE {table}"))


def _begin_move(connection: duck.Connection, table: str, step: Step, lowest: TopN | None = None) -> int:
    """Delete and append a step's rows in a new transaction that stays open, and return their count.

    They are deleted first, as a DuckDB index requires.
    """
    duck.begin(connection)
    described = duck.rows(connection, f"DESCRIBE {table}")
    generated = generated_columns(connection, table, described)
    aliases = {name: f"c{at}" for at, (name, *_) in enumerate(described)}
    stored = [name for name in aliases if name not in generated]
    source, values = (
        f"{table} AS t({', '.join(aliases.values())})",
        ", ".join(aliases[name] for name in stored),
    )
    condition, order = rowid_condition(step), "ORDER BY rowid ASC"
    if hides_rowid(connection, table):
        condition, lowest = "true", None
    if lowest is not None:
        # Only the keys of the other rows are sorted. For a constant limit DuckDB would use a heap, which is slower.
        chosen = f"SELECT rowid FROM {source} WHERE {condition} {lowest.order} LIMIT (SELECT {lowest.rows})"
        duck.execute(connection, f"CREATE TEMP TABLE {_CHOSEN}(id) AS {chosen}")
        condition, order = f"({condition}) AND rowid IN (FROM {_CHOSEN})", lowest.order
    duck.execute(
        connection, f"CREATE TEMP TABLE {_MOVED} AS SELECT {values} FROM {source} WHERE {condition} {order}"
    )
    ((deleted,),) = duck.rows(connection, f"DELETE FROM {table} WHERE {condition}")
    names = ", ".join(map(quote_identifier, stored))
    ((inserted,),) = duck.rows(connection, f"INSERT INTO {table} ({names}) FROM {_MOVED}")
    invariant(deleted == inserted, "compaction appends the rows that it deletes")
    duck.execute(connection, f"DROP TABLE {_MOVED}")
    if lowest is not None:
        duck.execute(connection, f"DROP TABLE {_CHOSEN}")
    return int(inserted)


def _require(condition: bool) -> None:
    """Raise ShardBusyError, which ends the compaction round, unless the condition holds."""
    if not condition:
        raise ShardBusyError
