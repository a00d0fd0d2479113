"""`duckraft.tasks` shows resharding tasks and their progress. It reads the catalog, so all nodes agree."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from ...catalog.resharding import Outcome, Stage, TableKey, Task
from ...types import Row
from .table import SystemColumn, SystemTable, time_of

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def shown_names(names: Iterable[TableKey]) -> str:
    """Join table names with commas, omitting the schema `main`."""
    return ", ".join(name if schema == "main" else f"{schema}.{name}" for schema, name in names)


def _tasks(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.tasks`, one per resharding task in the catalog."""
    return [_row(task) for task in gateway.catalog.resharding.tasks]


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
        ),
        _tasks,
    ),
)
