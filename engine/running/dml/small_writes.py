"""Writes of a known shape that DuckDB runs on one shard: they skip parsing and planning.

Promises: such a write does what it would do in `changes.py`.
Leaves to others: which writes are known (`shapes.py`), and those that need no DuckDB (`point`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...monitoring.recorder import CHANGE, work
from ...results.result import Result
from ...sql.classify import begins_as_write
from ...sql.insert import parse_insert
from ...storage.operations import Operation
from ...storage.settings import without_time
from ...transactions.transaction import State
from ...types import Parameters
from ..context import Context

if TYPE_CHECKING:
    from .shapes import KnownWrite


def run_small(context: Context, sql: str, parameters: Parameters) -> Result | None:
    """Run a write of a known shape; None if it is none. Raises errors.Error."""
    known = _known(context, sql, parameters)
    if known is None:
        return None
    result = _run(context, known, sql, parameters)
    if result is not None and known.may_have_lost(result.rowcount):
        from .insert import check_listed

        check_listed(context.gateway, context.connections, sql, parameters)
    return result


def _run(context: Context, known: KnownWrite, sql: str, parameters: Parameters) -> Result | None:
    from .write_target import WriteTarget

    shape = known.shape
    context.connections.wants_exact = None
    if shape.returning and context.wants_returned is not None:
        from .returning import wants_exact

        context.connections.wants_exact = wants_exact(context.wants_returned, sql, shape.table)
    context.execution.was_known = True
    transactions = context.connections.transactions
    with transactions.changing(sql) as transaction:
        transaction.check_may_write(shape.verb)
        transactions.lock_catalog()
        if shape.catalog_version != context.gateway.catalog.version:
            transaction.is_counted = False
            return None  # Definitions have changed while it waited.
        if shape.table.is_distributed:
            return _run_as_written(context, known, sql, parameters)
        context.execution.shards = (known.shard,)
        target = WriteTarget(shape.table, (known.shard,), known.keys)
        if shape.keys is None:
            transactions.lock([target])
        elif not shape.keys.admit(context, target, parameters, known.literals):
            transaction.is_counted = not transaction.implicit
            return None
        transactions.write_sets.spill(ends_run=shape.verb != "INSERT")
        return _run_within(context, known, sql, parameters)


def _run_as_written(context: Context, known: KnownWrite, sql: str, parameters: Parameters) -> Result | None:
    """Have the participant run the text on the one shard, which takes its own fast path."""
    from ...participants.interface import combined
    from ...participants.lookup import participant_of

    shape, table = known.shape, known.shape.table
    participant = participant_of(context.gateway, context.connections, table)
    if not participant.can_evaluate(sql):
        return None
    shards = [table.placements.index(known.shard)]
    results = participant.execute(table, shards, sql, parameters, returning=shape.returning)
    return _exactly(context, combined(shape.tag, results))


def _known(context: Context, sql: str, parameters: Parameters) -> KnownWrite | None:
    """What is known of a statement, if its text alone says what it does, whichever session sends it."""
    if not begins_as_write(sql) or not context.gateway.placed.tables:
        return None
    if context.has_own_macros or context.connections.transactions.default_read_only:
        return None
    transaction = context.connections.transactions.current
    if transaction is not None and transaction.state is not State.ACTIVE:
        return None
    if context.connections.refuses_repeated_keys and "conflict" in sql.lower():
        parts = parse_insert(sql)
        if parts is None or parts.updates_several:
            return None
    from .shapes import WriteShapes  # Late: it needs the planner.

    known = context.gateway.shared(WriteShapes).find(sql, parameters)
    if known is None or known.shape.table.is_distributed:
        return known
    if context.connections.transactions.is_remote or not (
        known.shape.is_replayable or known.shape.has_instants
    ):
        return None
    # It runs, and is read from the log again, without the session's settings.
    settings = context.connections.deviating(context.gateway.settings_version)
    if settings and (known.is_zoned or without_time(settings)):
        return None
    return known


def _run_within(context: Context, known: KnownWrite, sql: str, parameters: Parameters) -> Result:
    """Run it in the session's transaction or in that of the statement, with one value for `now()`."""
    from ...gateway.composed import Composed
    from ...participants.instants import with_values
    from ...participants.statements import run_whole

    transactions = context.connections.transactions
    with (
        transactions.atomic([known.shard], is_certain=True) as writers,
        work(CHANGE, known.shard) as done,
    ):
        writer = writers[known.shard]
        plain = Composed(((sql, 0),))
        text = with_values(writer.connection, sql) if known.shape.has_instants else plain
        shape = known.shape
        result = run_whole(
            context.connections, writer.connection, text, parameters, shape.tag, returning=shape.returning
        )
        writer.record(Operation(text.sql, parameters))
        done.rows = result.rowcount
    return _exactly(context, result)


def _exactly(context: Context, result: Result) -> Result:
    if context.connections.wants_exact is None:
        return result
    from .returning import exactly

    return exactly(result)
