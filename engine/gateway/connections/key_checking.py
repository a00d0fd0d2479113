"""When the keys that a transaction may have broken are checked: behind its statement, or at COMMIT.

Leaves to others: which these are (`executor/dml/keys/`), and the check itself (`constraints/checks.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import field
from typing import TYPE_CHECKING, Any, Protocol, Self

from ...lazy import dataclass

if TYPE_CHECKING:
    from .transactions import SessionTransactions


class Check(Protocol):
    """That of one key."""

    @property
    def about(self) -> Hashable:
        """What checks have in common that can be one."""

    @property
    def name(self) -> str:
        """That of the constraint."""

    def is_deferred(self, *, told: bool | None) -> bool:
        """Whether it waits for COMMIT. told: what SET CONSTRAINTS has said."""

    def together(self, other: Self) -> Self:
        """A check for both."""

    def outlasting(self, is_affected: Callable[[str], bool]) -> Self | None:
        """The same for rows that are committed by then; None if a table of it, by its name, is affected."""

    def run(self) -> None:
        """Raise IntegrityError if the key does not hold."""


@dataclass(frozen=True, slots=True)
class CheckingState:
    """waiting: the checks that wait for COMMIT, by what they are about.

    modes: by folded name of a constraint, whether SET CONSTRAINTS has deferred it; under the empty name all others.
    """

    waiting: Mapping[Hashable, Check] = field(default_factory=dict)
    modes: Mapping[str, bool] = field(default_factory=dict)

    def defers(self, check: Check) -> bool:
        """Whether a check waits."""
        return check.is_deferred(told=self.modes.get(check.name.lower(), self.modes.get("")))


_AT_FIRST = CheckingState()


@dataclass(slots=True)
class Work:
    """What is left to do for a statement: what its foreign keys do, which may add more; then the checks."""

    actions: deque[Callable[[], None]] = field(default_factory=deque)
    checks: list[Check] = field(default_factory=list)


class KeyChecking:
    """The checks of one session's transactions, one after another. Used by the thread of the session."""

    def __init__(self, transactions: SessionTransactions) -> None:
        self._transactions = transactions
        self._state = _AT_FIRST
        self.work: Work | None = None
        """That of the statement that runs, if it can break a key."""
        self.on_staged: Callable[[Sequence[Any], str], None] | None = None
        """If set, the change that runs is staged with all old values, and this is told its steps and their table."""

    def check(self, checks: Iterable[Check]) -> None:
        """A statement has run: check what cannot wait. Raises errors.Error."""
        for check in checks:
            if not self._state.defers(check):
                check.run()
                continue
            known = self._state.waiting.get(check.about)
            waiting = {**self._state.waiting, check.about: check if known is None else known.together(check)}
            self._state = CheckingState(waiting, self._state.modes)

    def defers(self, check: Check) -> bool:
        """Whether a check would wait."""
        return self._state.defers(check)

    def set_modes(self, names: Iterable[str], *, deferred: bool) -> None:
        """SET CONSTRAINTS: check what need not wait any longer. Raises errors.Error.

        names: folded; none for all.
        """
        modes = {**self._state.modes, **dict.fromkeys(names, deferred)} if names else {"": deferred}
        told = CheckingState(self._state.waiting, modes)
        self._run([check for check in told.waiting.values() if not told.defers(check)])
        self._state = CheckingState(
            {about: one for about, one in told.waiting.items() if told.defers(one)}, modes
        )

    def finish(self) -> None:
        """The transaction is about to commit: check what has waited. Raises errors.Error."""
        if self._state.waiting:
            self._run(list(self._state.waiting.values()))
            self._state = CheckingState(modes=self._state.modes)

    def _run(self, checks: Sequence[Check]) -> None:
        if checks:
            self._transactions.write_sets.spill()
        for check in checks:
            check.run()

    def before_definition(self, is_affected: Callable[[str], bool]) -> None:
        """Check what cannot wait beyond a definition, which may affect tables of some names. Raises errors.Error."""
        waiting: dict[Hashable, Check] = {}
        for about, check in self._state.waiting.items():
            if (later := check.outlasting(is_affected)) is None:
                check.run()
            else:
                waiting[about] = later
        self._state = CheckingState(waiting, self._state.modes)

    def state(self) -> CheckingState:
        """What `restore` takes, for a savepoint."""
        return self._state

    def restore(self, state: CheckingState) -> None:
        """The transaction has gone back to a savepoint."""
        self._state = state

    def clear(self) -> None:
        """The transaction is over."""
        self._state = _AT_FIRST
