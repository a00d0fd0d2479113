"""Runs a DML statement in the session's transaction, or in an implicit one."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack, nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING

from ..adapter.returning import WantsExact
from ..admin.system_tables.population import fill_system_tables
from ..errors import NotSupportedError, ProgrammingError
from ..executor import derived_tables, last_value
from ..executor.context import Context
from ..executor.queries.own_writes import own_writes_overlay
from ..executor.queries.row_numbers import with_rowids
from ..executor.used_tables import lock_used
from ..gateway.results.result import Result
from ..gateway.schema.columns import insertable_columns
from ..node_requests import Hint
from ..parser.classify import StatementKind
from ..parser.dialect import Dialect
from ..parser.isolation import Isolation
from ..parser.statement import Statement
from ..types import Parameters
from .temporary import record_native_write, targets_temporary

if TYPE_CHECKING:
    from .row_observers import RowObserver
    from .write_target import WriteTarget

_RUN_NOTHING = frozenset(
    {StatementKind.PREPARED, StatementKind.CREATE_DEFINITION, StatementKind.MATERIALIZED}
)
"""These kinds of statement only store the statement that they contain."""


def run_write(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run an INSERT, UPDATE, DELETE, MERGE, TRUNCATE or COPY … FROM, and the triggers that it fires."""
    from .events import needs_several_statements
    from .generated_keys import (
        with_generated_keys,
    )  # Imported lazily, like the following: they need the planner.
    from .point.execution import accept_shape

    sql = statement.text
    fill_system_tables(context.gateway, sql)
    if context.temporaries.definitions:
        from .temporary_writes import needs_staging, write_staged

        if needs_staging(context, statement):
            return write_staged(context, statement, parameters, run_step)
    transactions = context.connections.transactions
    is_outermost = transactions.current is transactions.explicit or transactions.is_remote
    with transactions.changing(sql) as transaction:
        transaction.check_may_write(statement.kind.value.upper())
        lock_used(context, statement)
        if not needs_several_statements(context, statement):
            with with_generated_keys(context, statement) as keyed:
                result = _run(context, keyed, parameters, may_batch=is_outermost)
            accept_shape(
                context, sql, draws_keys=keyed is not statement and not context.gateway.catalog.grouped
            )
            if not context.temporaries.has_macros:
                from .shapes import learn_write  # Imported lazily: it needs sqlglot.

                learn_write(context.gateway, sql, parameters)
            return result
        if transaction.implicit:
            transaction.is_counted = False  # Another transaction replaces this one.
    from .triggers import run_with_triggers

    return run_with_triggers(context, statement, parameters, run_step)


def has_dml_ctes(context: Context, statement: Statement) -> bool:
    """Return whether a statement has DML in a WITH clause and writes a catalog table, so DuckDB cannot run it."""
    if not statement.nested_writes or statement.kind in _RUN_NOTHING:
        return False
    names = [
        write.target
        for write in (*statement.nested_writes, statement)
        if not targets_temporary(context, write)
    ]
    return any(name and context.gateway.find_placed(name) is not None for name in names)


def has_queried_ctes(statement: Statement) -> bool:
    """Return whether a statement has DML in a WITH clause and a RETURNING list that DuckDB cannot evaluate."""
    writes = () if statement.kind in _RUN_NOTHING else statement.nested_writes
    return bool(writes) and any(write.has_queried_returning for write in (*writes, statement))


def run_dml_ctes(
    context: Context,
    statement: Statement,
    parameters: Parameters,
    run: Callable[[Statement, Parameters], Result],
) -> Result:
    """Run a statement that has DML in a WITH clause. `run` executes what remains without that DML."""
    from .triggers import run_with_dml_ctes

    return run_with_dml_ctes(context, statement, parameters, run_step, run)


def with_native_changes(context: Context, statement: Statement, run: Callable[[], Result]) -> Result:
    """Run a statement, recording its WITH clause's writes to temporary or attached tables in the transaction.

    DuckDB performs such writes itself. If there are any, the result is read to its end and buffered.
    """
    found = (
        statement.nested_writes if statement.kind in (StatementKind.QUERY, StatementKind.ROW_LOCKS) else []
    )
    for target in found:
        record_native_write(context, target)
    result = run()
    if found:  # DuckDB would roll the changes back if the client closed the result before its last row.
        result.complete(context.gateway.scratch.path)
    return result


def run_step(
    context: Context,
    statement: Statement,
    parameters: Parameters,
    wants: WantsExact | None = None,
    observers: Sequence[RowObserver] = (),
) -> Result:
    """Run one write of a larger statement, such as a trigger's, with generated keys but firing no triggers.

    See `steps.Step` for the arguments.
    """
    from .generated_keys import with_generated_keys

    fill_system_tables(context.gateway, statement.text)
    with with_generated_keys(context, statement) as keyed:
        return _run(context, keyed, parameters, wants, observers)


def _run(
    context: Context,
    statement: Statement,
    parameters: Parameters,
    wants: WantsExact | None = None,
    observers: Sequence[RowObserver] = (),
    *,
    may_batch: bool = False,
) -> Result:
    """Lock a write's rows or tables, run it and enforce its constraints, without firing triggers.

    The open transaction already protects its tables from DDL. `may_batch` says that it is a top-level statement, so its
    rows may stay in the write sets.
    """
    from ..gateway.participants.lookup import participant_of
    from ..gateway.results.row_references import exact_result
    from . import dml
    from .keys.enforcement import enforce_constraints
    from .keys.lock_scope import narrow_target
    from .returning import wants_exact

    sql, gateway, connections = statement.text, context.gateway, context.connections
    with connections.transactions.changing(sql) as transaction, ExitStack() as stack:
        transaction.check_may_write(statement.kind.value.upper())
        if statement.kind is StatementKind.MERGE:
            _check_merge_clauses(context, statement)
        last_value.before_write(context, statement)
        from .targets import write_targets  # Imported lazily: it needs sqlglot.

        targets = write_targets(context.gateway, statement, parameters)
        for target in targets:
            derived_tables.check_write(context, target.table, sql)
            context.session.variables.prepare_for(
                " ".join(column.default or "" for column in insertable_columns(gateway, target.table))
            )
        locks_reads = transaction.isolation is Isolation.SERIALIZABLE or (
            transaction.implicit and context.settings.default_isolation is Isolation.SERIALIZABLE
        )
        if Hint.ROWS_LOCKED in context.call.request.hints:
            targets = tuple(target if target.breaks else replace(target, keys=()) for target in targets)
        elif len(targets) == 1:
            target = narrow_target(
                context,
                statement,
                parameters,
                targets[0],
                stack,
                is_outermost=may_batch,
                locks_reads=locks_reads,
            )
            targets = (target,)
        context.execution.shards = {
            shard for target in targets if not target.table.is_distributed for shard in target.shards
        }
        table = targets[0].table if targets else None
        if (
            context.temporaries.has_state or gateway.sequences.may_advance(sql)
        ) and "returning" in sql.lower():
            _reject_sequence_calls_in_returning(context, statement, is_listed=table is not None)
        if context.gateway.accepts_writes and locks_reads:
            _lock_read(context, sql, targets)
        for some in _by_participant(targets):
            participant = participant_of(gateway, connections, some[0].table if some else None)
            stack.enter_context(participant.writing(some))
        if table is None:
            record_native_write(context, statement)
        if connections.remote is not None:
            statement, parameters = stack.enter_context(
                connections.remote.fetching(statement, parameters, table)
            )
        exact = connections.wants_exact = wants or wants_exact(context.returning_as_arrow, sql, table)

        def run() -> Result:
            reads_here = table is None or (targets[0].reads_tables and not table.is_distributed)
            with own_writes_overlay(context) if reads_here else nullcontext():
                rewritten = statement.with_text(with_rowids(context, statement.text))
                return dml.run(gateway, connections, rewritten, parameters, targets, observers)

        result = enforce_constraints(context, targets, run, run_write)
        return result if exact is None or wants is not None else exact_result(result)


def _check_merge_clauses(context: Context, statement: Statement) -> None:
    """Raise ProgrammingError for a MERGE clause whose action does not fit its rows, such as an INSERT when matched.

    DuckDB accepts that INSERT, so its dialect leaves the tables to it that it writes itself.
    """
    if (parts := statement.change) is None:
        return
    is_native = targets_temporary(context, statement) or context.gateway.is_elsewhere(parts.target)
    for clause in () if is_native and context.settings.dialect is Dialect.DUCKDB else parts.clauses:
        if not clause.is_valid:
            raise ProgrammingError(
                f"syntax error: {clause.action} is not allowed in a {clause.match} clause",
                sqlstate="42601",
                hint="Use INSERT in WHEN NOT MATCHED, and UPDATE or DELETE in the other clauses.",
            )


def _reject_sequence_calls_in_returning(context: Context, statement: Statement, *, is_listed: bool) -> None:
    """Raise NotSupportedError if the RETURNING list that DuckDB is about to evaluate calls nextval or setval.

    Unless the target is a catalog table (`is_listed`), only the database's own sequences count.
    """
    from .events import sequence_texts

    texts = sequence_texts(context, statement.returning or "")
    if any(is_listed or context.gateway.sequences.advances_any(text) for text in texts):
        raise NotSupportedError(
            "nextval and setval are not supported in RETURNING of this statement",
            hint="Store the value in a column and return that, or call the function in a separate statement.",
        )


def _by_participant(targets: Sequence[WriteTarget]) -> list[list[WriteTarget]]:
    """Split a write's target tables into a list of undistributed and a list of distributed ones, if any.

    A TRUNCATE may have both.
    """
    kinds = sorted({target.table.is_distributed for target in targets})
    return [[target for target in targets if target.table.is_distributed == kind] for kind in kinds] or [[]]


def _lock_read(context: Context, sql: str, targets: Sequence[WriteTarget]) -> None:
    """Take read locks on the tables that a SERIALIZABLE write reads, until the end of the transaction."""
    from ..gateway.connections.referenced_names import reachable_tables

    if guards := context.connections.row_guards:
        sql = " ".join([sql, *(guard.text for guard in guards.values())])
    elif targets and all(target.keys is not None for target in targets):
        return  # A write with known keys reads nothing else.
    catalog = context.gateway.catalog
    context.connections.transactions.lock_read(
        (table, shard)
        for table in reachable_tables(sql, catalog, catalog.ready_tables())
        for shard in table.shard_numbers
    )
