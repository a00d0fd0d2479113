"""Each savepoint of a transaction records the position of each shard's writer.

DuckDB has no savepoints. To roll back to one, each writer discards its later operations, restarts its DuckDB
transaction, and replays the rest (`transactions.py`). Locks taken since the savepoint are retained.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from ...errors import ProgrammingError
from ...lazy import dataclass
from .deferred_checks import DeferredChecks


@dataclass(frozen=True, slots=True)
class Savepoint:
    """A `Savepoint` captures the state of a transaction.

    `marks` has the operation count of each shard's writer, and `level` the number of DDL levels (`session_ddl.py`).
    `undo_mark` is the position in `UndoLog`, and `checks` is the state of the deferred checks.
    """

    name: str
    marks: Mapping[int, int]
    level: int
    undo_mark: int
    checks: DeferredChecks


class Savepoints:
    """This is a transaction's stack of savepoints. A repeated name refers to its latest savepoint."""

    def __init__(self) -> None:
        self._stack: list[Savepoint] = []

    def __bool__(self) -> bool:
        return bool(self._stack)

    @property
    def names(self) -> tuple[str, ...]:
        """Return the names of the savepoints, oldest first."""
        return tuple(savepoint.name for savepoint in self._stack)

    def has_at(self, level: int) -> bool:
        """Return whether a savepoint was created when the transaction had exactly `level` undo points for its DDL."""
        return any(savepoint.level == level for savepoint in self._stack)

    def add(self, savepoint: Savepoint) -> None:
        """Push a new savepoint."""
        self._stack.append(savepoint)

    def release(self, name: str) -> None:
        """Remove a savepoint and all later ones. Raises ProgrammingError if it does not exist."""
        del self._stack[self._find(name) :]

    def go_back(self, name: str) -> Savepoint:
        """Return a savepoint, and remove all later ones. Raises ProgrammingError if it does not exist."""
        at = self._find(name)
        del self._stack[at + 1 :]
        return self._stack[at]

    def change_checks(self, change: Callable[[DeferredChecks], DeferredChecks]) -> None:
        """Apply a function to the deferred checks of every savepoint."""
        self._stack = [replace(savepoint, checks=change(savepoint.checks)) for savepoint in self._stack]

    def clear(self) -> None:
        """Remove all savepoints at the end of the transaction."""
        self._stack.clear()

    def _find(self, name: str) -> int:
        """Return the stack index of the latest savepoint of this name. Raises ProgrammingError (3B001)."""
        for at in reversed(range(len(self._stack))):
            if self._stack[at].name == name:
                return at
        raise ProgrammingError(
            f'savepoint "{name}" does not exist',
            sqlstate="3B001",
            hint="Use ROLLBACK to end the whole transaction.",
        )
