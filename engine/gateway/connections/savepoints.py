"""Savepoints of one transaction: how far each shard's writer had come at each of them.

DuckDB has no savepoints. Going back to one means that each writer forgets what it has recorded since, begins anew and
makes the rest again. Locks that were taken since are kept.
Leaves to others: doing that (`transactions.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from ...errors import ProgrammingError
from ...lazy import dataclass
from .key_checking import CheckingState


@dataclass(frozen=True, slots=True)
class Savepoint:
    """marks: by shard, how many operations its writer had recorded. level: how many the transaction had begun by then
    (`defining.py`), beside: the mark of `Beside`.
    checks: the state of those that wait for COMMIT."""

    name: str
    marks: Mapping[int, int]
    level: int
    beside: int
    checks: CheckingState


class Savepoints:
    """In the order in which they were made. Names may come again: the last one of a name is meant."""

    def __init__(self) -> None:
        self._made: list[Savepoint] = []

    def __bool__(self) -> bool:
        """Whether there are any."""
        return bool(self._made)

    @property
    def names(self) -> tuple[str, ...]:
        """Theirs, in order."""
        return tuple(one.name for one in self._made)

    def has_at(self, level: int) -> bool:
        """Whether one was made at this level."""
        return any(one.level == level for one in self._made)

    def add(self, savepoint: Savepoint) -> None:
        """A new one."""
        self._made.append(savepoint)

    def release(self, name: str) -> None:
        """Forget it, and those after it. Raises ProgrammingError if there is none of this name."""
        del self._made[self._find(name) :]

    def go_back(self, name: str) -> Savepoint:
        """Forget those after it. Raises ProgrammingError if there is none of this name."""
        at = self._find(name)
        del self._made[at + 1 :]
        return self._made[at]

    def change_checks(self, change: Callable[[CheckingState], CheckingState]) -> None:
        """Replace the checks of each."""
        self._made = [replace(one, checks=change(one.checks)) for one in self._made]

    def clear(self) -> None:
        """The transaction is over."""
        self._made.clear()

    def _find(self, name: str) -> int:
        for at in reversed(range(len(self._made))):
            if self._made[at].name == name:
                return at
        raise ProgrammingError(
            f'savepoint "{name}" does not exist',
            sqlstate="3B001",
            hint="Use ROLLBACK to end the whole transaction.",
        )
