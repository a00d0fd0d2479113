"""The catalog's resharding state consists of the tasks that move rows and the shadows that receive them.

Tasks belong to the metadata group. A shadow is a second copy of a table, with the same name but in other files. It is
in the metadata group, or in a replication group whose own catalog then lists it. The switch swaps table and shadow.
`cluster/resharding` implements the protocol.
"""

from __future__ import annotations

from dataclasses import field, replace
from enum import StrEnum
from typing import TYPE_CHECKING

from ..lazy import dataclass

if TYPE_CHECKING:
    from .objects import Table

TableKey = tuple[str, str]
"""A table key is the lowercase schema and name."""

MAX_ENDED_TASKS = 20
"""This many finished tasks are retained so that their outcomes can be queried."""


class Stage(StrEnum):
    """This is a task's stage. In REVERSIBLE, it has switched and the old layout is kept in sync with the new."""

    PLANNING = "planning"
    COPYING = "copying"
    FOLLOWING = "following"
    SWITCHING = "switching"
    REVERSIBLE = "reversible"
    CLEANING = "cleaning"
    ENDED = "ended"


UNDECIDED = (Stage.PLANNING, Stage.COPYING, Stage.FOLLOWING)


class Outcome(StrEnum):
    """This is a task's final result, or OPEN until it has one."""

    OPEN = "open"
    DONE = "done"
    REVERSED = "reversed"
    CANCELLED = "cancelled"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Layout:
    """A layout places tables that move together. They share one strategy, each with its own key columns.

    `groups` has the group of each part of the strategy, and is empty for the metadata group. `group_shards` is the
    shard count within each group, or 0 to keep it. With `is_bare`, the tables keep only their columns and rows. With
    `is_rewrite`, all shards are copied even if no row moves.
    """

    tables: tuple[Table, ...] = ()
    groups: tuple[str, ...] = ()
    group_shards: int = 0
    is_bare: bool = False
    is_rewrite: bool = False


@dataclass(frozen=True, slots=True)
class RetainedShard:
    """This is a shard or group that receives no rows, and so is not rewritten.

    `old` and `new` are its indexes in the table before and after. `is_trimmed` means that some rows leave it.
    """

    old: int
    new: int
    is_trimmed: bool


@dataclass(frozen=True, slots=True)
class Progress:
    """This tracks a task's copy. `rows` and `bytes` are the totals, of which `rows_moved` rows change shards.

    `part`, `row` and `end` mark where `cluster/resharding/mover.py` resumes.
    """

    rows: int = 0
    rows_moved: int = 0
    bytes: int = 0
    rows_done: int = 0
    rows_per_s: float = 0.0
    part: int = 0
    row: int = 0
    end: int = -1


@dataclass(frozen=True, slots=True)
class TaskProblem:
    """This is the error that ended a task, or the reason why it is waiting."""

    message: str = ""
    sqlstate: str = ""
    hint: str = ""


@dataclass(frozen=True, slots=True)
class Task:
    """A task changes the layout of the tables in `names`. Its times are Unix times, and 0 until they are reached.

    - `clause` is a readable description of the requested layout, `wanted`.
    - `target` is the shadows' layout: `wanted`, an intermediate layout, or after the switch the previous one.
    - `groups` lists all groups that may have shadows for the task.
    - `definitions` is a digest of the table definitions from which the shadows were created.
    - `switch` is the number of the last switch that was decided for the task.
    """

    number: int
    names: tuple[TableKey, ...]
    clause: str
    wanted: Layout
    reversible_s: float
    begun_at: float
    stage: Stage = Stage.PLANNING
    outcome: Outcome = Outcome.OPEN
    target: Layout = Layout()
    kept: tuple[RetainedShard, ...] = ()
    groups: tuple[str, ...] = ()
    definitions: str = ""
    switch: int = 0
    is_detour: bool = False
    is_paused: bool = False
    is_reversing: bool = False
    progress: Progress = Progress()
    trouble: TaskProblem = TaskProblem()
    switched_at: float = 0.0
    advanced_at: float = 0.0
    """This is when the task last began a stage, was resumed or copied more of the existing rows."""
    activity: str = ""
    """This describes the step of the stage FOLLOWING that is taking long."""

    def lag_s(self, now: float) -> float | None:
        """Return the time since the task last advanced, or None if it has ended or waits for its user."""
        if (
            self.stage is Stage.ENDED
            or self.is_paused
            or (self.stage is Stage.REVERSIBLE and not self.is_reversing)
        ):
            return None
        return max(now - (self.advanced_at or self.begun_at), 0.0)

    @property
    def state(self) -> str:
        """Return the state for SHOW TASKS: the outcome if ended, `paused`, `reversing`, or else the stage."""
        if self.stage is Stage.ENDED:
            return self.outcome.value
        if self.is_paused and self.stage is not Stage.CLEANING:
            return "paused"
        return "reversing" if self.is_reversing and self.stage is Stage.REVERSIBLE else self.stage.value


@dataclass(frozen=True, slots=True)
class Shadow:
    """This is one database's state for a resharding task.

    `names` are the task's tables. `tables` are their shadows here, including retained files, and empty if the other
    layout has no rows here. `epoch` is that of the last claim. `is_closed` blocks all use of the tables. `switch` is
    the number of the last switch applied here.
    """

    task: int
    names: tuple[TableKey, ...]
    tables: tuple[Table, ...]
    epoch: int
    is_closed: bool = False
    switch: int = 0


@dataclass(frozen=True, slots=True)
class Resharding:
    """This is a database's whole resharding state.

    `layout` increases whenever tables are closed, opened or switched. `epoch` is the last epoch issued. No shadow is
    created for `dropped_epoch` or an older epoch. `switch` is the highest switch applied here.
    """

    tasks: tuple[Task, ...] = ()
    shadows: tuple[Shadow, ...] = ()
    layout: int = 0
    epoch: int = 0
    dropped_epoch: int = 0
    switch: int = 0
    closed: frozenset[TableKey] = field(init=False, compare=False, repr=False)

    def __post_init__(self) -> None:
        closed = frozenset(name for shadow in self.shadows if shadow.is_closed for name in shadow.names)
        object.__setattr__(self, "closed", closed)

    @property
    def unfinished(self) -> list[Task]:
        """Return the tasks that have not ended."""
        return [task for task in self.tasks if task.stage is not Stage.ENDED]

    def ahead_of(self, task: Task) -> Task | None:
        """Return an older task that a new one must wait for, because it is still copying or has one of its tables."""
        for other in self.unfinished:
            is_copying = other.stage in UNDECIDED and not other.is_paused and not task.wanted.is_bare
            if other.number < task.number and (is_copying or not set(other.names).isdisjoint(task.names)):
                return other
        return None

    def task(self, number: int) -> Task | None:
        """Return the task with this number, or None."""
        return next((task for task in self.tasks if task.number == number), None)

    def shadow(self, task: int) -> Shadow | None:
        """Return the record of the table copies that a resharding task fills in this database, or None."""
        return next((shadow for shadow in self.shadows if shadow.task == task), None)

    def with_task(self, task: Task) -> Resharding:
        """Return a copy with a resharding task added or replaced, and without the oldest finished ones."""
        others = [other for other in self.tasks if other.number != task.number]
        old = [other for other in others if other.stage is Stage.ENDED][:-MAX_ENDED_TASKS]
        tasks = [task, *(other for other in others if other not in old)]
        return replace(self, tasks=tuple(sorted(tasks, key=lambda task: task.number)))

    def with_shadow(self, shadow: Shadow) -> Resharding:
        """Return this state with the record of a resharding task's table copies added or replaced.

        The layout number increases if the tables are thereby blocked, unblocked or switched.
        """
        before = self.shadow(shadow.task)
        is_unchanged = (shadow.is_closed, shadow.switch) == (
            (False, 0) if before is None else (before.is_closed, before.switch)
        )
        others = tuple(other for other in self.shadows if other is not before)
        return replace(self, shadows=(*others, shadow), layout=self.layout + (not is_unchanged))

    def without_shadow(self, task: int, epoch: int) -> Resharding:
        """Return this state without the record of a resharding task's table copies.

        The caller's `epoch` is recorded, so that no coordinator of that epoch or an older one creates them again.
        """
        before = self.shadow(task)
        return replace(
            self,
            shadows=tuple(other for other in self.shadows if other is not before),
            layout=self.layout + (before is not None and before.is_closed),
            dropped_epoch=max(self.dropped_epoch, epoch),
        )
