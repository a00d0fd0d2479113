"""The catalog stores row-level security as these immutable values. `engine/row_security` enforces it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from ..lazy import dataclass
from ..parser.constraints import substitute_columns
from ..types import fold, quote_identifier


@dataclass(frozen=True, slots=True)
class Policy:
    """This is a row-level security policy. Its expressions are in DuckDB's SQL, and empty if omitted."""

    name: str
    command: str
    is_permissive: bool
    roles: tuple[str, ...]
    using: str = ""
    check: str = ""

    @property
    def expressions(self) -> list[str]:
        """Return the SQL of the policy's USING and WITH CHECK conditions, omitting absent ones."""
        return [condition for condition in (self.using, self.check) if condition]


@dataclass(frozen=True, slots=True)
class RowSecurity:
    """This is the row-level security state of a table or view. Its policies apply only while it is enabled."""

    is_enabled: bool = False
    is_forced: bool = False
    """The policies also apply to the owner."""
    is_invoker: bool = False
    """The view reads its tables as the current role, instead of as its owner."""
    policies: tuple[Policy, ...] = ()
    is_barrier: bool = False
    """No expression of the view's reader is evaluated for a row that the view filters out."""

    def find(self, name: str) -> Policy | None:
        """Return the policy of this name, ignoring case, or None."""
        return next((policy for policy in self.policies if fold(policy.name) == fold(name)), None)

    def replacing(self, old: Policy | None, new: Policy | None) -> RowSecurity:
        """Return a copy without the policy `old` and with the policy `new`. Either may be None."""
        kept = [policy for policy in (*self.policies, new) if policy is not None and policy is not old]
        return replace(self, policies=tuple(sorted(kept, key=lambda policy: policy.name)))

    def with_renamed_column(self, old: str, new: str) -> RowSecurity:
        """Return a copy with a column renamed in all policies. DDL has ensured that no subquery names it."""
        names = {old: quote_identifier(new)}
        renamed = (
            replace(
                policy,
                using=substitute_columns(policy.using, names),
                check=substitute_columns(policy.check, names),
            )
            for policy in self.policies
        )
        return replace(self, policies=tuple(renamed))

    def with_role_names(self, names: Mapping[str, str]) -> RowSecurity:
        """Return a copy whose policies' roles are renamed by a mapping. Unmapped roles are left out."""
        renamed = (
            replace(policy, roles=tuple(names[role] for role in policy.roles if role in names))
            for policy in self.policies
        )
        return replace(self, policies=tuple(renamed))
