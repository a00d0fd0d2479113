"""Resharding tasks are registered, and their state is updated, in the metadata group's catalog.

Every change is made to the current catalog under its lock, so a task cannot be both canceled and decided. `runner.py`
does the tasks' work.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Collection
from dataclasses import replace
from typing import TYPE_CHECKING

from ...catalog.resharding import UNDECIDED, Layout, Outcome, Resharding, Stage, Task, TaskProblem
from ...errors import OperationalError, ProgrammingError
from ...parser.resharding import Verb
from . import layouts
from .site.shadows import update_resharding

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

BLOCKED_MESSAGE = "the switch waits for a transaction"
"""A task's status message begins with this text when its fences have timed out."""

log = logging.getLogger("duckraft.tasks")


class SteeredError(OperationalError):
    """A task's state has changed, so its current attempt must end."""

    def __init__(self) -> None:
        super().__init__("the task was interrupted by another request", sqlstate="57014")


def find(resharding: Resharding, number: int) -> Task:
    """Return the task with this number. Raises ProgrammingError (42704)."""
    task = resharding.task(number)
    if task is None:
        raise ProgrammingError(
            f"task {number} does not exist", sqlstate="42704", hint="Use SHOW TASKS to list the tasks."
        )
    return task


def register(gateway: Gateway, wanted: Layout, reversible_s: float) -> Task:
    """Add a resharding task to the catalog and return it. Raises errors.Error.

    Earlier tasks on the same tables are confirmed, and can no longer be reversed.
    """
    names = tuple(table.key for table in wanted.tables)

    def entered(resharding: Resharding) -> Resharding:
        for other in resharding.unfinished:
            if other.stage is Stage.REVERSIBLE and set(other.names) & set(names):
                resharding = resharding.with_task(_confirmed(other))
        number = 1 + max((task.number for task in resharding.tasks), default=0)
        return resharding.with_task(
            Task(number, names, layouts.clause(wanted), wanted, reversible_s, time.time())
        )

    with gateway.write_lock:
        check_idle(gateway.catalog.resharding, names)
        update_resharding(gateway, entered)
        return gateway.catalog.resharding.tasks[-1]


def check_idle(resharding: Resharding, names: Collection[tuple[str, str]]) -> None:
    """Raise OperationalError (55006) if one of these tables is about to get another layout."""
    for task in resharding.unfinished:
        name = next((name for name in task.names if name in names), None)
        if name is not None and is_moving(task):
            raise OperationalError(
                f'table "{name[1]}" is being resharded by task {task.number}',
                sqlstate="55006",
                hint=f"Use WAIT FOR TASK {task.number} or CANCEL TASK {task.number}.",
            )


def is_moving(task: Task) -> bool:
    """Return whether a task has yet to change the layout of its tables."""
    return task.outcome is Outcome.OPEN or (task.is_reversing and task.outcome is Outcome.DONE)


def update(gateway: Gateway, task: Task, changed: Callable[[Task], Task]) -> Task:
    """Apply `changed` to a task in the catalog, and return its new state.

    Raises SteeredError if its stage has changed meanwhile, or errors.Error.
    """

    def updated(resharding: Resharding) -> Resharding:
        now = find(resharding, task.number)
        if now.stage is not task.stage:
            raise SteeredError
        return resharding.with_task(_stamped(now, changed(now)))

    with gateway.write_lock:
        update_resharding(gateway, updated)
        now = find(gateway.catalog.resharding, task.number)
    if now.stage is not task.stage:
        log.info("task %d is %s", now.number, now.state)
    return now


def _stamped(before: Task, after: Task) -> Task:
    """Return a changed task with the current time as that of its last advance, if the change is one."""
    marks = [(task.state, task.progress.part, task.progress.rows_done) for task in (before, after)]
    return after if marks[0] == marks[1] else replace(after, advanced_at=time.time(), activity="")


def next_epoch(gateway: Gateway) -> int:
    """Increment and return the resharding attempt number, by which groups reject older attempts.

    Raises errors.Error.
    """
    with gateway.write_lock:
        update_resharding(gateway, lambda resharding: replace(resharding, epoch=resharding.epoch + 1))
        return gateway.catalog.resharding.epoch


def control(gateway: Gateway, number: int, verb: Verb) -> None:
    """Pause, resume, cancel, confirm or reverse a task.

    Raises errors.Error; OperationalError (55000) at the wrong stage.
    """

    def steered(resharding: Resharding) -> Resharding:
        task = find(resharding, number)
        return resharding.with_task(_stamped(task, _after_command(task, verb)))

    update_resharding(gateway, steered)


def _after_command(task: Task, verb: Verb) -> Task:
    """Return a task's state after PAUSE, RESUME, CANCEL, CONFIRM or REVERSE; raise if its stage forbids that."""
    is_undecided, is_reversible = task.stage in UNDECIDED, task.stage is Stage.REVERSIBLE
    match verb:
        case Verb.PAUSE | Verb.RESUME if is_undecided or is_reversible:
            return replace(task, is_paused=verb is Verb.PAUSE, trouble=TaskProblem())
        case Verb.CANCEL if is_undecided or (task.stage is Stage.CLEANING and task.outcome is Outcome.OPEN):
            return replace(task, stage=Stage.CLEANING, outcome=Outcome.CANCELLED, trouble=TaskProblem())
        case Verb.CANCEL if is_reversible and task.is_reversing:
            return replace(task, is_reversing=False, trouble=TaskProblem())
        case Verb.CONFIRM if is_reversible:
            return _confirmed(task)
        case Verb.CONFIRM if task.outcome is Outcome.DONE and task.stage is not Stage.SWITCHING:
            return task
        case Verb.REVERSE if is_reversible:
            return replace(task, is_reversing=True, is_paused=False, trouble=TaskProblem())
    if is_reversible:
        hint = (
            f"The task has switched to the new layout. Use REVERSE TASK {task.number} to go back, or CONFIRM "
            f"TASK {task.number} to finish it."
        )
    elif is_undecided:
        hint = (
            f"The task has not switched to the new layout yet. Use CANCEL TASK {task.number} to cancel it "
            "and leave the tables unchanged."
        )
    else:
        hint = "The old layout no longer exists. Use ALTER TABLE to change the layout again."
    raise OperationalError(
        f"cannot run {verb}: task {task.number} is {task.state}", sqlstate="55000", hint=hint
    )


def _confirmed(task: Task) -> Task:
    """Return a reversible task moved to the cleaning stage, which discards its old layout."""
    return replace(task, stage=Stage.CLEANING, is_reversing=False, trouble=TaskProblem())
