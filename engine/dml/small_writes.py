"""A single-shard write of a cached shape skips parsing and planning, and runs in DuckDB.

Such a write makes the same participant call as in `changes.py`, and has the same effect. `shapes.py` caches the shapes,
and `point` handles the writes that need no DuckDB.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext

from ..executor import derived_tables
from ..executor.context import Context
from ..executor.used_tables import reach_of
from ..gateway.constraints.finder import Finder
from ..gateway.constraints.group_references import check_written
from ..gateway.participants.interface import combined
from ..gateway.participants.lookup import participant_of
from ..gateway.results.result import Result
from ..gateway.results.row_references import exact_result
from ..node_requests import Execute, Hint
from ..parser.classify import begins_as_write
from ..parser.insert import parse_insert
from ..parser.isolation import Isolation
from ..transactions.transaction import State
from ..types import Parameters
from .insert import check_values_duplicates
from .keys.known_inserts import InsertedKeys
from .proposed_rows import checks_proposed_rows
from .returning import wants_exact
from .shapes import BoundWrite, bound_write
from .write_target import WriteTarget


def run_small(context: Context, sql: str, parameters: Parameters) -> Result | None:
    """Run a single-shard write by its cached routing plan, or return None if none applies. Raises errors.Error."""
    known = cached_write(context, sql, parameters)
    if known is None:
        return None
    result = _run(context, known, sql, parameters)
    if result is not None and known.may_have_duplicates(result.rowcount):
        check_values_duplicates(context.gateway, context.connections, sql, parameters)
    return result


def cached_write(context: Context, sql: str, parameters: Parameters) -> BoundWrite | None:
    """Return a write's shard and keys from its cached plan, or None if there is none that the session may use."""
    transactions = context.connections.transactions
    if not begins_as_write(sql) or context.temporaries.has_macros or transactions.default_read_only:
        return None
    if transactions.current is not None and transactions.current.state is not State.ACTIVE:
        return None
    if (
        Hint.ROWS_LOCKED in context.call.request.hints
    ):  # The coordinator may have locked less than this would.
        return None
    known = bound_write(context.gateway, sql, parameters)
    if known is None or not known.shape.is_replayable:
        return None
    if context.connections.has_strict_upserts and "conflict" in sql.lower():
        parts = parse_insert(sql)
        if parts is None or parts.is_multirow_upsert:
            return None
        # A group has the session's dialect, and so checks the proposed row itself.
        table = known.shape.table
        if not table.is_distributed and checks_proposed_rows(
            context.gateway, context.connections, table, parts
        ):
            return None
    # The general path locks single rows in more cases, except at REPEATABLE READ.
    current = transactions.current
    is_by_shard_key = current is not None and current.isolation is Isolation.REPEATABLE_READ
    return known if known.rows is not None or not known.shape.names_rows or is_by_shard_key else None


def _run(context: Context, known: BoundWrite, sql: str, parameters: Parameters) -> Result | None:
    """Lock a cached write's keys and run its SQL on its shard. Return None if it needs the general path."""
    shape, table, connections = known.shape, known.shape.table, context.connections
    transactions = connections.transactions
    exact = wants_exact(context.returning_as_arrow, sql, table) if shape.returning else None
    connections.wants_exact = exact
    with transactions.changing(sql) as transaction:
        transaction.check_may_write(shape.verb)
        derived_tables.check_write(context, table, sql)
        transactions.lock_tables(lambda: reach_of(context.gateway, table.key).uses)
        target = WriteTarget(table, (known.shard,), known.keys, rows=known.rows)
        participant = participant_of(context.gateway, connections, table)
        results: Sequence[Result] | None = None
        # DDL may have run during the wait for locks.
        if shape.catalog_version == context.gateway.catalog.version and participant.can_evaluate(sql):
            shard, keys = table.placements.index(known.shard), shape.keys
            if keys is not None and table.is_distributed:
                results = _insert_in_group(context, known, keys, sql, parameters)
            elif keys is None or keys.admit(context, target, parameters, known.literals):
                with participant.writing([target]) if keys is None else nullcontext():
                    transactions.write_sets.spill(ends_run=shape.verb != "INSERT")
                    context.execution.shards = () if table.is_distributed else target.shards
                    results = participant.execute(table, [shard], sql, parameters, returning=shape.returning)
        if results is None:
            transaction.is_counted = not transaction.implicit
            return None
        context.execution.was_known = True
    result = combined(shape.tag, results)
    return result if exact is None else exact_result(result)


def _insert_in_group(
    context: Context, known: BoundWrite, keys: InsertedKeys, sql: str, parameters: Parameters
) -> Sequence[Result] | None:
    """Insert one row into a distributed table and check its foreign keys, or return None without an effect."""
    finder, table, returning = (
        Finder(context.gateway, context.connections),
        known.shape.table,
        known.shape.returning,
    )
    transaction, shard = finder.transactions.open(), table.placements.index(known.shard)
    if finder.transactions.keys.work is not None or not transaction.isolation.has_statement_snapshots:
        return None
    if transaction.implicit:
        if (references := keys.references(table.groups[shard], parameters, known.literals)) is None:
            return None
        request = Execute(sql, parameters, references=references)
        result = finder.remote.execute_referencing(table, shard, request, returning=returning)
        return None if result is None else [result]
    parents = keys.parent_values(parameters, known.literals)
    # The general path never waits for such a parent while it locks the row.
    if parents is None or any(link.acts for link, _ in parents):
        return None
    with finder.remote.writing([WriteTarget(table, (known.shard,), known.keys)]):
        results = finder.remote.execute(table, [shard], sql, parameters, returning=returning)
    for link, values in parents:
        check_written(finder, link, {shard: values})
    return results
