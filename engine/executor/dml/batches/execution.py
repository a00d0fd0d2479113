"""This module runs a statement as a change batch, or leaves it to DuckDB without any effect.

In the second case it has released the locks that it took, and its uploaded rows can still be read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, nullcontext

import numpy as np
import pyarrow as pa

from ....catalog.model import Table
from ....errors import DataError, IntegrityError, NotSupportedError, ProgrammingError
from ....gateway.connections.transport import are_plain
from ....gateway.constraints.enforced_keys import Value
from ....gateway.constraints.finder import Finder
from ....gateway.participants.key_hashes import Shards
from ....gateway.results.result import Result
from ....monitoring.recorder import recording
from ....parser.dml import Action
from ....parser.parameters import check_parameters, parameters_in
from ....parser.statement import Statement
from ....storage import duck
from ....storage.change_batches import take
from ....storage.input_stream import registered_batch
from ....storage.returning import run_returning
from ....storage.rows import INPUT_ROWS, ROWS_NAME, empty_batch
from ....storage.settings import without_time
from ....transactions.locks import Mode
from ....transactions.transactions import rows_of
from ....types import Parameters, fold, quote_identifier
from ... import last_value
from ...context import Context
from ...used_tables import reach_of
from ..duplicate_keys import report_duplicates
from ..pinned_keys import MAX_KEYS
from ..point.values import UnsupportedError
from ..returning import exact_result, wants_exact
from ..round_robin import RoundRobin
from ..uploaded_rows import with_uploaded_rows
from .buffering import Changes, buffer_changes
from .constraints import check_foreign_key, check_global_key, check_local_key
from .plan_cache import BatchPlans
from .plans import INVALID, NO_MATCH, PROPOSED, SOURCE, BatchPlan
from .row_locks import lock_rows, note_writes
from .row_lookup import KeyValues, RowLookup, values_in, without_nulls

MAX_ROWS, MAX_BYTES = 122_880, 16 << 20
"""A statement with more rows than this is faster as a join in DuckDB."""
MAX_INSERTED_ROWS = 32_768
"""A plain INSERT of more rows than this is faster as a bulk load."""

_REJECTED = (DataError, IntegrityError, NotSupportedError, ProgrammingError, pa.ArrowException)
"""DuckDB raises its own error for such a statement, or runs it after all."""

Rerun = Callable[[Statement, Parameters], Result]


def run_batch(
    context: Context, table: Table, statement: Statement, parameters: Parameters, rerun: Rerun
) -> Result | None:
    """Run a write to a table as a change batch, or return None if DuckDB must run it. Raises errors.Error.

    If the statement has drawn sequence values by then, `rerun` is called with one that inserts these instead.
    """
    transactions, catalog = context.connections.transactions, context.gateway.catalog
    is_autocommit, execution = transactions.current is None, None
    uploaded = context.connections.uploaded_rows
    try:
        with (
            nullcontext() if uploaded is None else uploaded.suspended(),
            recording(context.execution),
            transactions.changing(statement.text) as transaction,
        ):
            try:
                transaction.check_may_write(statement.kind.value.upper())
                transactions.shared.check_accepts_writes(transaction)
                transactions.lock_tables(lambda: reach_of(context.gateway, table.key).uses)
                if context.gateway.catalog.version != catalog.version:
                    raise UnsupportedError("DDL has run during the wait for locks")
                with planned(context, table, statement, parameters) as plan:
                    execution = _Execution(context, plan, statement, parameters)
                    execution.read_source()
                return execution.run()
            except UnsupportedError:
                transaction.is_counted &= not is_autocommit
                raise
    except UnsupportedError:
        if execution is None or not execution.plan.draws or execution.source is None:
            return None
    with nullcontext() if uploaded is None else uploaded.suspended():
        return execution.rerun_with_source(rerun)


@contextmanager
def planned(
    context: Context, table: Table, statement: Statement, parameters: Parameters
) -> Iterator[BatchPlan]:
    """Yield a statement's plan, while its uploaded rows can be read. Raises UnsupportedError or errors.Error."""
    connections, uploaded = context.connections, context.connections.uploaded_rows
    rows = None if uploaded is None else uploaded.peek(_max_rows(statement), MAX_BYTES)
    if uploaded is not None and rows is None:
        raise UnsupportedError("it has too many rows")
    with _declining():
        connection = connections.gateway
        with nullcontext() if rows is None else registered_batch(connection, INPUT_ROWS, rows):
            columns = None if rows is None else (tuple(rows.schema.names), tuple(rows.schema.types))
            plan = context.gateway.shared(BatchPlans).find(context, table, statement, parameters, columns)
            target, settings = plan.target, connections.nondefault_settings(context.gateway.settings_version)
            if (without_time(settings) and (target.checks or target.generated)) or (
                settings and target.is_zoned
            ):
                raise UnsupportedError("a flush would check its rows under other settings")
            if any(name == "default_collation" for name, _ in settings):
                raise UnsupportedError("the session has a default collation")
            yield plan


@contextmanager
def _declining() -> Iterator[None]:
    """Turn the errors that DuckDB is to report into UnsupportedError."""
    try:
        yield
    except _REJECTED as error:
        raise UnsupportedError(f"DuckDB has to decide on an error: {error}") from None


def _max_rows(statement: Statement) -> int:
    """Return how many rows a statement may have."""
    parts = statement.insert if statement.verb == "INSERT" else None
    return MAX_INSERTED_ROWS if parts is not None and not parts.handles_conflicts else MAX_ROWS


class _Execution:
    """An `_Execution` runs one statement. Its methods raise UnsupportedError or errors.Error.

    `source` has the rows of `BatchPlan.source`, once they have been read.
    """

    def __init__(
        self, context: Context, plan: BatchPlan, statement: Statement, parameters: Parameters
    ) -> None:
        self.plan = plan
        self.source: pa.RecordBatch | None = None
        self._context = context
        self._statement = statement
        self._parameters = parameters
        self._target = plan.target
        self._transactions = context.connections.transactions
        self._lookup = RowLookup(self._transactions, plan.target)
        self._is_valid = True
        uploaded = context.connections.uploaded_rows
        self._row_counts = None if uploaded is None else uploaded.row_counts

    def read_source(self) -> None:
        """Evaluate the source, after having DuckDB validate the plan if it is new."""
        context, plan, target = self._context, self.plan, self._target
        check_parameters(self._statement.numbered.text, self._parameters)
        if plan.draws and self._row_counts is not None and plan.merge.matched:
            raise UnsupportedError("it would draw values for executions that it leaves to a later batch")
        context.security.prepare_for(" ".join(target.defaults.values()))
        last_value.before_write(context, self._statement)
        if plan.probe and not plan.is_bound:
            self._query(plan.probe)
        if (rows := self._query(plan.source, max_rows=_max_rows(self._statement))) is None:
            raise UnsupportedError("it has no rows")
        self._is_valid = bool(_verdicts(rows).all())
        if plan.merge.parts and plan.merge.key is not None:
            width = len(plan.merge.parts)
            source = target.conformed(rows.columns[1 : 1 + width], plan.merge.key.positions)
            self.source = source.append_column(SOURCE, rows.column(-1)) if plan.merge.source_alias else source
        else:
            self.source = self._whole_rows(rows)

    def run(self) -> Result:
        """Lock, compute, check and buffer the statement's changes, or else release the locks again."""
        transactions, transaction = self._transactions, self._transactions.open()
        if self.source is None or not self._is_valid:
            raise UnsupportedError("a row violates a constraint")
        if (
            transaction.writers
            and self.plan.verb == "INSERT"
            and not self.plan.matched
            and len(self.source) > MAX_KEYS
        ):
            raise UnsupportedError("a bulk load need not repeat the transaction's writes on a newer snapshot")
        release, locked, writers = (
            transactions.shared.locks.mark(transaction.id),
            len(transaction.locked),
            len(transaction.writers),
        )
        try:
            with _declining():
                values, skipped = self._distinct(self.source)
                shards = self._lock(values)
                changes = [change for change in self._changes(values) if change.positions]
                added = self._check(changes)
                result = self._result(changes)
        except UnsupportedError:
            if len(transaction.writers) == writers or not transaction.implicit:
                release()
                del transaction.locked[locked:]
            raise
        self.plan.is_bound = True
        if skipped and self.plan.merge.key is not None:
            names = self._target.names(self.plan.merge.key.positions)
            report_duplicates(self._context.connections, self._target.table, names, skipped)
        self._buffer(changes, shards, added)
        if self._row_counts is not None:
            changed = {at for change in changes for at in change.positions}
            self._row_counts += [int(at in changed) for at in range(len(values.rows))]
        return result

    def rerun_with_source(self, rerun: Rerun) -> Result:
        """Have DuckDB run an INSERT with the rows that its source has given."""
        parts, rows = self._statement.numbered.insert, self.source
        if parts is None or rows is None:
            raise UnsupportedError("only an INSERT draws from a sequence")
        table, names = self._target.table, ", ".join(map(quote_identifier, rows.schema.names))
        target = f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
        alias = f" AS {quote_identifier(parts.alias)}" if parts.alias else ""
        sql = f"{parts.verb} {target}{alias} ({names}) SELECT * FROM {quote_identifier(INPUT_ROWS)} {parts.tail}"
        reader = pa.RecordBatchReader.from_batches(rows.schema, [rows])
        if self._row_counts is not None:
            self._row_counts += [1] * len(rows)
        return with_uploaded_rows(
            self._context, reader, lambda: rerun(Statement(sql), parameters_in(sql, self._parameters))
        )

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
        if len(set(values.plain)) == len(source):
            return values, 0
        first = dict(zip(reversed(values.plain), reversed(range(len(source))), strict=True))
        if self._row_counts is not None and merge.matched:
            end = next(at for at, value in enumerate(values.plain) if first[value] < at)
            return self._lookup.values(merge.key, source.slice(0, end)), 0
        actions = {clause.action for clause in merge.matched}
        is_upsert = self.plan.verb == "INSERT" and actions == {Action.UPDATE}
        is_harmless = merge.is_set or (
            self.plan.copied is not None and not merge.unmatched and self.plan.verb != "MERGE"
        )
        if not (is_upsert or is_harmless) or (is_upsert and self._context.connections.refuses_repeated_keys):
            raise UnsupportedError("two rows have the same key")
        return self._lookup.values(merge.key, take(source, sorted(first.values()))), is_upsert * (
            len(source) - len(first)
        )

    def _lock(self, values: KeyValues) -> Shards:
        """Lock the rows of the source once their memtables have room, and return the shard of each."""
        context, transactions, table = self._context, self._transactions, self._target.table
        if not table.shard_key:
            values.shards = np.array(
                context.gateway.shared(RoundRobin).spread(table, len(values.rows)), np.uint16
            )
        context.execution.shards = tuple(sorted(values.by_shard))
        deltas = () if self._target.capture is None else self._target.capture.deltas
        for number in (*values.by_shard, *(delta.placements[0] for delta in deltas)):
            if (memtable := transactions.shared.stores[number].memtable).is_full:
                memtable.flush()
        if table.shard_key:
            lock_rows(transactions, self._target, values)
            return values.shards
        for number in sorted(values.by_shard):
            transactions.shared.locks.acquire(
                transactions.open().id,
                rows_of(table, number),
                Mode.INTENTION_EXCLUSIVE,
                timeout_s=transactions.lock_timeout_s,
            )
        note_writes(transactions, self._target, values.by_shard)
        return values.shards

    def _changes(self, values: KeyValues) -> Iterator[Changes]:
        """Yield what the statement makes of the rows that exist, and then of the others."""
        plan, source, every = self.plan, values.rows, range(len(values.rows))
        if values.key is None:
            yield Changes(every, None, source)
            return
        if plan.is_blind and plan.is_bound:
            replaced = self._lookup.possible_rows(values)
            yield Changes(replaced, rows := take(source, replaced), rows)
            yield Changes(new := _others(every, replaced), None, take(source, new))
            return
        matched, old = self._old_rows(values)
        if matched and not plan.merge.matched and plan.verb == "INSERT":
            raise UnsupportedError("a key is taken")
        if plan.merge.matched and (matched or not plan.is_bound or plan.verb == "UPDATE"):
            changes, matched = self._apply_matched(take(source, matched), matched, old)
            yield from changes
        new = _others(every, matched)
        if plan.verb == "INSERT":
            yield Changes(new, None, take(source, new) if matched else source)
        elif plan.unmatched and (new or not plan.is_bound):
            yield self._apply_unmatched(take(source, new), new, values.key.positions)

    def _old_rows(self, values: KeyValues) -> tuple[list[int], pa.RecordBatch]:
        """Return the positions of the source rows whose key exists, and the rows that have it, which are then locked."""
        target, lookup, columns = self._target, self._lookup, self.plan.old
        matched, old = lookup.rows(values, columns)
        if matched and values.key is not None and values.key.name:
            lock_rows(self._transactions, target, owners := lookup.values(target.keys[0], old))
            _, old = lookup.rows(owners, columns)
            if values_in(target, old, values.key.positions) != [values.plain[at] for at in matched]:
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
        if (rows := self._evaluate(plan.matched, both)) is None:
            return [], []
        verdicts, changes = _verdicts(rows), []
        for action in (Action.UPDATE, Action.DELETE):
            numbers = [number for number, one in enumerate(plan.merge.matched, 1) if one.action is action]
            if len(chosen := np.flatnonzero(np.isin(verdicts, numbers))):
                new = take(self._whole_rows(rows), chosen) if action is Action.UPDATE else None
                changes.append(Changes([positions[at] for at in chosen.tolist()], take(old, chosen), new))
        return changes, [positions[at] for at in np.flatnonzero(verdicts != NO_MATCH).tolist()]

    def _apply_unmatched(
        self, source: pa.RecordBatch, positions: Sequence[int], key: Sequence[int]
    ) -> Changes:
        """Apply the clauses of a MERGE to the source rows that have matched no row."""
        plan, target = self.plan, self._target
        numbers = [
            number for number, one in enumerate(plan.merge.unmatched, 1) if one.action is Action.INSERT
        ]
        rows = self._evaluate(plan.unmatched, source)
        if rows is None or not len(chosen := np.flatnonzero(np.isin(_verdicts(rows), numbers))):
            return Changes((), None, None)
        new = take(self._whole_rows(rows), chosen)
        if values_in(target, new, key) != values_in(target, take(source, chosen), key):
            raise UnsupportedError("it inserts another key than it has looked for")
        if (
            not plan.merge.is_key_only
            and self._lookup.rows(self._lookup.values(plan.merge.key, new), plan.old)[0]
        ):
            raise UnsupportedError("a key is taken")
        return Changes([positions[at] for at in chosen.tolist()], None, new)

    def _check(self, changes: Sequence[Changes]) -> list[Value]:
        """Check the new rows against other rows, and return the values that they add to keys that span shards."""
        plan, target, gateway = self.plan, self._target, self._context.gateway
        finder, assigned = (
            Finder(gateway, self._context.connections),
            set(map(fold, target.names(plan.assigned))),
        )

        def written(reads: set[str] | frozenset[str]) -> list[Changes]:
            return [
                one
                for one in changes
                if one.new is not None and (one.old is None or plan.is_blind or reads & assigned)
            ]

        for key in target.keys:
            if key is not plan.merge.key and (some := written(set(key.mapped.columns))):
                check_local_key(finder, self._lookup, key, pa.concat_batches([one.new for one in some]))
        added: list[Value] = []
        for unique in target.enforced.uniques:
            if some := written(unique.key.reads):
                old = next((one.old for one in some if one.old is not None), None)
                added += check_global_key(finder, unique, pa.concat_batches([one.new for one in some]), old)
        for link in target.enforced.parents:
            if some := written(link.child.reads):
                check_foreign_key(
                    finder,
                    link,
                    pa.concat_batches([one.new for one in some]),
                    gateway.shared(BatchPlans).table,
                )
        return added

    def _result(self, changes: Sequence[Changes]) -> Result:
        """Return the statement's result, with the rows of RETURNING in the order of the source."""
        plan, context = self.plan, self._context
        count = sum(len(change.positions) for change in changes)
        tag = f"{'INSERT 0' if plan.verb == 'INSERT' else plan.verb} {count}"
        if not plan.returning:
            return Result((), tag, rowcount=count)
        parts = [change.old if change.new is None else change.new for change in changes]
        order = np.argsort([at for change in changes for at in change.positions])
        rows = take(pa.concat_batches(parts), order) if parts else empty_batch(self._target.schema)
        connection = context.connections.gateway
        exact = wants_exact(context.returning_as_arrow, self._statement.text, self._target.table)
        with registered_batch(connection, ROWS_NAME, rows):
            columns, returned = run_returning(
                connection, plan.returning, parameters_in(plan.returning, self._parameters), exact
            )
        result = Result(columns, tag, rows=returned, rowcount=count)
        return result if exact is None else exact_result(result)

    def _buffer(self, changes: Sequence[Changes], shards: Shards, added: Sequence[Value]) -> None:
        """Add the changes to the write sets, and move those into DuckDB if an explicit transaction has too many."""
        transactions, transaction = self._transactions, self._transactions.open()
        self._context.gateway.sequences.settle()  # The commit of a write set does not reserve sequence values.
        buffer_changes(transaction, self._target, changes, shards, self.plan.assigned, added)
        for number in () if transaction.implicit else list(transaction.write_sets):
            transactions.write_sets.spill_if_large(number)

    def _whole_rows(self, rows: pa.RecordBatch) -> pa.RecordBatch:
        """Return the table's columns from the result of a query that has them after its verdict."""
        width = len(self._target.columns)
        return self._target.conformed(rows.columns[1 : 1 + width], range(width))

    def _evaluate(self, query: str, rows: pa.RecordBatch) -> pa.RecordBatch | None:
        """Run the query of some clauses over rows, and return its result, or None if there are no rows."""
        with registered_batch(self._context.connections.gateway, ROWS_NAME, rows):
            result = self._query(query)
        if len(result or ()) != len(rows) or (result is not None and (_verdicts(result) == INVALID).any()):
            raise UnsupportedError("a row violates a constraint or a policy")
        return result

    def _query(self, query: str, max_rows: int = MAX_ROWS) -> pa.RecordBatch | None:
        """Run a query under the session's settings, and return its rows, or None if it has none."""
        connection, parameters = self._context.connections.gateway, parameters_in(query, self._parameters)
        # The types of a source are known only after it has been read once.
        is_plain = are_plain(self._target.columns) and (
            self.plan.is_bound or not self.plan.merge.source_alias
        )
        batches, count, size_bytes = [], 0, 0
        with closing(
            duck.arrow_stream(
                connection, query, parameters, max_rows + 1, plain_texts=True, is_plain=is_plain
            )
        ) as stream:
            for batch in stream:
                count, size_bytes = count + len(batch), size_bytes + batch.nbytes
                if count > max_rows or (size_bytes > MAX_BYTES and not self.plan.draws):
                    raise UnsupportedError("it has too many rows")
                batches.append(batch)
        return None if not count else batches[0] if len(batches) == 1 else pa.concat_batches(batches)


def _verdicts(rows: pa.RecordBatch) -> np.ndarray[tuple[int], np.dtype[np.int8]]:
    """Return the first column of the result of one of a plan's queries."""
    column = rows.column(0)
    if column.null_count:
        raise UnsupportedError("a constraint has no verdict")
    return np.frombuffer(column.buffers()[1], np.int8, len(column), column.offset)


def _others(every: range, some: Sequence[int]) -> Sequence[int]:
    """Return the positions that are not among some."""
    return sorted(set(every).difference(some)) if some else every
