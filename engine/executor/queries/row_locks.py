"""SELECT … FOR UPDATE and FOR SHARE lock the rows that they return.

The query runs, and the keys of its rows are locked. It is repeated as long as another transaction may have written
between its snapshot and the last lock, so every returned row is current under its lock. With SKIP LOCKED, more rows
than the LIMIT are read, and rows locked by other transactions are omitted. Locks on rows that are not returned are
released.

`lockable_rows.py` decides which queries are supported, and finds the key of each row. `lock_candidates.py` reads them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import field
from typing import Any

from ...adapter.composed_sql import numbered_from
from ...gateway.connections.locked_rows import LockedRows
from ...gateway.participants.interface import Participant
from ...gateway.participants.lookup import participant_of
from ...gateway.results.result import Result
from ...gateway.results.row_references import exact_result
from ...lazy import dataclass
from ...parser.isolation import Isolation
from ...parser.locks import RowLock, Wait
from ...parser.statement import Statement
from ...transactions.locks import RowName
from ...transactions.transaction import Transaction
from ...types import Column, Parameters, Row
from ..context import Context
from ..used_tables import lock_used
from . import queries
from .lock_candidates import read_candidates
from .lockable_rows import LockingQuery, LockTarget, locking_query

_EXTRA_ROWS = 16
"""This many extra rows are read in case some are locked. The number quadruples whenever it is too small."""

_LockKey = tuple[LockTarget, int, tuple[Any, ...] | None, RowName | None]
_MAX_SINGLE_ROWS = 1024
"""A query of more rows locks their shard key values instead."""


def select_locking(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a query, and lock its rows if it has FOR UPDATE or FOR SHARE. Raises errors.Error."""
    locking = statement.row_locks
    if locking is None:
        return queries.run_query(context, statement, parameters)
    query = locking_query(context.gateway, locking, parameters)
    transactions = context.connections.transactions
    with transactions.changing(statement.text) as transaction:
        transaction.check_may_write("SELECT FOR UPDATE")
        if not transactions.is_remote:
            transactions.shared.check_accepts_writes(transaction)
        lock_used(context, statement)
        transactions.snapshots.release_held()
        work = _RowLocker(context, query, transaction, locking.sql, parameters)
        columns, rows = work.run()
    return exact_result(Result(columns, "SELECT", rows=rows, rowcount=len(rows)))


@dataclass(slots=True)
class _RowLocker:
    """This is one execution of a locking query. `locked` has the keys and shards that it has locked so far."""

    context: Context
    query: LockingQuery
    transaction: Transaction
    sql: str
    parameters: Parameters
    locked: set[_LockKey] = field(default_factory=set)
    locks_single_rows: bool = True

    def run(self) -> tuple[Sequence[Column], list[Row]]:
        """Lock the query's rows, and return the columns and rows that the user sees."""
        more = _EXTRA_ROWS
        while True:
            count = None if self.query.wanted is None else self.query.wanted + more
            before = self._write_counts()
            with numbered_from(self.sql):
                columns, found = read_candidates(self.context, self.query, self.parameters, count)
            known = len(self.locked)
            self.locks_single_rows &= len(found) <= _MAX_SINGLE_ROWS
            rows = self._lock(found)
            may_have_more = count is not None and len(found) == count and len(rows) < (self.query.wanted or 0)
            if may_have_more:
                more *= 4
            elif len(self.locked) == known or self._is_unchanged(before):
                break
        self._release_unneeded(rows)
        return columns, [row[: len(row) - self.query.hidden] for row in rows[self.query.dropped :]]

    def _lock(self, found: list[Row]) -> list[Row]:
        """Lock rows in order until there are enough, and return them without the skipped ones."""
        if all(target.lock.wait is not Wait.SKIP for target in self.query.targets):
            self._acquire(lock_key for row in found for lock_key in self._lock_keys(row))
            return found
        rows: list[Row] = []
        for row in found:
            if self.query.wanted is not None and len(rows) >= self.query.wanted:
                break
            if all(self._acquire([lock_key]) for lock_key in self._lock_keys(row)):
                rows.append(row)
        return rows

    def _lock_keys(self, row: Row) -> Iterator[_LockKey]:
        """Yield the (target, shard, key, row) locks that a result row needs. A key of None means the whole shard."""
        keys = row[len(row) - self.query.hidden :]
        for target in self.query.targets:
            for shard, key in target.places(keys):
                is_single = key is not None and self.locks_single_rows
                yield target, shard, key, target.name_of(keys) if is_single else None

    def _acquire(self, lock_keys: Iterable[_LockKey]) -> bool:
        """Acquire the locks that are not yet held. Return False if one was skipped."""
        new = [lock_key for lock_key in dict.fromkeys(lock_keys) if lock_key not in self.locked]
        for participant, rows, lock in self._batches(new):
            if not participant.lock(rows, shared=lock.shared, wait=lock.wait.value):
                return False
        self.locked.update(new)
        return True

    def _batches(self, lock_keys: Collection[_LockKey]) -> Iterator[tuple[Participant, LockedRows, RowLock]]:
        """Group locks into requests for each table's participant: for whole shards, for keys and for single rows."""
        for target in self.query.targets:
            participant = participant_of(self.context.gateway, self.context.connections, target.table)
            own = [lock_key[1:] for lock_key in lock_keys if lock_key[0] is target]
            if whole := tuple(shard for shard, key, _ in own if key is None):
                yield participant, LockedRows(target.table, whole), target.lock
            if keys := tuple((shard, key) for shard, key, row in own if key is not None and row is None):
                yield participant, LockedRows(target.table, (), keys), target.lock
            if rows := tuple(
                (shard, key, row) for shard, key, row in own if key is not None and row is not None
            ):
                yield (
                    participant,
                    LockedRows(target.table, (), tuple(row[:2] for row in rows), rows=rows),
                    target.lock,
                )

    def _release_unneeded(self, rows: list[Row]) -> None:
        """Release the locks that the returned `rows` do not need."""
        needed = {lock_key for row in rows for lock_key in self._lock_keys(row)}
        for participant, unneeded, lock in self._batches(self.locked - needed):
            participant.unlock(unneeded, shared=lock.shared)

    def _write_counts(self) -> list[tuple[int, int | None]]:
        """Return each shard of the locked tables with its write count, which is None if unknown."""
        if any(target.table.is_distributed for target in self.query.targets):
            return [(0, None)]
        versions = self.context.gateway.versions
        shards = {shard for target in self.query.targets for shard in target.table.placements}
        return [(shard, versions.changes(shard)) for shard in sorted(shards)]

    def _is_unchanged(self, before: list[tuple[int, int | None]]) -> bool:
        """Return whether nothing has committed since `before`, so that the rows read are the rows locked."""
        if self.transaction.isolation is Isolation.REPEATABLE_READ:
            # A repeat would see the same rows, and locking has already detected concurrent writes.
            return True
        return all(count is not None for _, count in before) and before == self._write_counts()
