"""A session records what it has created on its own DuckDB connection: tables, views, macros and frames."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ..transactions.transaction import Transaction


class TemporaryObjects:
    """Only the session's thread changes its `TemporaryObjects`. All names are folded."""

    def __init__(self) -> None:
        self.names: frozenset[str] = frozenset()
        """These are the temporary tables and views."""
        self.definitions: dict[str, str] = {}
        """This has DuckDB's CREATE TABLE for each of them that is a table."""
        self.frames: dict[str, bool] = {}
        """This says for each of them that is a data frame whether it can be read again."""
        self.on_commit: dict[str, tuple[str, Transaction | None]] = {}
        """This maps a table to its ON COMMIT action and the last transaction in which it was seen."""
        self.recorded_in: Transaction | None = None
        """This transaction was open when the names were last recorded, and may yet be rolled back."""
        self.has_macros = False
        """This is true once the session has created macros, which no other session knows."""
        self.revision = 0
        """This rises with each DDL statement of the session, and at the end of a transaction that had one."""
        self._has_state = self._has_seed = False

    @property
    def has_state(self) -> bool:
        """Return whether the session's DuckDB connection may have state that a new one would lack."""
        return self._has_state or bool(self.frames)

    @property
    def may_affect_statements(self) -> bool:
        """Return whether a statement may mean something else in this session, or needs some work before it."""
        return bool(self._has_state or self.names or self.frames or self.on_commit or self.recorded_in)

    def note_object(self) -> None:
        """Record that the connection gets a temporary object."""
        self._has_state = True

    def note_seed(self) -> None:
        """Record that the connection gets a random seed, which nothing can remove."""
        self._has_state = self._has_seed = True

    def note_all_dropped(self) -> None:
        """Record that the connection has no temporary objects any more, so that it is as fast as a new one."""
        self._has_state, self.has_macros = self._has_seed, False

    def note_macro(self) -> None:
        """Record that the session has created a temporary macro."""
        self.has_macros = True

    def record(self, names: frozenset[str], transaction: Transaction | None) -> None:
        """Replace the names by those that the connection has now, in the open transaction if there is one."""
        self.names, self.recorded_in = names, transaction

    def add_frame(self, name: str, transaction: Transaction | None, *, is_repeatable: bool) -> None:
        """Record a view over a data frame."""
        self.frames[name] = is_repeatable
        self.record(self.names | {name}, transaction)

    def remove_frame(self, name: str, transaction: Transaction | None) -> None:
        """Forget a view over a data frame."""
        self.frames.pop(name, None)
        self.record(self.names - {name}, transaction)

    def set_action(self, name: str, action: str | None, transaction: Transaction | None) -> None:
        """Record the statement that a table needs after this transaction, or that it needs none."""
        if action is None:
            self.on_commit.pop(name, None)
        else:
            self.on_commit[name] = action, transaction

    def lose(self) -> bool:
        """Forget what a restart of DuckDB has destroyed, and return whether that was more than data frames."""
        had_any = bool(self.names - self.frames.keys() or self.has_macros)
        self.names, self.on_commit, self.recorded_in, self.has_macros = frozenset(), {}, None, False
        return had_any
