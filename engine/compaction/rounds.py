"""A round of compaction on one shard: it finds the wasteful tables, moves their rows, and frees the row groups.

A round moves rows only after a checkpoint has shown that space can be freed, and frees again after every few steps,
so the dead rows that compaction itself leaves are bounded.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import field

from ..errors import DataError, Error, IntegrityError, ProgrammingError
from ..lazy import dataclass
from ..transactions.store import ShardStore
from .policy import FULL_ROWS, Policy, RowGroup, Step
from .row_groups import ShardTable, count_live, located, row_groups, tables_on
from .steps import ShardSteps, Wait, hides_rowid

_STEPS_PER_CHECKPOINT = 16
_UNBOUNDED_ROWS = 8 * FULL_ROWS
"""Larger tables are not moved if a step's cost grows with the table: by a DuckDB index, or a column named rowid."""


@dataclass(slots=True)
class ShardHistory:
    """What earlier rounds have found, by the tables' full names.

    tidy: the stored and dead rows of a table when it last needed nothing, and the shard's count of checkpoints then.
    refused: the error with which DuckDB has refused to move its rows.
    """

    tidy: dict[str, tuple[int, int, int]] = field(default_factory=dict)
    refused: dict[str, Error] = field(default_factory=dict)


class Round:
    """It is used by one thread. Its methods raise ShardBusyError or errors.Error."""

    def __init__(self, store: ShardStore, steps: ShardSteps, policy: Policy, history: ShardHistory) -> None:
        self._store = store
        self._steps = steps
        self._policy = policy
        self._history = history

    def wasteful_tables(self, is_wanted: Callable[[ShardTable], bool]) -> list[ShardTable]:
        """Return the tables that have rows to move or row groups to free. This only reads."""
        with self._store.key_maps.connect() as connection:
            tables = tables_on(connection, self._store.number)
        for name in self._history.tidy.keys() - {table.name for table in tables}:
            del self._history.tidy[name]
        return [table for table in tables if is_wanted(table) and self._is_wasteful(table)]

    def compact(self, tables: Sequence[ShardTable], wait: Wait) -> Iterator[int]:
        """Take one step at a time, and yield how many rows it has moved."""
        self._steps.free(wait)  # This also ends the last row group, which may be among those to empty.
        yield 0
        unfreed = 0
        for table in tables:
            for moved in self._move(table, wait):
                yield moved
                if not (unfreed := (unfreed + 1) % _STEPS_PER_CHECKPOINT):
                    self._steps.free(wait)
                    yield 0
        if unfreed:
            self._steps.free(wait)
            yield 0

    def _move(self, table: ShardTable, wait: Wait) -> Iterator[int]:
        try:
            with self._store.key_maps.connect() as connection:
                groups = located(connection, table, row_groups(connection, table.name))
            for step in self._plan(table, groups):
                yield self._steps.move(table.name, step, wait)
        except ProgrammingError:  # DDL has changed the table.
            return
        except (IntegrityError, DataError) as error:
            # The cause is a CHECK that depends on a setting, or DuckDB's foreign key.
            self._history.refused[table.name] = error

    def _is_wasteful(self, table: ShardTable) -> bool:
        checkpoints = self._store.checkpoints
        try:
            with self._store.key_maps.connect() as connection:
                dead = max(table.stored_rows - count_live(connection, table), 0)
                if self._is_still_tidy(table, dead):
                    return False
                groups = row_groups(connection, table.name)
                is_due = self._policy.is_due(groups, dead / table.stored_rows)
                groups = located(connection, table, groups) if is_due else []
            if not all(group.live for group in groups) or self._plan(table, groups):
                return True
        except ProgrammingError:  # DDL has changed the table.
            return False
        self._history.tidy[table.name] = table.stored_rows, dead, checkpoints
        return False

    def _is_still_tidy(self, table: ShardTable, dead: int) -> bool:
        """Only deletes make row groups sparse, and only checkpoints after appends make many small ones."""
        if (before := self._history.tidy.get(table.name)) is None:
            return False
        has_more_dead = dead != before[1] and dead > self._policy.dead_share * table.stored_rows
        return not has_more_dead and (table.stored_rows == before[0] or self._store.checkpoints == before[2])

    def _plan(self, table: ShardTable, groups: Sequence[RowGroup]) -> list[Step]:
        steps = self._policy.steps(groups)
        if not steps or table.name in self._history.refused:
            return []
        with self._store.key_maps.connect() as connection:
            is_whole = hides_rowid(connection, table.name)
        if (is_whole or table.has_index) and sum(group.live for group in groups) > _UNBOUNDED_ROWS:
            return []
        return steps[:1] if is_whole else steps
