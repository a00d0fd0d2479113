"""A change batch on a local table locks, reads, computes, checks and buffers its rows.

If it leaves the statement to DuckDB, it has changed nothing and released the locks that it took.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import numpy as np
import pyarrow as pa

from ...gateway.connections.locked_rows import MAX_KEYS
from ...gateway.constraints.enforced_keys import Value
from ...gateway.constraints.finder import Finder
from ...gateway.participants.row_locks import note_writes
from ...gateway.results.result import Result
from ...parser.dml import Action
from ...parser.xmax import XMAX_COLUMN
from ...storage.failures import UnsupportedError
from ...storage.flush_reason import FlushReason
from ...storage.row_selection import take, without
from ...transactions.lock_resources import rows_of
from ...transactions.locks import Mode
from ...types import fold
from ...wal.rows import empty_batch
from ..duplicate_keys import report_duplicates
from .buffering import Changes, buffer_changes
from .constraints import check_foreign_key, check_global_key, check_local_key
from .evaluation import Evaluation, declining, verdicts_of
from .plan_cache import batch_plans
from .plans import NO_MATCH, PROPOSED, SOURCE
from .row_locks import lock_rows
from .row_lookup import KeyValues, RowLookup, distinct_prefix, values_in, without_nulls
from .shared_writes import write_shared


class LocalWrite:
    """A `LocalWrite` runs one statement whose source has been read.

    Its methods raise UnsupportedError or errors.Error.
    """

    def __init__(self, evaluation: Evaluation) -> None:
        self.plan = evaluation.plan
        self._evaluation = evaluation
        self._context = evaluation.context
        self._target = evaluation.plan.target
        self._transactions = evaluation.context.connections.transactions
        self._lookup = RowLookup(self._transactions, self._target)
        uploaded = evaluation.context.connections.uploaded_rows
        self._row_counts = None if uploaded is None else uploaded.row_counts

    def run(self) -> Result:
        """Buffer the statement's changes in the open transaction, or commit them with others, and return its result."""
        plan, source, transaction = self.plan, self._evaluation.valid_source(), self._transactions.open()
        if transaction.writers and plan.verb == "INSERT" and not plan.matched and len(source) > MAX_KEYS:
            raise UnsupportedError("a bulk load need not repeat the transaction's writes on a newer snapshot")
        with declining():
            values, skipped = self._distinct(source)
        count = write_shared(self._evaluation, values, self._write) if values.rows is source else None
        if count is not None:
            self._evaluation.note_last_value()
            return Result((), plan.tag(count), rowcount=count)
        with self._attempt():
            changes, added = self._evaluate(values)
            result = self._result(changes)
        plan.is_bound = True
        if skipped and plan.merge.key is not None:
            names = self._target.names(plan.merge.key.positions)
            report_duplicates(self._context.connections, self._target.table, names, skipped)
        self._buffer(changes, values, added)
        self._evaluation.note_last_value()
        if self._row_counts is not None:
            changed = {at for change in changes for at in change.positions}
            self._row_counts += [int(at in changed) for at in range(len(values.rows))]
        return result

    def _write(self, values: KeyValues) -> list[Changes]:
        """Buffer and return the changes for the source rows of one or more statements with this plan."""
        with self._attempt():
            changes, added = self._evaluate(values)
        self._buffer(changes, values, added)
        return changes

    @contextmanager
    def _attempt(self) -> Iterator[None]:
        """Release the locks that the block has taken if it leaves the statement to DuckDB."""
        release = self._transactions.mark_locks()
        try:
            with declining():
                yield
        except UnsupportedError:
            release()
            raise

    def _evaluate(self, values: KeyValues) -> tuple[list[Changes], list[tuple[int, Value]]]:
        """Lock the rows of a source, and return their checked changes and what `_check` does."""
        self._lock(values)
        changes = [change for change in self._changes(values) if change.positions]
        return changes, self._check(changes)

    def _distinct(self, source: pa.RecordBatch) -> tuple[KeyValues, int]:
        """Return the keys of the source without NULLs and repetitions, and how many rows an upsert thereby skips."""
        merge, target = self.plan.merge, self._target
        if merge.key is None:
            return self._lookup.values(None, source), 0
        present = without_nulls(source, target.names(merge.key.positions))
        if len(present) < len(source):
            if not present or merge.unmatched or not merge.parts or self._row_counts is not None:
                raise UnsupportedError("a key is NULL")
            source = take(source, present)
        values = self._lookup.values(merge.key, source)
        if len(values.position_of) == len(source):
            return values, 0
        if self._row_counts is not None and merge.matched:
            return self._lookup.values(merge.key, source.slice(0, distinct_prefix(values.plain))), 0
        first = dict(zip(reversed(values.plain), reversed(range(len(source))), strict=True))
        actions = {clause.action for clause in merge.matched}
        is_upsert = self.plan.verb == "INSERT" and actions == {Action.UPDATE}
        is_harmless = merge.is_set or (
            self.plan.copied is not None and not merge.unmatched and self.plan.verb != "MERGE"
        )
        if not (is_upsert or is_harmless) or (is_upsert and self._context.connections.has_strict_upserts):
            raise UnsupportedError("two rows have the same key")
        return self._lookup.values(merge.key, take(source, sorted(first.values()))), is_upsert * (
            len(source) - len(first)
        )

    def _lock(self, values: KeyValues) -> None:
        """Lock the rows of the source once their memtables have room."""
        context, transactions, table = self._context, self._transactions, self._target.table
        if not table.shard_key:
            values.shards = np.array(context.gateway.round_robin.spread(table, len(values.rows)), np.uint16)
        context.execution.shards = tuple(sorted(values.by_shard))
        deltas = () if self._target.capture is None else self._target.capture.deltas
        for number in (*values.by_shard, *(delta.placements[0] for delta in deltas)):
            if (memtable := transactions.shared.stores[number].memtable).is_full:
                memtable.flush(FlushReason.FULL)
        if table.shard_key:
            lock_rows(transactions, self._target, values)
            return
        for number in sorted(values.by_shard):
            transactions.shared.locks.acquire(
                transactions.open().id,
                rows_of(table, number),
                Mode.INTENTION_EXCLUSIVE,
                timeout_s=transactions.lock_timeout_s,
            )
        note_writes(transactions, table, values.by_shard)

    def _changes(self, values: KeyValues) -> Iterator[Changes]:
        """Yield what the statement makes of the rows that exist, and then of the others."""
        plan, source, every = self.plan, values.rows, range(len(values.rows))
        if values.key is None:
            yield Changes(every, None, source)
            return
        if plan.is_blind and plan.is_bound:
            replaced = self._lookup.possible_rows(values)
            yield Changes(replaced, rows := take(source, replaced), rows)
            yield Changes(new := without(every, {*replaced}), None, take(source, new))
            return
        matched, old = self._old_rows(values)
        if matched and not plan.merge.matched and plan.verb == "INSERT":
            raise UnsupportedError("a key is taken")
        if plan.merge.matched and (matched or not plan.is_bound or plan.verb == "UPDATE"):
            changes, matched = self._apply_matched(take(source, matched), matched, old)
            yield from changes
        new = without(every, {*matched})
        if plan.verb == "INSERT":
            yield Changes(new, None, take(source, new) if matched else source)
        elif plan.unmatched and (new or not plan.is_bound):
            yield self._apply_unmatched(take(source, new), new)

    def _old_rows(self, values: KeyValues) -> tuple[list[int], pa.RecordBatch]:
        """Return the positions of the source rows whose key exists, and the locked rows that have it."""
        target, lookup, columns = self._target, self._lookup, self.plan.old
        matched, old = lookup.rows(values, columns)
        if matched and values.key is not None and values.key.name:
            lock_rows(self._transactions, target, owners := lookup.values(target.keys[0], old))
            _, old = lookup.rows(owners, columns)
            if values_in(target, old, values.key.positions) != values.plain_at(matched):
                raise UnsupportedError("another transaction has changed a key")
        return matched, old

    def _apply_matched(
        self, source: pa.RecordBatch, positions: list[int], old: pa.RecordBatch
    ) -> tuple[list[Changes], list[int]]:
        """Apply the clauses to old rows and their source rows. Return the changes, and the positions that matched."""
        plan, target = self.plan, self._target
        if plan.copied is not None and plan.is_bound:
            if (action := plan.merge.matched[0].action) is not Action.UPDATE:
                return [Changes(positions, old, None)] if action is Action.DELETE else [], positions
            names = target.schema.names
            columns = [(source if at in plan.copied else old).column(name) for at, name in enumerate(names)]
            return [
                Changes(positions, old, pa.RecordBatch.from_arrays(columns, schema=target.schema))
            ], positions
        both = old.append_column(SOURCE, source.column(SOURCE)) if plan.merge.source_alias else old
        for at in plan.proposed:
            both = both.append_column(f"{PROPOSED}{at}", source.column(at))
        if (rows := self._evaluation.clauses(plan.matched, both)) is None:
            return [], []
        verdicts, changes = verdicts_of(rows), []
        for action in (Action.UPDATE, Action.DELETE):
            numbers = [
                number for number, clause in enumerate(plan.merge.matched, 1) if clause.action is action
            ]
            if len(chosen := np.flatnonzero(np.isin(verdicts, numbers))):
                new = take(self._evaluation.whole_rows(rows), chosen) if action is Action.UPDATE else None
                changes.append(Changes([positions[at] for at in chosen.tolist()], take(old, chosen), new))
        return changes, [positions[at] for at in np.flatnonzero(verdicts != NO_MATCH).tolist()]

    def _apply_unmatched(self, source: pa.RecordBatch, positions: Sequence[int]) -> Changes:
        """Apply the clauses of a MERGE to the source rows that have matched no row."""
        plan, lookup, (chosen, new) = self.plan, self._lookup, self._evaluation.unmatched_rows(source)
        # A row may have the key, and yet fail the rest of the condition.
        if (
            new is not None
            and not plan.merge.is_key_only
            and lookup.rows(lookup.values(plan.merge.key, new), plan.old)[0]
        ):
            raise UnsupportedError("a key is taken")
        return Changes([positions[at] for at in chosen], None, new)

    def _check(self, changes: Sequence[Changes]) -> list[tuple[int, Value]]:
        """Check the new rows against other rows.

        Return the values that they add to keys that span shards, each after its position in the source.
        """
        plan, target, gateway = self.plan, self._target, self._context.gateway
        finder, assigned = (
            Finder(gateway, self._context.connections),
            set(map(fold, target.names(plan.assigned))),
        )

        def written(reads: set[str] | frozenset[str]) -> list[Changes]:
            return [
                change
                for change in changes
                if change.new is not None and (change.old is None or plan.is_blind or reads & assigned)
            ]

        for key in target.keys:
            if key is not plan.merge.key and (some := written(set(key.mapped.columns))):
                check_local_key(finder, self._lookup, key, pa.concat_batches([change.new for change in some]))
        added: list[tuple[int, Value]] = []
        for unique in target.enforced.uniques:
            if some := written(unique.key.reads):
                old = next((change.old for change in some if change.old is not None), None)
                values = check_global_key(
                    finder, unique, pa.concat_batches([change.new for change in some]), old
                )
                positions = [at for change in some for at in change.positions]
                added += [(positions[at], value) for at, value in values.items()]
        for link in target.enforced.parents:
            if some := written(link.child.reads):
                check_foreign_key(
                    finder,
                    link,
                    pa.concat_batches([change.new for change in some]),
                    batch_plans(gateway).table,
                )
        return added

    def _result(self, changes: Sequence[Changes]) -> Result:
        """Return the statement's result, with the rows of RETURNING in the order of the source."""
        if not self.plan.returning:
            count = sum(len(change.positions) for change in changes)
            return Result((), self.plan.tag(count), rowcount=count)
        parts = [change.old if change.new is None else change.new for change in changes]
        order = np.argsort([at for change in changes for at in change.positions])
        rows = take(pa.concat_batches(parts), order) if parts else empty_batch(self._target.schema)
        if XMAX_COLUMN in self.plan.returning:
            existed = [change.old is not None for change in changes for _ in change.positions]
            bits = pa.py_buffer(np.packbits(np.array(existed, bool)[order], bitorder="little"))
            rows = rows.append_column(XMAX_COLUMN, pa.Array.from_buffers(pa.bool_(), len(rows), [None, bits]))
        return self._evaluation.returned(rows)

    def _buffer(
        self, changes: Sequence[Changes], values: KeyValues, added: Sequence[tuple[int, Value]]
    ) -> None:
        """Add the changes to the write sets, and move those into DuckDB if an explicit transaction has too many."""
        transactions, transaction = self._transactions, self._transactions.open()
        sequences, statement = self._context.gateway.sequences, self._context.execution.statement
        if self.plan.draws or self._target.has_serial or sequences.may_advance(statement):
            sequences.settle()  # The commit of a write set does not reserve sequence values.
        buffer_changes(transaction, self._target, changes, values, self.plan.assigned, added)
        for number in () if transaction.implicit else list(transaction.write_sets):
            transactions.write_sets.spill_if_large(number)
