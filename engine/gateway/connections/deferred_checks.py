"""Schedules a transaction's key constraint checks, for the end of the statement or for COMMIT.

`dml/keys/` decides which checks are needed, and `constraints/checks.py` implements them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import field
from typing import Any, Protocol, Self

from ...lazy import dataclass
from ...types import fold


class Check(Protocol):
    """A `Check` verifies one unique or foreign key constraint."""

    @property
    def about(self) -> Hashable:
        """Return a key that is equal for checks that can be merged."""

    @property
    def name(self) -> str:
        """Return the name of the constraint."""

    def is_deferred(self, *, requested: bool | None) -> bool:
        """Return whether the check is deferred until COMMIT, given the mode from SET CONSTRAINTS, if any."""

    def together(self, other: Self) -> Self:
        """Return one check that covers this one and `other`."""

    def deferred_past_ddl(self, is_affected: Callable[[str], bool]) -> Self | None:
        """Adapt the check to run after DDL has committed its rows. Return None if that DDL affects its tables."""

    def run(self) -> None:
        """Raise IntegrityError if the constraint is violated."""


@dataclass(frozen=True, slots=True)
class DeferredChecks:
    """This is the state of a transaction's deferred constraints.

    `waiting` has the checks that are deferred until COMMIT, by merge key. `modes` maps folded constraint names to
    whether SET CONSTRAINTS has deferred them, where the empty name stands for all others.
    """

    waiting: Mapping[Hashable, Check] = field(default_factory=dict)
    modes: Mapping[str, bool] = field(default_factory=dict)

    def defers(self, check: Check) -> bool:
        """Return whether a constraint check waits until COMMIT under these SET CONSTRAINTS modes."""
        return check.is_deferred(requested=self.modes.get(fold(check.name), self.modes.get("")))


_INITIAL_STATE = DeferredChecks()


@dataclass(slots=True)
class PendingKeyWork:
    """This is a statement's pending work: first its foreign key actions, which may add more, and then its checks."""

    actions: deque[Callable[[], None]] = field(default_factory=deque)
    checks: list[Check] = field(default_factory=list)


class CheckScheduler:
    """This class runs or defers the checks of one session's transactions. Only the session's thread uses it."""

    def __init__(self, spill: Callable[[], None]) -> None:
        self._spill = spill
        self._state = _INITIAL_STATE
        self.work: PendingKeyWork | None = None
        """This is the pending work of the running statement, if it can violate a key."""
        self.on_staged: Callable[[Sequence[Any], str], None] | None = None
        """If this is set, the running write is staged with all old values, and this receives its steps and table."""

    def check(self, checks: Iterable[Check]) -> None:
        """Run a finished statement's immediate checks, and queue its deferred ones. Raises errors.Error."""
        for check in checks:
            if not self._state.defers(check):
                check.run()
                continue
            known = self._state.waiting.get(check.about)
            waiting = {**self._state.waiting, check.about: check if known is None else known.together(check)}
            self._state = DeferredChecks(waiting, self._state.modes)

    def defers(self, check: Check) -> bool:
        """Return whether a constraint check would wait until COMMIT under the current SET CONSTRAINTS modes."""
        return self._state.defers(check)

    def set_modes(self, names: Iterable[str], *, deferred: bool) -> None:
        """Apply SET CONSTRAINTS, and run the checks that are no longer deferred. Raises errors.Error.

        `names` are folded. If there are none, the mode applies to all constraints.
        """
        modes = {**self._state.modes, **dict.fromkeys(names, deferred)} if names else {"": deferred}
        requested = DeferredChecks(self._state.waiting, modes)
        self._run([check for check in requested.waiting.values() if not requested.defers(check)])
        self._state = DeferredChecks(
            {merge_key: check for merge_key, check in requested.waiting.items() if requested.defers(check)},
            modes,
        )

    def finish(self) -> None:
        """Run the deferred checks before the transaction commits. Raises errors.Error."""
        if self._state.waiting:
            self._run(list(self._state.waiting.values()))
            self._state = DeferredChecks(modes=self._state.modes)

    def _run(self, checks: Sequence[Check]) -> None:
        """Run constraint checks, after spilling the write sets into DuckDB so that the checks see those rows."""
        if checks:
            self._spill()
        for check in checks:
            check.run()

    def before_ddl(self, is_affected: Callable[[str], bool]) -> None:
        """Run the deferred checks on the tables that upcoming DDL may affect. Raises errors.Error."""
        waiting: dict[Hashable, Check] = {}
        for merge_key, check in self._state.waiting.items():
            if (later := check.deferred_past_ddl(is_affected)) is None:
                check.run()
            else:
                waiting[merge_key] = later
        self._state = DeferredChecks(waiting, self._state.modes)

    def state(self) -> DeferredChecks:
        """Return the deferred checks and SET CONSTRAINTS modes, for a savepoint to `restore` later."""
        return self._state

    def restore(self, state: DeferredChecks) -> None:
        """Reset the deferred checks and SET CONSTRAINTS modes to those of a savepoint."""
        self._state = state

    def clear(self) -> None:
        """Discard the deferred checks and SET CONSTRAINTS modes at the end of the transaction."""
        self._state = _INITIAL_STATE
