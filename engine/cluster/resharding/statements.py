"""The resharding statements start and control resharding tasks.

A statement that waits sends its NOWAIT form to the primary, and then polls the catalog on its client's node. It
therefore survives a failover, as its task does. If it is canceled or loses its client, the task keeps running. An
impossible request is rejected before a task is created, except when the problem is rows that have no shard.

`requested_layouts.py` computes the layout, and `runner.py` does the work.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ... import interruption
from ...admin.command import rows_result
from ...admin.commands.resharding import COLUMNS
from ...admin.system_tables.tasks import shown_names
from ...catalog.resharding import Layout, Outcome, Progress, Stage, TableKey, Task
from ...errors import (
    Error,
    NoShardError,
    Notice,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    QueryCanceledError,
)
from ...parser.resharding import ALTER_VERBS, TASK_VERBS, Request, Verb
from ...types import fold
from . import clauses, layouts, legacy_tables, planner, preparation, requested_layouts, tasks
from .site.requests import serve
from .site.shadows import changing_catalog
from .sites import Sites

if TYPE_CHECKING:
    from ...executor.context import Context
    from ...gateway.gateway import Gateway
    from ...gateway.results.result import Result
    from ...parser.statement import Statement
    from ...types import Parameters, Row

REVERSIBLE_MS = 3_600_000
"""By default, the old layout is kept for this long after a change of the shard key or strategy."""
_POLL_S = 0.02
_ERRORS: dict[str, type[Error]] = {"23": NoShardError, "0A": NotSupportedError, "42": ProgrammingError}
"""This maps the SQLSTATE class of a failed task to the exception to raise."""


def run(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement that starts, controls or waits for resharding tasks, and return a row for each task.

    The internal RESHARD STEP is served here too. Raises errors.Error.
    """
    request = statement.resharding
    if request.verb is Verb.STEP:
        return serve(context, parameters)
    if parameters:
        raise ProgrammingError(f"{request.verb} takes no parameters", sqlstate="42P02")
    if context.connections.transactions.explicit is not None:
        raise NotSupportedError(
            f"{request.verb} cannot run inside a transaction block",
            sqlstate="25001",
            hint="COMMIT or ROLLBACK first, or enable autocommit in the driver.",
        )
    context = context.with_format(None)
    if request.waits:
        rows = _wait(context, statement, request)
    elif not request.is_check and context.connections.transactions.default_read_only:
        raise OperationalError(f"cannot execute {request.verb} in a read-only transaction", sqlstate="25006")
    elif request.verb in TASK_VERBS:
        tasks.control(context.gateway, request.numbers[0], request.verb)
        rows = [_row(tasks.find(context.gateway.catalog.resharding, request.numbers[0]))]
    else:
        rows = _start_tasks(context, request)
    return rows_result(COLUMNS, rows, "ALTER TABLE" if request.verb in ALTER_VERBS else request.verb.value)


def _start_tasks(context: Context, request: Request) -> list[Row]:
    """Start the resharding tasks that a statement requests, and return a row for each; a dry run only estimates."""
    gateway, rows = context.gateway, []
    sites = Sites(context, context.run, 0)
    for wanted in _target_layouts(sites, request):
        current = layouts.layout_of(gateway.catalog, [table.key for table in wanted.tables])
        reversible_s = _reversible_s(sites, request, current, wanted)
        if request.is_check:
            progress = preparation.plan_for_layout(sites, wanted, reversible_s)[0].progress
            rows.append(
                _result_row(
                    None,
                    [table.key for table in wanted.tables],
                    layouts.clause(wanted),
                    progress,
                    planner.estimated_s(progress),
                )
            )
        elif wanted.is_rewrite and wanted.tables[0].is_reference:
            legacy_tables.rewrite_reference(sites, wanted)
            rows.append(_result_row(None, [wanted.tables[0].key], layouts.clause(wanted), None, None))
        else:
            rows.append(_row(tasks.register(gateway, wanted, reversible_s)))
            _warn_of_lost_colocation(context, wanted)
            gateway.services.wake_resharding()
    return rows


def _target_layouts(sites: Sites, request: Request) -> list[Layout]:
    """Return the requested layouts that their tables do not have yet. Raises errors.Error."""
    context, catalog = sites.context, sites.context.gateway.catalog
    name = _find(context, request) if request.table else None
    if request.table and name is None:
        return []
    if name is not None and not request.is_check:
        tasks.check_idle(catalog.resharding, [name])
    if request.verb is Verb.REWRITE:
        return legacy_tables.legacy_layouts(sites, name)
    if name is None or request.verb is Verb.REBALANCE:
        return _rebalanced(sites, name)
    wanted = requested_layouts.requested_layout(sites, request, name)
    if not _has_layout(context.gateway, wanted):
        return [clauses.movable(sites, wanted)]
    if request.is_new:
        return []
    if not request.is_check:
        _pin(context.gateway, wanted)
    context.notices.append(Notice(f'table "{name[1]}" already has this layout'))
    return []


def _rebalanced(sites: Sites, name: TableKey | None) -> list[Layout]:
    """Return the layouts for REBALANCE, skipping with a notice any tables that cannot move or are already moving."""
    gateway, found = sites.context.gateway, []
    for wanted in requested_layouts.rebalanced(sites, name):
        try:
            tasks.check_idle(gateway.catalog.resharding, [table.key for table in wanted.tables])
            if not _has_layout(gateway, wanted):
                found.append(clauses.movable(sites, wanted))
        except (NotSupportedError, OperationalError) as error:
            if error.sqlstate not in ("0A000", "55006"):
                raise
            sites.context.notices.append(Notice(error.message, error.sqlstate, hint=error.hint))
    return found


def _has_layout(gateway: Gateway, wanted: Layout) -> bool:
    """Return whether tables already have the wanted layout, so that no resharding is needed."""
    current = layouts.layout_of(gateway.catalog, [table.key for table in wanted.tables])
    return layouts.is_same(wanted, current) and not wanted.group_shards


def _pin(gateway: Gateway, wanted: Layout) -> None:
    """Mark tables as pinned in the catalog if an ON clause has named their location, so REBALANCE skips them."""
    with changing_catalog(gateway):
        catalog = gateway.catalog
        for name in (table.key for table in wanted.tables if table.is_pinned):
            if (distributed := catalog.grouped.get(name)) is not None and not distributed.table.is_pinned:
                catalog = catalog.with_distributed(
                    replace(distributed, table=replace(distributed.table, is_pinned=True))
                )
            elif (table := catalog.table(*name)) is not None and not table.is_pinned:
                catalog = catalog.with_table(replace(table, is_pinned=True))
        if catalog is not gateway.catalog:
            gateway.catalogs.publish(catalog)


def _find(context: Context, request: Request) -> TableKey | None:
    """Return a statement's table, or None if it is missing and IF EXISTS was given. Raises ProgrammingError."""
    gateway, name = context.gateway, request.table
    if (len(name) == 1 and fold(name[0]) in context.temporaries.names) or gateway.is_elsewhere(name):
        raise ProgrammingError(
            "cannot shard temporary tables or tables in attached databases",
            sqlstate="42P16",
        )
    table = gateway.find_listed(name)
    if table is None and not request.if_exists:
        raise ProgrammingError(
            f'''sharded table "{".".join(name)}" does not exist''',
            sqlstate="42P01",
            hint="Use SHOW TABLES to list the tables.",
        )
    return None if table is None else table.key


def _reversible_s(sites: Sites, request: Request, current: Layout, wanted: Layout) -> float:
    """Return how long to keep the old layout. Raises NotSupportedError if REVERSIBLE is requested but impossible."""
    if wanted.is_bare:
        return 0.0
    if current.tables[0].is_reference or wanted.tables[0].is_reference:
        if request.reversible_ms:
            raise NotSupportedError(
                "cannot keep the old layout of a reference table because it would hide the new one",
                hint="Omit REVERSIBLE. To go back, run another ALTER TABLE.",
            )
        return 0.0
    usual_ms = 0 if layouts.has_same_key(current, wanted) else REVERSIBLE_MS
    asked_ms = usual_ms if request.reversible_ms is None else request.reversible_ms
    if asked_ms and current.groups and not planner.plan_from_schema(sites, current, wanted).is_uniform:
        why = (
            f'cannot keep the old layout of table "{current.tables[0].name}" because its replication groups have '
            "different numbers of shards"
        )
        hint = "Use ALTER TABLE … SHARDS n to give all groups the same number of shards."
        if request.reversible_ms:
            raise NotSupportedError(why, hint=hint)
        sites.context.notices.append(Notice(why, hint=hint))
        return 0.0
    return asked_ms / 1000


def _warn_of_lost_colocation(context: Context, wanted: Layout) -> None:
    """Send the client a notice if resharding separates a table from tables that are co-located with it."""
    names = [table.key for table in wanted.tables]
    left = [name for name in layouts.colocated_with(context.gateway.catalog, names[0]) if name not in names]
    if left and not wanted.is_rewrite:
        context.notices.append(
            Notice(
                f'table "{wanted.tables[0].name}" will no longer be co-located with {shown_names(left)}',
                hint="Use CASCADE to reshard co-located tables together, or ALTER TABLE … COLOCATE WITH to "
                "co-locate them again.",
            )
        )


def _wait(context: Context, statement: Statement, request: Request) -> list[Row]:
    """Run a resharding statement, wait until its tasks have switched or ended, and return their rows.

    PAUSE and RESUME return at once. A task's failure is raised.
    """
    if request.verb is Verb.WAIT:
        context.nodes.catch_up()
        rows = [_row(tasks.find(context.gateway.catalog.resharding, request.numbers[0]))]
    else:
        rows = context.run(f"{statement.text[: request.end]} NOWAIT").fetchall()
        if request.verb in (Verb.PAUSE, Verb.RESUME):
            return rows
    return [
        row if row[0] is None else _row(_check_outcome(_wait_for_task(context.gateway, row[0]), request.verb))
        for row in rows
    ]


def _wait_for_task(gateway: Gateway, number: int) -> Task:
    """Wait until a task has ended or is idle and reversible, and return it. Raises QueryCanceledError."""
    while True:
        resharding = gateway.catalog.resharding
        if any(known.number >= number for known in resharding.tasks):  # This node may be lagging.
            task = tasks.find(resharding, number)
            if task.stage is Stage.ENDED or (task.stage is Stage.REVERSIBLE and not task.is_reversing):
                return task
        try:
            interruption.allow_cancel()
        except QueryCanceledError as error:
            error.hint = (
                f"Task {number} is still running. Use WAIT FOR TASK {number} to wait for it, or CANCEL TASK "
                f"{number} to cancel it."
            )
            raise
        time.sleep(_POLL_S)


def _check_outcome(task: Task, verb: Verb) -> Task:
    """Return `task`, or raise errors.Error if its outcome is not the one that the statement requested."""
    trouble = task.trouble
    if task.outcome is Outcome.FAILED or (verb is Verb.REVERSE and task.outcome is not Outcome.REVERSED):
        kind = _ERRORS.get(trouble.sqlstate[:2], OperationalError)
        raise kind(
            trouble.message or f"task {task.number} was interrupted by another request",
            sqlstate=trouble.sqlstate or "57014",
            hint=trouble.hint or None,
            detail=f"Task {task.number} made no changes.",
        )
    if task.outcome is Outcome.CANCELLED and verb is not Verb.CANCEL:
        raise QueryCanceledError(f"task {task.number} was canceled")
    return task


def _row(task: Task) -> Row:
    """Return a task's result row: its number, tables, layout, amounts of data and time until the switch."""
    has_switched = task.outcome in (Outcome.DONE, Outcome.REVERSED)
    taken_s = round(task.switched_at - task.begun_at, 1) if has_switched else None
    progress = None if task.stage is Stage.PLANNING else task.progress
    return _result_row(task.number, task.names, task.clause, progress, taken_s)


def _result_row(
    number: int | None,
    names: Sequence[TableKey],
    clause: str,
    progress: Progress | None,
    taken_s: float | None,
) -> Row:
    """Build a resharding statement's row: (task, tables, clause, rows, rows moved, bytes, seconds)."""
    amounts = (None,) * 3 if progress is None else (progress.rows, progress.rows_moved, progress.bytes)
    return (number, shown_names(names), clause, *amounts, taken_s)
