"""What a catalog knows of rows that get another place: the tasks that move them, and the shadows that take them.

A task belongs to the home database. A shadow is a table once more, under its own name in other files: of the home
database, or of a group's, whose own catalog names it then. At the switch the two change places.
Leaves to others: the rules (`resharding`), carrying them out (`cluster/resharding`).
"""

from __future__ import annotations

from dataclasses import field, replace
from enum import StrEnum
from typing import TYPE_CHECKING

from ..lazy import dataclass

if TYPE_CHECKING:
    from .model import Table

TableKey = tuple[str, str]
"""The schema and the name of a table, folded."""

ENDED_TASKS = 20
"""So many stay, for whoever asks what became of them."""


class Stage(StrEnum):
    """How far a task is. REVERSIBLE: it has switched, and the old side follows the new one."""

    PLANNING = "planning"
    COPYING = "copying"
    FOLLOWING = "following"
    SWITCHING = "switching"
    REVERSIBLE = "reversible"
    CLEANING = "cleaning"
    ENDED = "ended"


UNDECIDED = (Stage.PLANNING, Stage.COPYING, Stage.FOLLOWING)


class Outcome(StrEnum):
    """What has become of a task."""

    OPEN = "open"
    DONE = "done"
    REVERSED = "reversed"
    CANCELLED = "cancelled"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Layout:
    """Where the rows of tables are that move together: all have one strategy, each for its own key columns.

    groups: for each part of the strategy, the group that has it; none in the home database. group_shards: into how
    many shards a group cuts its rows; 0 for as many as now. is_bare: the tables get their columns and rows only.
    is_rewrite: all shards are copied, even if no row moves.
    """

    tables: tuple[Table, ...] = ()
    groups: tuple[str, ...] = ()
    group_shards: int = 0
    is_bare: bool = False
    is_rewrite: bool = False


@dataclass(frozen=True, slots=True)
class Kept:
    """A shard, or a group, that is not written anew: it gets no rows.

    old, new: its number among the table's before and after. is_trimmed: some rows leave it.
    """

    old: int
    new: int
    is_trimmed: bool


@dataclass(frozen=True, slots=True)
class Progress:
    """rows: those that are to be copied, and their bytes. rows_moved: those of them that get another shard.

    part, row, end: where the copy goes on, as `cluster/resharding/mover.py` counts.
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
class Trouble:
    """The error with which a task has ended, or what keeps it waiting."""

    message: str = ""
    sqlstate: str = ""
    hint: str = ""


@dataclass(frozen=True, slots=True)
class Task:
    """A change of layout. Moments are in seconds since 1970, and 0 until they have come.

    names: of its tables. clause: what they are to be, for people. target: what the shadows are: `wanted`, a detour on
    the way there, or behind the switch the layout of before. groups: all that may have shadows for it. definitions: a
    digest of those with which the shadows were made. switch: the number of the last one that was decided for it.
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
    kept: tuple[Kept, ...] = ()
    groups: tuple[str, ...] = ()
    definitions: str = ""
    switch: int = 0
    is_detour: bool = False
    is_paused: bool = False
    is_reversing: bool = False
    progress: Progress = Progress()
    trouble: Trouble = Trouble()
    switched_at: float = 0.0

    @property
    def state(self) -> str:
        """How it stands, for people."""
        if self.stage is Stage.ENDED:
            return self.outcome.value
        if self.is_paused and self.stage is not Stage.CLEANING:
            return "paused"
        return "reversing" if self.is_reversing and self.stage is Stage.REVERSIBLE else self.stage.value


@dataclass(frozen=True, slots=True)
class Shadow:
    """What one database has for a task.

    names: of the task's tables. tables: their other side here, with the files that are kept; none if that has no rows
    here. epoch: of the last claim. is_closed: nobody may use the tables. switch: the number of the last one made here.
    """

    task: int
    names: tuple[TableKey, ...]
    tables: tuple[Table, ...]
    epoch: int
    is_closed: bool = False
    switch: int = 0


@dataclass(frozen=True, slots=True)
class Resharding:
    """All of it.

    layout: grows whenever tables are closed, opened or switched. epoch: the last one that was given. dropped_epoch:
    no shadow is made for this one or an older one. switch: the highest that was made here.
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
        """The tasks that still have something to do."""
        return [task for task in self.tasks if task.stage is not Stage.ENDED]

    def task(self, number: int) -> Task | None:
        """The one of this number."""
        return next((task for task in self.tasks if task.number == number), None)

    def shadow(self, task: int) -> Shadow | None:
        """That of a task."""
        return next((shadow for shadow in self.shadows if shadow.task == task), None)

    def with_task(self, task: Task) -> Resharding:
        """With a task added, or in the place of the one of its number; without those that have ended long ago."""
        others = [other for other in self.tasks if other.number != task.number]
        old = [other for other in others if other.stage is Stage.ENDED][:-ENDED_TASKS]
        tasks = [task, *(other for other in others if other not in old)]
        return replace(self, tasks=tuple(sorted(tasks, key=lambda one: one.number)))

    def with_shadow(self, shadow: Shadow) -> Resharding:
        """With a shadow added, or in the place of that of its task."""
        before = self.shadow(shadow.task)
        is_as_before = (shadow.is_closed, shadow.switch) == (
            (False, 0) if before is None else (before.is_closed, before.switch)
        )
        others = tuple(other for other in self.shadows if other is not before)
        return replace(self, shadows=(*others, shadow), layout=self.layout + (not is_as_before))

    def without_shadow(self, task: int, epoch: int) -> Resharding:
        """Without that of a task, if there is one. epoch: of who drops it."""
        before = self.shadow(task)
        return replace(
            self,
            shadows=tuple(other for other in self.shadows if other is not before),
            layout=self.layout + (before is not None and before.is_closed),
            dropped_epoch=max(self.dropped_epoch, epoch),
        )
