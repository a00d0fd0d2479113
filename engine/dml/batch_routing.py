"""A cheap check decides whether a write may be a change batch (`batches`), before Arrow is imported for it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext, suppress
from functools import partial

from ..catalog.objects import Table
from ..executor import derived_tables
from ..executor.context import Context
from ..gateway.connections.locked_rows import naming_columns
from ..gateway.connections.uploaded_rows import NO_BATCH
from ..gateway.results.result import Result
from ..gateway.schema.columns import sequence_defaults
from ..lazy import regex
from ..parser.classify import DML
from ..parser.fingerprint import fingerprint, without_terminator
from ..parser.isolation import Isolation
from ..parser.statement import Statement
from ..parser.value_lists import find_short_list, find_value_list
from ..settings import FAST_PATH
from ..storage.failures import UnsupportedError
from ..transactions.transaction import State
from ..types import Parameters, fold
from .listed_rows import run_without_list
from .point.execution import accept_shape, point_obstacle
from .point.plans import MAX_SHAPE_LENGTH, is_accepted
from .shapes import learn_write
from .small_writes import cached_write

_SEVERAL_ROWS = regex(
    r"(?i)\)\s*,\s*\(|\b(?:select|using|any|merge)\b|\bin\s*\(|\b(?:set|into)\b[\s\S]*\bfrom\b"
)
_UPSERT = regex(r"(?i)\bon\s+conflict\b")


def try_batch(
    context: Context,
    statement: Statement,
    parameters: Parameters,
    rerun: Callable[[Statement, Parameters], Result],
) -> Result | None:
    """Run a write as a change batch, and return its result, or None if DuckDB must run it. Raises errors.Error."""
    table = _target(context, statement)
    if (
        table is None
        or _obstacle(context, table)
        or _is_one_off(context, table, without_terminator(statement.written))
    ):
        return None
    if table.is_distributed and cached_write(context, without_terminator(statement.written), parameters):
        return None  # One group gets the statement as it is.
    from .batches.execution import run_batch  # Imported lazily: it needs Arrow.

    run = partial(run_batch, context, table, rerun=rerun)
    if _draws_keys(context, table, statement):
        # A short list must stay VALUES, so that its keys are drawn in advance and it can become a point write.
        result = run(statement, parameters)
    else:
        result = _in_either_form(context, statement, parameters, run)
    context.execution.is_batch = result is not None
    is_short = len(sql := without_terminator(statement.written)) <= MAX_SHAPE_LENGTH and not find_value_list(
        sql
    )
    if (
        result is not None
        and is_short
        and not (context.connections.row_guards or context.connections.uploaded_rows)
    ):
        if not table.is_distributed:
            accept_shape(context, sql)  # Python is faster for a few rows, if it can evaluate them.
        if table.is_distributed or table.foreign_keys or table.global_keys:
            learn_write(context.gateway, sql, parameters)
    return result


def _draws_keys(context: Context, table: Table, statement: Statement) -> bool:
    """Return whether an INSERT omits a column whose default draws from a sequence."""
    parts = statement.insert if statement.verb == "INSERT" and context.gateway.catalog.sequences else None
    return bool(parts and parts.columns and sequence_defaults(context.gateway, table, parts.columns))


def _in_either_form(
    context: Context,
    statement: Statement,
    parameters: Parameters,
    run: Callable[[Statement, Parameters], Result | None],
) -> Result | None:
    """Call `run` with a write whose short list of literals is replaced by Arrow, and then if need be with the original.

    The first text recurs, and planning takes several times as long as writing a few rows.
    """

    def run_short(short: Statement, given: Parameters) -> Result:
        return run(short, given) or Result((), NO_BATCH)

    listed = find_short_list(sql := statement.text)
    result = None if listed is None else run_without_list(context, sql, listed, parameters, run_short)
    return result or run(statement, parameters)


def names_rows_by_value(context: Context, statement: Statement, parameters: Parameters) -> bool:
    """Return whether an UPDATE, DELETE or MERGE has the plan of a change batch. Raises errors.Error."""
    if (
        statement.verb == "INSERT"
        or (table := _target(context, statement)) is None
        or _is_one_off(context, table, statement.written)
    ):
        return False
    from .batches.execution import planned  # Imported lazily: it needs Arrow.

    def plan(form: Statement, given: Parameters) -> Result | None:
        uploaded = context.connections.uploaded_rows
        with suppress(UnsupportedError), nullcontext() if uploaded is None else uploaded.suspended():
            planned(context, table, form, given)
            return Result((), form.verb)
        return None

    return _in_either_form(context, statement, parameters, plan) is not None


def explain_path(context: Context, sql: str) -> str:
    """Describe for EXPLAIN which path runs a statement when it is repeated, and why. Raises errors.Error."""
    statement, is_listed = Statement(sql), find_value_list(sql) is not None
    obstacle = "it has too many rows" if is_listed else point_obstacle(context, sql)
    if not obstacle and not context.connections.row_guards:
        return "write set" if statement.kind in DML else "row cache"
    if (table := _target(context, statement)) is None:
        return f"DuckDB ({obstacle})"
    from .batches.execution import planned  # Imported lazily: it needs Arrow.

    try:
        if obstacle := _obstacle(context, table):
            return f"DuckDB ({obstacle})"
        planned(context, table, statement, None)
    except UnsupportedError as error:
        return f"DuckDB ({error})"
    return "change batch"


def _target(context: Context, statement: Statement) -> Table | None:
    """Return the table that an INSERT, UPDATE, DELETE or MERGE writes, or None for any other statement."""
    if statement.verb in ("SELECT", "FROM") or statement.kind not in DML or not (name := statement.target):
        return None
    return None if fold(name[-1]) in context.temporaries.names else context.gateway.find_placed(name)


def _obstacle(context: Context, table: Table) -> str:
    """Return why the session cannot write a table by a change batch now, or "" if it can."""
    catalog, transactions = context.gateway.catalog, context.connections.transactions
    if context.settings.own.get(FAST_PATH) == "off":
        return f"{FAST_PATH} is off"
    if table.is_reference:
        return "it uses a reference table"  # A query on another shard reads it without a flush.
    if table.is_distributed and table.global_keys:
        return "the distributed table has a unique key that no group can enforce alone"
    if context.temporaries.has_macros:
        return "the session has macros that may change its meaning"
    if catalog.pending is not None or catalog.uncommitted is not None:
        return "DDL is in progress"
    if (catalog.subscriptions or catalog.options) and derived_tables.is_write_protected(context, table):
        return "the table is a mirror or a materialized view"
    if transactions.shared.watches.is_behind(table.key):
        return "resharding must catch up with the table's writes"
    if transactions.is_remote != table.is_distributed:
        return "it uses both distributed and other tables"
    if (transaction := transactions.current) is None:
        return ""
    # The coordinator of a distributed write begins its transaction itself.
    if (transaction.implicit and not transactions.is_remote) or transactions.keys.work is not None:
        return "it is part of another statement"
    if transaction.state is not State.ACTIVE or transaction.failure is not None:
        return "the transaction has failed"
    if transaction.isolation is Isolation.REPEATABLE_READ or transactions.snapshots.is_held:
        return "the transaction reads a snapshot"
    return ""


def _is_one_off(context: Context, table: Table, sql: str) -> bool:
    """Return whether a write of a single row is the first of its shape, which DuckDB then validates for the point path.

    That does not hold for a table with foreign keys, whose shard key value DuckDB's path would have to lock.
    """
    # Single rows in the memtable would make each step of resharding flush it, and rarely release the GIL.
    if context.gateway.transactions.watches.covers(table.key):
        return not _SEVERAL_ROWS.search(sql)
    if table.is_distributed:
        # The general path may stage an upsert. A batch is faster, and leads to a cached route if it has a shape.
        is_batch_first = context.connections.has_strict_upserts or fingerprint(sql) is not None
        return not (_SEVERAL_ROWS.search(sql) or (is_batch_first and _UPSERT.search(sql)))
    if (
        _SEVERAL_ROWS.search(sql)
        or context.connections.row_guards
        or (table.foreign_keys and naming_columns(table))
    ):
        return False
    return fingerprint(sql) is not None and not is_accepted(context.gateway, sql)
