"""A key map finds the rows of a shard that may have a key value. It replaces DuckDB's in-memory index.

A map is derived from the rows, and is never logged, replicated or backed up. A large one is built ahead of its first
lookup, and kept across restarts (`saved_maps.py`). A map *covers* the rowids below some number, and only ever narrows a
scan: the caller reads the candidates and all uncovered rows, and compares the key itself. Entries of deleted rows
therefore only take space until `prune` drops them, but a missing entry would be a silent duplicate. Four rules prevent
that, also for a saved map:

1. DuckDB's vacuum is off, so a live row keeps its rowid, and commits append in the order of rowids.
2. An update of a mapped column deletes the row and inserts it again (`keyed_writes.py`).
3. A checkpoint frees the rowids of a deleted tail for reuse, so `after_checkpoint` uncovers them before any write.
4. DDL on a table drops its maps.

A map may lack rows that were deleted before it was extended or pruned. An older snapshot therefore needs `as_of`,
except for rows that its transaction has locked. All classes are thread-safe, and their methods raise errors.Error.
"""

from __future__ import annotations

import itertools
import math
import threading
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from ..adapter import duck
from ..adapter.table_info import generated_columns, unstable_columns
from ..catalog.model import Catalog
from ..catalog.objects import Definition, Table
from ..errors import DataError, Error, ProgrammingError, invariant
from ..lazy import dataclass
from ..types import fold, quote_string
from . import shard
from .mapped_keys import MappedKey, hashed_rows, mapped_keys
from .outdated_rows import OutdatedRows
from .write_set import TableKey

if TYPE_CHECKING:
    from .hash_runs import HashRuns, Words

SMALL_ROWS = 8192
"""DuckDB scans the key of this many rows in about the time that it takes to fetch one row by rowid."""
KEPT_ROWS = 1 << 18
"""From this many rows on, a map takes long enough to build that it is built in the background, and saved."""
VERIFY = False
"""In this test mode, every use of a map first compares it with a scan."""
MAX_LISTED_ROWIDS = 64
"""DuckDB uses a list of up to this many rowids to skip vectors. For more, a semi-join is faster."""
_MAX_ENTRIES_PER_ROW = 1.25
"""A map is pruned beyond this size. Sorting alone moves each new row several times, and each move adds an entry."""
_MAX_UNION_BRANCHES = 3
_RECOUNT_CALLS = 64
_CHECKED_ROWS = 2048
_HISTORY_LENGTH = 1024

tick = itertools.count(1).__next__
"""A logical clock, which orders the beginnings of transactions and the changes of shards."""

Connect = Callable[[], AbstractContextManager[duck.Connection]]
Restorers = dict[MappedKey, Callable[[], "tuple[HashRuns, int] | None"]]
"""Each function returns the runs of a saved map and the rowids that they cover, or None if it is damaged."""


@dataclass(frozen=True, slots=True)
class Candidates:
    """The candidates of a lookup in a shard table are the listed `rowids` and all rowids from `covered` on."""

    table: str
    rowids: list[int]
    covered: int

    def condition(self, rowid: str = "rowid") -> str:
        """Return an SQL condition for the rowids that an index lookup found and those not yet indexed.

        It has a subquery if more than `MAX_LISTED_ROWIDS` were found.
        """
        listed, uncovered = ", ".join(map(str, self.rowids)), f"{rowid} >= {self.covered}"
        if len(self.rowids) > MAX_LISTED_ROWIDS:
            tail = f"SELECT rowid FROM {self.table} WHERE rowid >= {self.covered}"
            return f"{rowid} IN (SELECT unnest(CAST('[{listed}]' AS BIGINT[])) UNION ALL {tail})"
        # DuckDB would turn a list of one rowid into a filter that reads its whole row group.
        return f"({rowid} IN ({listed}, -2) OR {uncovered})" if listed else uncovered

    @property
    def query(self) -> str:
        """Return a SELECT for the rows that an index lookup found and the rows not yet indexed."""
        if len(self.rowids) > _MAX_UNION_BRANCHES:
            return f"SELECT * FROM {self.table} WHERE {self.condition()}"
        conditions = [*(f"= {rowid}" for rowid in self.rowids), f">= {self.covered}"]
        return " UNION ALL ".join(
            f"SELECT * FROM {self.table} WHERE rowid {condition}" for condition in conditions
        )


@dataclass(frozen=True, slots=True)
class KeyMap:
    """A `KeyMap` is one version of a map. Every live row below `covered` that has a key value is in `runs`."""

    table: str
    runs: HashRuns
    covered: int

    def rowids(self, hashes: Words) -> list[int]:
        """Return the covered rowids that may have one of any number of hashes, in ascending order."""
        found = self.runs.all_rowids(hashes)
        return found[: bisect_left(found, self.covered)]

    def candidates(self, hashes: Sequence[int]) -> Candidates | None:
        """Return the rows that may have these hashes, or None if a scan is faster than fetching them."""
        rowids = self.runs.rowids(hashes, max(self.covered // SMALL_ROWS, _MAX_UNION_BRANCHES))
        if rowids is None:
            return None
        return Candidates(self.table, rowids[: bisect_left(rowids, self.covered)], self.covered)


class TableMaps:
    """A `TableMaps` holds the key maps of one table on one shard. `name` is the qualified shard table."""

    def __init__(
        self, owner: KeyMaps, number: int, table: Table, keys: tuple[MappedKey, ...], saved: Restorers
    ) -> None:
        self.name = shard.qualified(number, table.schema, table.name)
        self.bare_name = table.key[1]
        self._name_parts = shard.alias(number), table.schema, table.name
        self.keys = keys
        self._may_compute_keys = may_compute_keys(table)
        self._owner = owner
        self._locks = {key: threading.Lock() for key in keys}
        self._maps: dict[MappedKey, tuple[int, KeyMap]] = {}
        """Each value is (the number of shard commits that the map includes, the map)."""
        self._saved = {key: saved[key] for key in keys if key in saved}
        self._history = {key: deque[tuple[float, int]](maxlen=_HISTORY_LENGTH) for key in keys}
        """Each entry is (the tick of the last commit that the map may have seen, the rowids covered by then)."""
        self._is_large = False
        self._counted_at = (-1, -1)
        self._calls_since_count = 0

    def key_on(self, columns: Sequence[str]) -> MappedKey | None:
        """Return the key that consists of these quoted columns and covers all rows, if there is one."""
        return next((key for key in self.keys if key.parts == tuple(columns) and key.is_plain), None)

    def is_large(self) -> bool:
        """Return whether the table has enough rows on this shard for a hash index lookup to beat a scan."""
        owner, (commits, loads) = self._owner, self._counted_at
        self._calls_since_count += 1
        is_due = loads != owner.loads or (
            commits != owner.commits and self._calls_since_count >= min(_RECOUNT_CALLS, SMALL_ROWS)
        )
        if is_due and not self._is_large:
            self._counted_at, self._calls_since_count = (owner.commits, owner.loads), 0
            with suppress(ProgrammingError, DataError):  # DDL has dropped or changed the table.
                self._is_large = self._has_row(f"rowid >= {SMALL_ROWS}") and self._matches_catalog()
        return self._is_large

    def _matches_catalog(self) -> bool:
        """Return whether the shard has the keys' columns. During recovery, the catalog may be ahead of it."""
        with self._owner.connect() as connection:
            types = {fold(row[0]): row[1] for row in duck.rows(connection, f"DESCRIBE {self.name}")}
        wanted = (pair for key in self.keys for pair in zip(key.columns, key.types, strict=True))
        return "rowid" not in types and all(types.get(name, "") == kind for name, kind in wanted)

    @cached_property
    def is_collated(self) -> bool:
        """Return whether a collation may make different strings of a column compare equal."""
        parts = " AND ".join(
            f"{column} = {quote_string(part)}"
            for column, part in zip(
                ("database_name", "schema_name", "table_name"), self._name_parts, strict=True
            )
        )
        return not self._rows(
            f"SELECT 1 FROM system.main.duckdb_tables() WHERE {parts} AND sql NOT LIKE '%COLLATE%'"
        )

    @cached_property
    def _identifiers(self) -> set[str]:
        """Return the lowercase names of the columns, functions and types that the table's keys may use."""
        return {word for key in self.keys for word in key.words}

    def uses(self, columns: Collection[str]) -> bool:
        """Return whether any indexed key of the table refers to one of these lowercase column names."""
        return not self._identifiers.isdisjoint(columns)

    @cached_property
    def has_generated_key(self) -> bool:
        """Return whether a key uses a generated column, and so may depend on any other column."""
        with suppress(ProgrammingError), self._owner.connect() as connection:
            generated = generated_columns(
                connection, self.name, duck.rows(connection, f"DESCRIBE {self.name}")
            )
            return self.uses([fold(name) for name in generated])
        return True

    @cached_property
    def unstable_columns(self) -> set[str]:
        """Return the generated columns that each session computes differently. Earlier releases could index them."""
        if not self._may_compute_keys:
            return set()
        with self._owner.connect() as connection:
            return unstable_columns(connection, self.name)

    def current(self, key: MappedKey) -> KeyMap:
        """Build or extend a key's hash-to-rowid index to cover all rows committed in DuckDB, and return it.

        The memtable is not included.
        """
        from .hash_runs import HashRuns

        with self._locks[key]:
            commits = self._owner.commits
            self._restore(key)
            included, known = self._maps.get(key) or (-1, KeyMap(self.name, HashRuns(), 0))
            if included != commits:
                runs, covered = known.runs, known.covered
                with self._owner.connect() as connection:
                    for hashes, rowids, end in hashed_rows(connection, self.name, key, known.covered):
                        runs = runs.with_rows(hashes, rowids, self._owner.scratch())
                        covered = max(covered, end)
                self._owner.kept_maps += known.covered < KEPT_ROWS <= covered
                known = KeyMap(self.name, runs, covered)
                self._maps[key] = commits, known
                self._history[key].append((self._owner.changed_at, covered))
                self._is_large |= covered > SMALL_ROWS
        if VERIFY:
            invariant(not self.count_missing(key), f"the key map of {self.name} has every row that it covers")
        return known

    def _restore(self, key: MappedKey) -> None:
        """Put a key's saved map in use, if it has one that agrees with its last rows. The caller holds its lock."""
        if (restore := self._saved.pop(key, None)) is not None and (restored := restore()) is not None:
            known = KeyMap(self.name, *restored)
            if not self._count_missing(key, known, max(known.covered - _CHECKED_ROWS, 0)):
                self._maps[key] = -1, known

    @property
    def may_be_saved(self) -> bool:
        """Return whether any map of the table is saved, or large enough for that."""
        return bool(self._saved) or any(known.covered >= KEPT_ROWS for _, known in list(self._maps.values()))

    def kept(self) -> dict[MappedKey, KeyMap]:
        """Return the maps that are worth saving. Those of computed keys are not, since a macro may be replaced."""
        large = {key: known for key, (_, known) in list(self._maps.items()) if known.covered >= KEPT_ROWS}
        if large and self._may_compute_keys and self.has_generated_key:
            return {}
        return {key: known for key, known in large.items() if all(key.columns) and not key.condition}

    def latest(self, key: MappedKey) -> tuple[KeyMap | None, bool]:
        """Return a key's map if it is built, and whether it covers all rows committed in DuckDB. This never waits."""
        included, known = self._maps.get(key) or (-1, None)
        return known, included == self._owner.commits and self._owner.changed_at < math.inf

    def as_of(self, key: MappedKey, began_at: int) -> KeyMap:
        """Return a key's hash-to-rowid index, limited to what is valid for a snapshot taken after `began_at`.

        `began_at` is a reading of the logical clock `tick`.
        """
        known = self.current(key)
        with self._locks[key]:
            covered = next((covered for at, covered in reversed(self._history[key]) if at < began_at), 0)
        return KeyMap(self.name, known.runs, min(covered, known.covered))

    def count_missing(self, key: MappedKey) -> int:
        """Verify a key's hash index by a table scan, and return how many rows it wrongly lacks; 0 if unbuilt."""
        epoch = self._owner.epoch
        missing = 0 if (built := self._maps.get(key)) is None else self._count_missing(key, built[1], 0)
        return missing if self._owner.is_unchanged(epoch) else 0

    def _count_missing(self, key: MappedKey, known: KeyMap, start: int) -> int:
        """Return how many of the rows that a map covers from rowid `start` on it lacks."""
        with self._owner.connect() as connection:
            chunks = hashed_rows(connection, self.name, key, start, known.covered)
            return sum(known.runs.count_missing(hashes, rowids) for hashes, rowids, _ in chunks)

    def trim(self) -> bool:
        """Uncover the deleted rows at the table's end, whose rowids DuckDB reuses after a checkpoint.

        Return whether there were any.
        """
        has_uncovered = False
        for key, lock in self._locks.items():
            with lock:
                if self._owner.commits:  # Otherwise a saved map is as it was after its own checkpoint.
                    self._restore(key)
                if key not in self._maps:
                    continue
                known = self._maps[key][1]
                if known.covered and not self._has_row(f"rowid >= {known.covered - 1}"):
                    query = f"SELECT coalesce(system.main.max(rowid) + 1, 0) FROM {self.name}"
                    ((covered,),) = self._rows(query)
                    self._history[key].clear()
                    self._maps[key], has_uncovered = (-1, replace(known, covered=covered)), True
        return has_uncovered

    def prune(self, stored_rows: int, is_stopped: Callable[[], bool]) -> None:
        """Drop the segments without rows. If a map is too large, also rebuild those with many entries of dead rows."""
        for key, (_, known) in list(self._maps.items()):
            entries = known.runs.entry_counts()
            is_bloated = sum(entries.values()) > _MAX_ENTRIES_PER_ROW * stored_rows + SMALL_ROWS
            for rowids, count in entries.items() if is_bloated or len(entries) > 1 else ():
                if is_stopped():
                    return
                inside = f"rowid >= {rowids.start} AND rowid < {rowids.stop}"
                if not self._has_row(inside) or (
                    is_bloated and count > _MAX_ENTRIES_PER_ROW * self._count_rows(inside)
                ):
                    self._rebuild(key, rowids)

    def _rebuild(self, key: MappedKey, segment: range) -> None:
        """Replace a segment's entries by those of its live rows. Lookups wait only for the rows added meanwhile."""
        from .hash_runs import HashRuns

        epoch = self._owner.epoch
        scanned = max(min(self.current(key).covered, segment.stop), segment.start)
        fresh = self._with_rows(key, HashRuns(), range(segment.start, scanned))
        with self._locks[key]:
            if key not in self._maps or not self._owner.is_unchanged(epoch):
                return
            known = self._maps[key][1]
            fresh = self._with_rows(key, fresh, range(scanned, min(known.covered, segment.stop)))
            # The scan may have missed a row that a commit has just moved, before that commit is counted.
            self._maps[key] = -1, replace(known, runs=known.runs.with_segment(segment, fresh))
            self._history[key].clear()  # Older snapshots still have the rows whose entries are gone.
            self._owner.kept_maps += known.covered >= KEPT_ROWS

    def _with_rows(self, key: MappedKey, runs: HashRuns, rowids: range) -> HashRuns:
        """Return some runs with entries for the live rows in a range."""
        with self._owner.connect() as connection:
            for hashes, found, _ in hashed_rows(connection, self.name, key, rowids.start, rowids.stop):
                runs = runs.with_rows(hashes, found, self._owner.scratch())
        return runs

    @property
    def built_keys(self) -> list[MappedKey]:
        """Return the keys whose maps have been built, also before a restart."""
        return [*self._saved, *self._maps]

    @property
    def is_in_use(self) -> bool:
        """Return whether any of the table's hash-to-rowid indexes is built or being built."""
        return any(lock.locked() for lock in self._locks.values()) or bool(self._maps or self._saved)

    def clear(self) -> None:
        """Drop the table's hash-to-rowid indexes, which the next lookups build again."""
        for key, lock in self._locks.items():
            with lock:
                self._maps.pop(key, None)
                self._saved.pop(key, None)
                self._history[key].clear()

    def _has_row(self, condition: str) -> bool:
        """Return whether a committed row of the shard table satisfies an SQL condition."""
        return bool(self._rows(f"SELECT 1 FROM {self.name} WHERE {condition} LIMIT 1"))

    def _count_rows(self, condition: str) -> int:
        """Return how many committed rows of the shard table satisfy an SQL condition."""
        return self._rows(f"SELECT system.main.count(*) FROM {self.name} WHERE {condition}")[0][0]

    def _rows(self, query: str) -> list[tuple[int, ...]]:
        """Run a query on a pooled connection, outside any transaction, and return its rows."""
        with self._owner.connect() as connection:
            return duck.rows(connection, query)


class KeyMaps:
    """A `KeyMaps` holds all key maps of one shard. `connect` lends a connection with no open transaction.

    `commits` counts DuckDB's commits on the shard, and `loads` those that may have added many rows. `epoch` changes
    whenever rowids change their meaning, and is odd during the change. `changed_at` is the tick of the last commit.
    `saved` has the saved maps of the tables that nobody has used yet. `kept_maps` counts how often a map that is large
    enough to be saved was built or pruned.
    """

    def __init__(
        self,
        number: int,
        connect: Connect,
        catalog: Callable[[], Catalog | None],
        scratch: Callable[[], Path | None],
    ) -> None:
        self.connect = connect
        self.scratch = scratch
        self.catalog = catalog
        self.commits = self.loads = self.epoch = self.kept_maps = 0
        self.saved: dict[TableKey, Restorers] = {}
        self.changed_at: float = 0
        self.on_commit: Callable[[OutdatedRows], None] = lambda _: None
        self._number = number
        self._lock = threading.Lock()
        self._tables: dict[TableKey, tuple[Table, tuple[Definition, ...], TableMaps | None]] = {}

    def of(self, name: TableKey) -> TableMaps | None:
        """Return a table's lazily built hash-to-rowid indexes, or None if it can have none on this shard.

        They are replaced if DDL has changed the table's keys.
        """
        with self._lock:
            catalog = self.catalog()
            table = None if catalog is None else catalog.tables.get(name)
            known, definitions, maps = self._tables.pop(name, (None, (), None))
            saved = self.saved.pop(name, {})
            if catalog is None or table is None or self._number not in table.placements:
                return None
            if known is not table or definitions is not catalog.definitions:
                keys = mapped_keys(table)
                # An expression or a generated column may call a macro that was replaced.
                is_redefined = may_compute_keys(table) and _macros(definitions) != _macros(
                    catalog.definitions
                )
                if maps is None or maps.keys != keys or is_redefined:
                    self.epoch += 2 * (maps is not None)
                    maps = TableMaps(self, self._number, table, keys, saved) if keys else None
            self._tables[name] = table, catalog.definitions, maps
            return maps

    def is_unchanged(self, epoch: int) -> bool:
        """Return whether rowids looked up since `epoch` was read are still valid despite DDL and checkpoints."""
        return epoch == self.epoch and epoch % 2 == 0

    @contextmanager
    def committing(
        self, redefined: Collection[str] = (), *, is_load: bool = False, outdated: OutdatedRows | None = None
    ) -> Iterator[None]:
        """Wrap a DuckDB commit, marking the shard's hash indexes as outdated and dropping those that DDL affects.

        Every commit on the shard needs this. `redefined` has the lowercase, bare names of its DDL's tables. Without
        `outdated`, it may have changed any row.
        """
        with self._lock:
            self.epoch += bool(redefined)
            self.changed_at = math.inf
        try:
            yield
        except BaseException:
            outdated = None  # The commit may or may not have happened.
            raise
        finally:
            self.on_commit(outdated or OutdatedRows(is_unknown=True))
            with self._lock:
                if redefined:
                    self._tables = {
                        key: maps for key, maps in self._tables.items() if key[1] not in redefined
                    }
                    self.saved = {key: maps for key, maps in self.saved.items() if key[1] not in redefined}
                    self.epoch += 1
                self.commits += 1
                self.loads += is_load
                self.changed_at = tick()

    def build_large(
        self, *, only_extends: bool = False, is_stopped: Callable[[], bool] = lambda: False
    ) -> None:
        """Bring the maps of large tables up to date, so that no writer has to, as after a load or a failover.

        This never raises: a map that cannot be built now is left to its first lookup.
        """
        for name, rows in self.stored_rows().items():
            with suppress(Error):  # DDL may have changed the table.
                if rows >= KEPT_ROWS and not is_stopped() and (maps := self.of(name)) and maps.is_large():
                    for key in maps.built_keys if only_extends else maps.keys:
                        maps.current(key)

    def prune(self, is_stopped: Callable[[], bool] = lambda: False) -> None:
        """Keep the maps in proportion to their tables, by dropping entries of rows that are gone. This never raises."""
        in_use = self._in_use()
        for name, rows in self.stored_rows().items() if in_use else ():
            with suppress(Error):  # DDL may have changed the table.
                if name in in_use:
                    in_use[name].prune(rows, is_stopped)

    def stored_rows(self) -> dict[TableKey, int]:
        """Return the rows of each table, with the deleted ones that are not freed yet, or nothing after an error."""
        with suppress(Error), self.connect() as connection:
            return shard.stored_rows(connection, self._number)
        return {}

    def kept(self) -> dict[tuple[TableKey, MappedKey], KeyMap]:
        """Return the maps that are worth saving."""
        return {
            (name, key): known for name, maps in self._in_use().items() for key, known in maps.kept().items()
        }

    def _in_use(self) -> dict[TableKey, TableMaps]:
        """Return the tables that have a map which is built, being built or saved."""
        for name in list(self.saved):
            self.of(name)
        with self._lock:
            return {
                name: maps for name, (*_, maps) in self._tables.items() if maps is not None and maps.is_in_use
            }

    def after_checkpoint(self, before: Mapping[TableKey, int], *, has_moved_rows: bool) -> None:
        """Uncover the rowids that a checkpoint has freed for reuse, in all maps of the shard. This never raises.

        Call it before the shard takes its next write. `before` has the `stored_rows` from before the checkpoint.
        """
        if has_moved_rows:
            with self._lock:
                self._tables, self.saved = {}, {}
                self.epoch += 2
        in_use = self._in_use()
        after = self.stored_rows() if in_use else {}
        for name, maps in in_use.items():
            # A saved map must not cover a deleted tail at all, since a checkpoint that saves nothing may free it.
            if name in before and before[name] == after.get(name) and not maps.may_be_saved:
                continue
            try:
                has_uncovered = maps.trim()
            except Error:
                maps.clear()
                has_uncovered = True
            with self._lock:
                self.epoch += 2 * has_uncovered


def _macros(definitions: Collection[Definition]) -> list[Definition]:
    """Return the macros and types among the definitions, on which a key's expression may depend."""
    return [definition for definition in definitions if definition.kind in ("MACRO", "TYPE")]


def may_compute_keys(table: Table) -> bool:
    """Return whether a table has indexes: only these, unlike constraints, can use expressions or generated columns."""
    return bool(table.indexes) or any(key.kind == "INDEX" for key in table.unique_keys)
