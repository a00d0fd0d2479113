"""Runs a statement as a change batch, or leaves it to DuckDB without any effect.

In the second case its uploaded rows can still be read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress

import pyarrow as pa

from ...adapter.settings import without_time
from ...catalog.objects import Table
from ...errors import InternalError
from ...executor.context import Context
from ...executor.used_tables import reach_of
from ...gateway.results.result import Result
from ...gateway.shards.names import user_table
from ...monitoring.recorder import recording
from ...parser.parameters import parameters_in
from ...parser.statement import Statement
from ...storage.failures import UnsupportedError
from ...types import Parameters, quote_identifier
from ...wal.rows import INPUT_ROWS
from ..uploaded_rows import with_uploaded_rows
from .distribution import distribute
from .evaluation import MAX_BYTES, Evaluation, declining, max_rows_of
from .local_write import LocalWrite
from .plan_cache import batch_plans

Rerun = Callable[[Statement, Parameters], Result]


def run_batch(
    context: Context, table: Table, statement: Statement, parameters: Parameters, rerun: Rerun
) -> Result | None:
    """Run a write to a table as a change batch, or return None if DuckDB must run it. Raises errors.Error.

    If the statement has drawn sequence values by then, `rerun` is called with one that inserts these instead.
    """
    uploaded, evaluation = context.connections.uploaded_rows, None
    with nullcontext() if uploaded is None else uploaded.suspended():
        with suppress(UnsupportedError), recording(context.execution), _writing(context, table, statement):
            with declining():
                evaluation = planned(context, table, statement, parameters)
                is_repeated = uploaded is not None and uploaded.row_counts is not None
                if is_repeated and evaluation.plan.draws and evaluation.plan.merge.matched:
                    raise UnsupportedError(
                        "it would draw values for executions that it leaves to a later batch"
                    )
                evaluation.read_source()
            if is_repeated and evaluation.plan.draws and table.is_distributed:
                raise UnsupportedError("an execution that a group declines would draw again")
            return distribute(evaluation) if table.is_distributed else LocalWrite(evaluation).run()
        if evaluation is None or not evaluation.plan.draws or evaluation.source is None:
            return None
        if uploaded is not None and uploaded.row_counts is not None:
            uploaded.row_counts += [1] * len(evaluation.source)
        return _insert_again(evaluation, evaluation.source, rerun)


@contextmanager
def _writing(context: Context, table: Table, statement: Statement) -> Iterator[None]:
    """Run the block in the open transaction or one of its own, with a table locked against DDL."""
    transactions, version = context.connections.transactions, context.gateway.catalog.version
    is_autocommit = transactions.current is None
    with transactions.changing(statement.text) as transaction:
        try:
            transaction.check_may_write(statement.kind.value.upper())
            if not table.is_distributed:
                transactions.shared.check_accepts_writes(transaction)
            transactions.lock_tables(lambda: reach_of(context.gateway, table.key).uses)
            if context.gateway.catalog.version != version:
                raise UnsupportedError("DDL has run during the wait for locks")
            yield
        except UnsupportedError:
            transaction.is_counted &= not is_autocommit
            raise


def planned(context: Context, table: Table, statement: Statement, parameters: Parameters) -> Evaluation:
    """Plan a statement, without running any of its queries. Raises UnsupportedError or errors.Error."""
    connections, uploaded = context.connections, context.connections.uploaded_rows
    rows = None if uploaded is None else uploaded.peek(max_rows_of(statement), MAX_BYTES)
    if uploaded is not None and rows is None:
        raise UnsupportedError("it has too many rows")
    with declining():
        plan = batch_plans(context.gateway).find(context, table, statement, parameters, rows)
    target, settings = plan.target, connections.nondefault_settings()
    if (without_time(settings) and (target.checks or target.generated)) or (settings and target.is_zoned):
        raise UnsupportedError("a flush would check its rows under other settings")
    if any(name == "default_collation" for name, _ in settings):
        raise UnsupportedError("the session has a default collation")
    return Evaluation(context, plan, statement, parameters, rows)


def _insert_again(evaluation: Evaluation, rows: pa.RecordBatch, rerun: Rerun) -> Result:
    """Have DuckDB run an INSERT with the whole rows that its source has given."""
    if (parts := evaluation.statement.numbered.insert) is None:
        raise InternalError("only an INSERT draws from a sequence")
    names, alias = (
        ", ".join(map(quote_identifier, rows.schema.names)),
        quote_identifier(evaluation.plan.merge.alias),
    )
    head = f"{parts.verb} {user_table(evaluation.plan.target.table)} AS {alias} ({names})"
    sql = f"{head} SELECT * FROM {quote_identifier(INPUT_ROWS)} {parts.tail}"
    reader = pa.RecordBatchReader.from_batches(rows.schema, [rows])
    result = with_uploaded_rows(
        evaluation.context, reader, lambda: rerun(Statement(sql), parameters_in(sql, evaluation.parameters))
    )
    evaluation.note_last_value()
    return result
