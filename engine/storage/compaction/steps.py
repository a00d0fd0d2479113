"""The two steps of compaction on a shard: moving rows, and the checkpoint that frees empty row groups.

A step runs only while no other DuckDB transaction may write the shard. It waits for the transactions that have pinned
it, discards the staged writes of prepared transactions, excludes replay and commits by the shard's mutex, and holds
back the memtable, into which point writes and batches go on committing. A step that cannot begin in time does nothing.
This module has no clock or thread of its own.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import Protocol

from ... import interruption
from ...adapter import duck
from ...adapter.table_info import generated_columns
from ...errors import Error, IntegrityError, invariant
from ...lazy import dataclass
from ...parser.target import name_of_target
from ...types import fold, quote_identifier
from .. import shard
from ..flush_reason import FlushReason
from ..gate import CommitGate
from ..outdated_rows import OutdatedRows
from ..rowid_pins import RowidPins
from ..staged_writes import StagedWrites
from ..store import ShardStore
from ..supervisor import Supervisor
from .policy import Step
from .row_groups import row_groups, rowid_condition

Wait = Callable[[Callable[[], bool]], bool]
"""Waits a limited time for a condition, and returns whether it holds."""

_MOVED = 'temp.main."duckraft moved"'
_CHOSEN = 'temp.main."duckraft chosen"'
_ATTEMPTS = 3
_ALL_ROWS = [range(duck.FIRST_NEW_ROW)]


class Resharding(Protocol):
    """These are the resharding tasks of a database, whose cursors are rowids."""

    def unchanged(self) -> AbstractContextManager[Sequence[Collection[tuple[str, str]]]]:
        """Yield the tables that each task reads, and keep tasks from starting or stopping meanwhile."""


class Shards(Protocol):
    """These are the shards of a database, with all that compaction must not disturb."""

    stores: dict[int, ShardStore]
    gate: CommitGate
    pins: RowidPins
    staged: StagedWrites
    supervisor: Supervisor

    @property
    def failure(self) -> Error | None:
        """Return why the database or one of its shards rejects writes until it is reopened, or None."""

    @property
    def watches(self) -> Resharding:
        """Return the resharding tasks that read these shards."""


class ShardBusyError(Exception):
    """A step has yielded to transactions, readers, a backup or resharding."""


@dataclass(frozen=True, slots=True)
class TopN:
    """A `TopN` restricts a step to its first `rows` rows by an ORDER BY clause, appended in that order.

    Only the rows that meet `condition` count.
    """

    rows: int
    order: str
    condition: str = "true"


class ShardSteps:
    """This class runs compaction steps on one shard, on one thread per database at a time.

    Its methods raise ShardBusyError or errors.Error.
    """

    def __init__(self, shards: Shards, store: ShardStore) -> None:
        self._shards = shards
        self._store = store
        self._identity = shard.qualified(store.number, "duckraft", "identity")

    def move(self, table: str, step: Step, wait: Wait, lowest: TopN | None = None) -> int:
        """Delete a table's rows in the given rowid ranges, append them again, commit, and return their count."""
        store = self._store
        with self._without_writers(wait), store.mutex:
            self._check()
            store.memtable.flush(FlushReason.COMPACTION)
            with (
                store.memtable.pinned(),
                store.mutex.admitting_write_sets(),
                store.key_maps.connect() as connection,
            ):
                count, rowids = _begin_move(connection, table, step, lowest)
                outdated = self._outdated(table, rowids)
                with (
                    store.memory.reserve(),
                    self._shards.gate.committing(),
                    self._shards.watches.unchanged() as tasks,
                ):
                    self._check()
                    _require(not self._is_among(table, tasks))
                    with interruption.uninterruptible(), store.key_maps.committing(outdated=outdated):
                        duck.execute(connection, "COMMIT")
        return count

    def _outdated(self, table: str, rowids: array[int] | None) -> OutdatedRows | None:
        """Describe the deletion of these rows for the extent cache, which may spell the table's name differently."""
        *_, schema, name = map(fold, name_of_target(f"DELETE FROM {table}") or ("", ""))
        maps = self._store.key_maps.of((schema, name))
        if maps is not None and rowids is not None:
            return OutdatedRows(deleted={maps.name: rowids})
        return OutdatedRows(deleted_from={name}) if name else None

    def is_resharded(self, table: str) -> bool:
        """Return whether resharding, whose cursor is a rowid, may be reading a table."""
        with self._shards.watches.unchanged() as tasks:
            return self._is_among(table, tasks)

    def _is_among(self, table: str, tasks: Sequence[Collection[tuple[str, str]]]) -> bool:
        """Return whether one of these resharding tasks may read a table. Some tasks name no tables."""
        number = self._store.number
        return any(
            not keys or fold(table) in (shard.qualified(number, *key) for key in keys) for keys in tasks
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
            self._shards.pins.pause_scans()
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
            self._shards.staged.discard()
            self._rewrite_marker()
        _require(wait(is_passed))

    @contextmanager
    def _without_writers(self, wait: Wait) -> Iterator[None]:
        """Keep DuckDB writers off the shard during the block. Raises ShardBusyError if open ones do not end."""
        pins, number = self._shards.pins, self._store.number
        with pins.blocking_new_pins(number):
            _require(wait(lambda: not pins.is_pinned(number)))
            self._check()
            self._shards.staged.discard()
            yield

    def _check(self) -> None:
        """Raise ShardBusyError during a copy of the file or a large prepared load, and Error if unwritable."""
        self._store.check()
        _require(not (self._store.is_being_copied or self._shards.staged.defers_checkpoint()))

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


def _begin_move(
    connection: duck.Connection, table: str, step: Step, lowest: TopN | None = None
) -> tuple[int, array[int] | None]:
    """Delete and append a step's rows in a new transaction that stays open. Return their count and any known rowids.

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
    if is_hidden := hides_rowid(connection, table):
        condition, lowest = "true", None
    if lowest is not None:
        # Only the keys of the other rows are sorted. For a constant limit DuckDB would use a heap, which is slower.
        candidates = f"SELECT rowid FROM {source} WHERE ({condition}) AND {lowest.condition}"
        chosen = f"{candidates} {lowest.order} LIMIT (SELECT {lowest.rows})"
        duck.execute(connection, f"CREATE TEMP TABLE {_CHOSEN}(id) AS {chosen}")
        condition, order = f"({condition}) AND rowid IN (FROM {_CHOSEN})", lowest.order
    duck.execute(
        connection, f"CREATE TEMP TABLE {_MOVED} AS SELECT {values} FROM {source} WHERE {condition} {order}"
    )
    moved = _CHOSEN if lowest is not None else f"(SELECT rowid AS id FROM {source} WHERE {condition})"
    listed = f"SELECT coalesce(system.main.list(id), []) FROM {moved}"
    rowids = None if is_hidden else array("q", duck.rows(connection, listed)[0][0])
    ((deleted,),) = duck.rows(connection, f"DELETE FROM {table} WHERE {condition}")
    names = ", ".join(map(quote_identifier, stored))
    ((inserted,),) = duck.rows(connection, f"INSERT INTO {table} ({names}) FROM {_MOVED}")
    invariant(deleted == inserted, "compaction appends the rows that it deletes")
    duck.execute(connection, f"DROP TABLE {_MOVED}")
    if lowest is not None:
        duck.execute(connection, f"DROP TABLE {_CHOSEN}")
    return int(inserted), rowids


def _require(condition: bool) -> None:
    """Raise ShardBusyError, which ends the compaction round, unless the condition holds."""
    if not condition:
        raise ShardBusyError
