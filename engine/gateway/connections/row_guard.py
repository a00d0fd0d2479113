"""A `RowGuard` holds the row-level security conditions for a statement's writes to one table.

`engine/row_security` makes it, and `dml/policy_checks.py` applies it. A guarded write is always staged.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class Check:
    """A row that does not meet this condition is an error, which names the policy if it is restrictive."""

    sql: str
    policy: str


_Checks = Mapping[str, tuple[Check, ...]]


@dataclass(frozen=True, slots=True)
class RowGuard:
    """The conditions of a guard refer to its table by the unqualified name."""

    filters: Mapping[str, str]
    """These select the rows that a write sees, by verb. A filter is empty if the statement's WHERE includes it."""
    old_rows: _Checks
    """These checks apply to the rows that a MERGE or an upsert has matched, by action."""
    new_rows: _Checks

    @property
    def text(self) -> str:
        """Return all conditions as one text, for finding the tables that they read."""
        checks = (check.sql for some in (*self.old_rows.values(), *self.new_rows.values()) for check in some)
        return " ".join((*self.filters.values(), *checks))

    def mapped(self, change: Callable[[str], str]) -> RowGuard:
        """Return a copy of the guard with a function applied to the SQL of each condition."""

        def changed(checks: _Checks) -> _Checks:
            return {
                key: tuple(Check(change(check.sql), check.policy) for check in some)
                for key, some in checks.items()
            }

        filters = {verb: change(sql) for verb, sql in self.filters.items()}
        return RowGuard(filters, changed(self.old_rows), changed(self.new_rows))
