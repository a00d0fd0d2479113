"""A round of compaction on one shard: it finds wasteful or unsorted tables, moves their rows, and frees row groups.

A round moves rows only after a checkpoint has shown that space can be freed, and frees again after every few steps,
so the dead rows that compaction itself leaves are bounded. Freeing pauses scans, so the small merges of a large table
leave it to a later round, up to a few row groups. The newest rows of such a table are sorted early, by one step.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import field

from ...catalog.objects import Table
from ...errors import DataError, Error, IntegrityError, ProgrammingError
from ...lazy import dataclass
from ...parser.sort_keys import order_by, sort_terms
from ..store import ShardStore
from . import policy
from .merge import (
    KnownZones,
    Merge,
    blocks_by_group,
    group_of,
    is_in_order,
    parts_by_period,
    step_rows,
    unsorted_rows,
)
from .policy import AUTOMATIC, STEP_ROWS, Policy, RowGroup, Step
from .row_groups import ShardTable, count_live, last_rowid_of, locate_row_groups, row_groups, tables_on
from .sorted_runs import Zone, divide_by_period, partition_merges, to_merge
from .steps import ShardSteps, TopN, Wait, hides_rowid

_STEPS_PER_CHECKPOINT = 16
_UNBOUNDED_ROWS = 8 * STEP_ROWS
"""Larger tables are not moved if a step's cost grows with the table: by a DuckDB index, or a column named rowid."""
_MERGE_RATIO = 4
"""A sorted run is rewritten when smaller ones that overlap it have a quarter of its rows."""
_FAN_IN = 32
"""A merge reads at most this many runs. Each adds a rowid range to its scans, whose time grows quadratically."""
_PASSES = 4
"""Unsorted rows take two passes, or three beyond 30 million on a shard."""
_LARGE_STEPS, _UNFREED_STEPS, _TAILS_PER_STEP = 8, 4, 4
"""In the rows of a step, these are the size of a large table, its dead rows that may wait, and its unsorted tail."""

_Terms = Sequence[tuple[str, str]]


@dataclass(slots=True)
class ShardHistory:
    """A `ShardHistory` records what earlier rounds found, by qualified table name.

    - `tidy` has a table's stored rows and dead rows, and the shard's checkpoint count, when it last needed no work.
    - `refused` has the error with which DuckDB refused to move a table's rows.
    - `ordered` has a table's sort key and highest rowid when it last needed no merge.
    - `tails` has the rowid from which a large table's rows have not been checked for their order.
    - `zones` has the key bounds of a sorted table's row groups.
    - `last_policy` is the one under which `tidy` and `ordered` hold.
    - `unfreed_rows` counts the rows that were moved since row groups were last freed.
    - `patience` multiplies the time for which the next round may make statements wait.
    - `demand` and `compressed_rows` count queries and deleted rows, as of the last visit and checkpoint.
    """

    tidy: dict[str, tuple[int, int, int]] = field(default_factory=dict)
    refused: dict[str, Error] = field(default_factory=dict)
    ordered: dict[str, tuple[_Terms, int]] = field(default_factory=dict)
    tails: dict[str, int] = field(default_factory=dict)
    zones: dict[str, KnownZones] = field(default_factory=dict)
    last_policy: Policy = AUTOMATIC
    unfreed_rows: int = 0
    patience: float = 1
    demand: int = 0
    compressed_rows: int = 0

    def use(self, policy: Policy) -> None:
        """Begin a round under a policy, and forget that tables needed no work if it may do more than the last."""
        if policy.max_rows > self.last_policy.max_rows:
            self.tidy.clear()
            self.ordered.clear()
        self.last_policy = policy

    def learn_order(self, other: ShardHistory) -> None:
        """Take over what another round has sorted, which would otherwise cost a scan of the whole sort key."""
        self.ordered.update(other.ordered)
        self.tails.update(other.tails)


class Round:
    """A `Round` compacts one shard, on one thread. Its methods raise ShardBusyError or errors.Error."""

    def __init__(self, store: ShardStore, steps: ShardSteps, policy: Policy, history: ShardHistory) -> None:
        self.progress = 0.0
        """This estimates the sorted fraction of the current table, from 0 to 1."""
        self._store = store
        self._steps = steps
        self._policy = policy
        self._history = history
        self._tails: dict[str, Zone] = {}
        """These tables need only their newest rows sorted."""
        self._must_free = False

    def tables_to_compact(self, is_wanted: Callable[[ShardTable], bool]) -> list[ShardTable]:
        """Return the wanted tables that need compaction: those with dead rows, small row groups or bad order."""
        self._history.use(self._policy)
        with self._store.key_maps.connect() as connection:
            tables = tables_on(connection, self._store.number)
        for known in (self._history.tidy, self._history.ordered, self._history.tails, self._history.zones):
            for name in known.keys() - {table.name for table in tables}:
                del known[name]
        wanted = (table.with_hour(self._known(table)) for table in tables if is_wanted(table))
        return list(filter(self._needs_work, wanted))

    def compact(self, tables: Sequence[ShardTable], wait: Wait) -> Iterator[int]:
        """Compact tables step by step, with checkpoints that free the space, and yield each step's row count."""
        if self._must_free:
            self._free(wait)  # This also ends the last row group, which may be among those to empty.
            yield 0
        unfreed: list[int] = []
        for table in tables:
            # A checkpoint ends a row group, and the small steps of a merge must not leave small ones to merge again.
            min_rows = policy.STEP_ROWS // 2 if self._sort_terms(table) else 0
            for moved in self._move(table, wait):
                self._history.unfreed_rows += moved
                yield moved
                unfreed.append(moved)
                if len(unfreed) >= _STEPS_PER_CHECKPOINT and sum(unfreed) >= min_rows:
                    unfreed.clear()
                    self._free(wait)
                    yield 0
        if unfreed and (self._must_free or self._has_much_to_free()):
            self._free(wait)
            yield 0

    def _free(self, wait: Wait) -> None:
        """Free the row groups that have no live rows."""
        self._steps.free(wait)
        self._history.unfreed_rows = 0

    def _has_much_to_free(self) -> bool:
        """Return whether earlier steps have left as many dead rows as may wait."""
        return self._history.unfreed_rows >= _UNFREED_STEPS * policy.STEP_ROWS

    def _move(self, table: ShardTable, wait: Wait) -> Iterator[int]:
        """Sort or compact one table, yielding each step's row count. Stop if DDL or a constraint interferes."""
        try:
            if terms := self._sort_terms(table):
                tail = self._tails.get(table.name)
                yield from (
                    self._sort(table, terms, wait)
                    if tail is None
                    else self._sort_tail(table, tail, terms, wait)
                )
                return
            for step in self._plan(table, self._row_groups(table)):
                yield self._steps.move(table.name, step, wait)
        except ProgrammingError:  # DDL has changed the table.
            return
        except (IntegrityError, DataError) as error:
            # The cause is a CHECK that depends on a setting, or DuckDB's foreign key.
            self._history.refused[table.name] = error

    def _sort_tail(self, table: ShardTable, tail: Zone, terms: _Terms, wait: Wait) -> Iterator[int]:
        """Sort a table's newest rows among themselves, so that a lookup reads few of their vectors."""
        moved = yield from self._merge(table, Merge(table, [tail]), terms, wait)
        self._history.tails[table.name] = self._last_rowid(table) + 1
        if (ordered := self._history.ordered.get(table.name)) is not None:  # These rowids are no new rows.
            self._history.ordered[table.name] = ordered[0], ordered[1] + moved

    def _sort(self, table: ShardTable, terms: _Terms, wait: Wait) -> Iterator[int]:
        """Merge a table's row groups into key order, yielding each step's row count. OPTIMIZE chooses new periods."""
        self.progress = 0.0
        with self._store.key_maps.connect() as connection:
            parts = parts_by_period(connection, table) if self._policy.sorts_all else [table]
        for at, part in enumerate(parts, 1):
            yield from self._sort_part(part, terms, wait, at / len(parts))

    def _sort_part(self, table: ShardTable, terms: _Terms, wait: Wait, end: float) -> Iterator[int]:
        """Merge the rows that meet a table's condition in up to `_PASSES` passes, until the progress is `end`."""
        for _ in range(_PASSES):
            last_rowid = self._last_rowid(table)
            by_run = [_merges_of(table, blocks) for blocks in self._blocks_to_merge(table, terms)]
            merges = [merge for own in by_run for merge in own]
            before, done, total = self.progress, 0, sum(merge.rows for merge in merges)
            for merge in merges:
                for moved in self._merge(table, merge, terms, wait):
                    done += moved
                    share = min(done / total, 1) / (1 if all(map(_is_last_pass, by_run)) else 2)
                    self.progress = max(self.progress, before + (end - before) * share)
                    yield moved
            if all(map(_is_last_pass, by_run)):
                self._history.ordered[table.name] = terms, last_rowid + done
                self._history.tails[table.name] = last_rowid + done + 1
                return

    def _merge(self, table: ShardTable, merge: Merge, terms: _Terms, wait: Wait) -> Generator[int, None, int]:
        """Run one merge by repeatedly moving its lowest rows to the table's end. Yield each count; return the sum."""
        done = 0
        # The rowids of a deleted tail are used again, so open blocks might never become empty.
        while done < merge.rows and (step := self._next_step(merge)):
            with self._store.key_maps.connect() as connection:
                rows = step_rows(connection, table, step, self._store.memory.limit_bytes)
            lowest = TopN(rows, order_by(terms), table.condition)
            done += (moved := self._steps.move(table.name, step, wait, lowest))
            yield moved
        return done

    def _next_step(self, merge: Merge) -> Step:
        """Return the rowid ranges from which a merge moves rows next, or [] when it is complete."""
        with self._store.key_maps.connect() as connection:
            return merge.next_step(connection)

    def _known(self, table: ShardTable) -> Table | None:
        """Return a table's entry in the catalog, if it has one."""
        catalog = self._store.key_maps.catalog()
        return None if catalog is None else catalog.tables.get(table.key)

    def _sort_terms(self, table: ShardTable) -> _Terms:
        """Return the sort key of a table, or nothing if it has none or cannot be sorted in bounded steps."""
        if (known := self._known(table)) is None or table.name in self._history.refused:
            return ()
        is_unbounded = table.has_index and table.stored_rows > _UNBOUNDED_ROWS and not self._policy.sorts_all
        return () if is_unbounded else sort_terms(known.sort_key, known.columns)

    def _blocks_to_merge(self, table: ShardTable, terms: _Terms) -> list[dict[Zone, list[Zone]]]:
        """Return the row groups of each run to write, each with its rowid blocks."""
        groups = self._row_groups(table)
        runs = [set(groups)] if self._policy.sorts_all else self._groups_to_merge(table, groups, terms)
        if not any(runs):
            return []
        first = min(group.start for run in runs for group in run)
        scanned = [group for group in groups if group.start >= first]
        with self._store.key_maps.connect() as connection:
            blocks = blocks_by_group(connection, table, scanned, terms)
        return [{zone: own for zone, own in blocks.items() if group_of(zone, scanned) in run} for run in runs]

    def _groups_to_merge(
        self, table: ShardTable, groups: Sequence[RowGroup], terms: _Terms
    ) -> list[set[RowGroup]]:
        """Return the row groups that overlap too much, are sparse or are small, by period, the newest first."""
        if (known := self._history.zones.get(table.name)) is None or known.terms != terms:
            known = self._history.zones[table.name] = KnownZones(terms)
        with self._store.key_maps.connect() as connection:
            zones = known.of(connection, table, groups)
        wasteful = [rowids for step in self._policy.steps(groups) for rowids in step]
        closed, newest = ([], zones) if table.hour is None else divide_by_period(zones)
        runs = []
        for part in (newest, *reversed(closed)):
            chosen = to_merge(part, _MERGE_RATIO, policy.STEP_ROWS // 2, self._policy.max_rows)
            chosen += [zone for zone in part if any(zone.rowids.start in rowids for rowids in wasteful)]
            runs.append({group_of(zone, groups) for zone in chosen})
        return list(filter(None, runs))

    def _row_groups(self, table: ShardTable) -> list[RowGroup]:
        """Return a table's row groups with their first rowids and live row counts."""
        with self._store.key_maps.connect() as connection:
            return locate_row_groups(connection, table, row_groups(connection, table.name))

    def _last_rowid(self, table: ShardTable) -> int:
        """Return the highest rowid among a table's live rows, or 0 if it has none."""
        with self._store.key_maps.connect() as connection:
            return last_rowid_of(connection, table)

    def _needs_work(self, table: ShardTable) -> bool:
        """Return whether a table wastes space or is out of order; False if DDL has just changed it."""
        try:
            is_bloated = self._is_bloated(table)
            needs_work = is_bloated or self._is_unsorted(table) or self._has_unsorted_tail(table)
        except ProgrammingError:  # DDL has changed the table.
            return False
        self._must_free |= needs_work and (
            is_bloated or not self._is_large(table) or self._has_much_to_free()
        )
        return needs_work

    def _is_large(self, table: ShardTable) -> bool:
        """Return whether a table is compacted in the background, and so large that a few row groups hardly count."""
        is_background = self._policy in (policy.AUTOMATIC, policy.INTERIM)
        return is_background and table.stored_rows >= _LARGE_STEPS * policy.STEP_ROWS

    def _has_unsorted_tail(self, table: ShardTable) -> bool:
        """Return whether enough rows have been appended out of order to a large sorted table. This scans only them."""
        if not (self._is_large(table) and (terms := self._sort_terms(table))):
            return False
        end = self._last_rowid(table) + 1
        start = self._history.tails[table.name] = min(self._history.tails.get(table.name, end), end)
        if end - start < policy.STEP_ROWS // _TAILS_PER_STEP:
            return False
        with self._store.key_maps.connect() as connection:
            tail = unsorted_rows(connection, table, start, terms)
        if tail is None or tail.rows > policy.STEP_ROWS:  # A merge sees to that many.
            self._history.tails[table.name] = end
            return False
        self._tails[table.name] = tail
        return True

    def _is_unsorted(self, table: ShardTable) -> bool:
        """Return whether a sorted table's row groups overlap enough to need sorting again.

        This measures its row groups, so it returns False until there is half a step of new rows. OPTIMIZE TABLE sorts
        unless every row is in its place.
        """
        if not (terms := self._sort_terms(table)):
            return False
        last_rowid, (known, before) = (
            self._last_rowid(table),
            self._history.ordered.get(table.name, (terms, 0)),
        )
        if self._policy.sorts_all:
            with self._store.key_maps.connect() as connection:
                if not is_in_order(connection, table, terms):
                    return True
            self._history.tails[table.name] = last_rowid + 1
        elif known == terms and abs(last_rowid - before) < policy.STEP_ROWS // 2:
            return False
        elif self._groups_to_merge(table, self._row_groups(table), terms):
            return True
        self._history.ordered[table.name] = terms, last_rowid
        return False

    def _is_bloated(self, table: ShardTable) -> bool:
        """Return whether a table has row groups to free or rewrite. If not, record that it needs no compaction."""
        checkpoints = self._store.checkpoints
        with self._store.key_maps.connect() as connection:
            dead = max(table.stored_rows - count_live(connection, table), 0)
            if self._is_still_compact(table, dead):
                return False
            groups = row_groups(connection, table.name)
            is_due = self._policy.is_due(groups, dead / table.stored_rows)
            groups = locate_row_groups(connection, table, groups) if is_due else []
        if not all(group.live for group in groups) or self._plan(table, groups):
            return True
        self._history.tidy[table.name] = table.stored_rows, dead, checkpoints
        return False

    def _is_still_compact(self, table: ShardTable, dead: int) -> bool:
        """Return whether a table that needed no work last time still needs none.

        Only deletes make row groups sparse, and only checkpoints after appends make many small ones.
        """
        if (before := self._history.tidy.get(table.name)) is None:
            return False
        has_more_dead = dead != before[1] and dead > self._policy.dead_share * table.stored_rows
        return not has_more_dead and (table.stored_rows == before[0] or self._store.checkpoints == before[2])

    def _plan(self, table: ShardTable, groups: Sequence[RowGroup]) -> list[Step]:
        """Return the steps that compact a table, or [] if its rows need not or cannot be moved."""
        steps = self._policy.steps(groups)
        if not steps or table.name in self._history.refused:
            return []
        with self._store.key_maps.connect() as connection:
            is_whole = hides_rowid(connection, table.name)
        if (is_whole or table.has_index) and sum(group.live for group in groups) > _UNBOUNDED_ROWS:
            return []
        return steps[:1] if is_whole else steps


def _merges_of(table: ShardTable, blocks: Mapping[Zone, Sequence[Zone]]) -> list[Merge]:
    """Return the merges of one pass over some row groups, given the blocks of each."""
    return [
        Merge(table, [block for group in groups for block in blocks[group]])
        for groups in partition_merges(blocks, _FAN_IN)
    ]


def _is_last_pass(merges: Sequence[Merge]) -> bool:
    """Return whether the merges of a pass leave one sorted run: there is at most one, and that is exact."""
    return len(merges) <= 1 and all(merge.is_exact for merge in merges)
