"""`duckraft.tasks` shows resharding tasks and their progress. It reads the catalog, so all nodes agree."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from ...catalog.resharding import Outcome, Resharding, Stage, TableKey, Task
from ...types import Row
from .table import SystemColumn, SystemTable, rounded, time_of

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_NEXT_EVENTS = {
    "planning": "the creation of the new shards",
    "copying": "the copy of the existing rows",
    "following": "the new layout to catch up with recent writes",
    "reversing": "the old layout to catch up with recent writes",
    "switching": "all groups to adopt the new layout",
    "reversible": "CONFIRM TASK, REVERSE TASK or the end of its reversible period",
    "cleaning": "the removal of the unused shards",
    "paused": "RESUME TASK",
}


def shown_names(names: Iterable[TableKey]) -> str:
    """Join table names with commas, omitting the schema `main`."""
    return ", ".join(name if schema == "main" else f"{schema}.{name}" for schema, name in names)


def _tasks(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.tasks`, one per resharding task in the catalog."""
    resharding, now = gateway.catalog.resharding, time.time()
    return [
        (*_row(task), rounded(task.lag_s(now)), _waits_for(resharding, task)) for task in resharding.tasks
    ]


def _waits_for(resharding: Resharding, task: Task) -> str | None:
    """Return what must happen before an unfinished task enters its next stage."""
    if task.stage is Stage.ENDED:
        return None
    if task.state == Stage.PLANNING and (other := resharding.ahead_of(task)) is not None:
        return f"task {other.number}"
    is_catching_up = task.state in (Stage.FOLLOWING, "reversing")
    return task.trouble.message or (is_catching_up and task.activity) or _NEXT_EVENTS[task.state]


def _row(task: Task) -> Row:
    """Return the `duckraft.tasks` row of a resharding task, with its percentage done and time left."""
    progress, is_copying = task.progress, task.stage is Stage.COPYING
    has_switched = task.outcome in (Outcome.DONE, Outcome.REVERSED)
    left = max(progress.rows - progress.rows_done, 0)
    percent = 100.0 if has_switched else min(round(100 * progress.rows_done / max(progress.rows, 1), 1), 99.9)
    is_progressing = is_copying and not task.is_paused and progress.rows_per_s > 0
    return (
        task.number,
        shown_names(task.names),
        task.state,
        percent,
        round(progress.rows_per_s),
        round(left / progress.rows_per_s, 1) if is_progressing else None,
        progress.rows,
        progress.rows_moved,
        progress.bytes,
        time_of(task.begun_at),
        time_of(task.switched_at) if has_switched else None,
        time_of(task.switched_at + task.reversible_s) if task.stage is Stage.REVERSIBLE else None,
        task.clause,
        task.trouble.message or None,
    )


TABLES = (
    SystemTable(
        "tasks",
        "Resharding tasks: all unfinished ones and the last 20 finished.",
        (
            SystemColumn("task", "BIGINT", "task ID"),
            SystemColumn("tables", "VARCHAR", "tables moved together"),
            SystemColumn(
                "state",
                "VARCHAR",
                "`planning`, `copying`, `following`, `switching`, `reversible`, `reversing`, `paused`, "
                "`cleaning`; finally `done`, `reversed`, `cancelled` or `failed`",
            ),
            SystemColumn("percent", "DOUBLE", "percentage of rows copied; 100 after the switch"),
            SystemColumn("rows_per_s", "BIGINT", "copy rate, including pauses"),
            SystemColumn("left_s", "DOUBLE", "estimated remaining copy time"),
            SystemColumn("rows", "BIGINT", "rows to copy, counted at the start"),
            SystemColumn("rows_moved", "BIGINT", "rows that change shard; the rest are rewritten"),
            SystemColumn("bytes", "BIGINT", "estimated uncompressed size to copy"),
            SystemColumn("begun_at", "TIMESTAMPTZ", "time requested"),
            SystemColumn("switched_at", "TIMESTAMPTZ", "time of the switch to the new layout"),
            SystemColumn("reversible_until", "TIMESTAMPTZ", "time of automatic confirmation"),
            SystemColumn("layout", "VARCHAR", "target layout"),
            SystemColumn("trouble", "VARCHAR", "wait reason or error"),
            SystemColumn("lag_s", "DOUBLE", "time since it last began a stage or copied existing rows"),
            SystemColumn("waits_for", "VARCHAR", "what must happen before its next stage"),
        ),
        _tasks,
    ),
)
