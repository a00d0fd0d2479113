"""For whom a statement is checked: a role, or anybody where there are no users."""

from __future__ import annotations

from typing import Protocol

from ..lazy import dataclass
from .rights import Right, TableRight
from .roles import Access, Object

FILE_RIGHTS = frozenset({Right.READ_FILES, Right.WRITE_FILES, Right.LOAD_EXTENSIONS})


class Principal(Protocol):
    """Who may do what."""

    @property
    def name(self) -> str:
        """Its role; empty for anybody."""
        ...

    @property
    def identity(self) -> str:
        """That of its role, which no other one of the name has; empty for anybody."""
        ...

    def may(self, right: Right) -> bool:
        """Whether it has a right on the system."""
        ...

    def may_on(self, target: Object, right: TableRight) -> bool:
        """Whether it has a right on a table, view or sequence."""
        ...

    def owns(self, target: Object) -> bool:
        """Whether it may do with an object what its owner may."""
        ...


@dataclass(frozen=True, slots=True)
class RolePrincipal:
    """A role. allows_files: whether the server gives the rights on files to all."""

    access: Access
    name: str
    allows_files: bool = False

    @property
    def identity(self) -> str:
        """That of the role."""
        return self.access.role(self.name).identity

    def may(self, right: Right) -> bool:
        """Whether it has a right on the system."""
        return (self.allows_files and right in FILE_RIGHTS) or self.access.may(self.name, right)

    def may_on(self, target: Object, right: TableRight) -> bool:
        """Whether it has a right on a table, view or sequence."""
        return self.access.may_on(self.name, target, right)

    def owns(self, target: Object) -> bool:
        """Whether it may do with an object what its owner may."""
        return self.access.owns(self.name, target)


@dataclass(frozen=True, slots=True)
class Anybody:
    """A remote client of a database without users: everything, but no files and no foreign code."""

    name: str = ""
    identity: str = ""

    def may(self, right: Right) -> bool:
        """Whether it has a right on the system."""
        return right not in FILE_RIGHTS

    def may_on(self, target: Object, right: TableRight) -> bool:  # noqa: ARG002  (as in Principal)
        """It has every right on every table."""
        return True

    def owns(self, target: Object) -> bool:  # noqa: ARG002  (as in Principal)
        """Everything is everybody's."""
        return True
