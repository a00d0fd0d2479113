"""A principal is the subject of a privilege check: a role, or an anonymous client if there are no users."""

from __future__ import annotations

from typing import Protocol

from ..lazy import dataclass
from .privileges import Privilege, TablePrivilege
from .roles import Access, Object

FILE_PRIVILEGES = frozenset({Privilege.READ_FILES, Privilege.WRITE_FILES, Privilege.LOAD_EXTENSIONS})


class Principal(Protocol):
    """A `Principal` answers which privileges a statement's user has."""

    @property
    def name(self) -> str:
        """Return the role's name, which is empty for an anonymous client."""
        ...

    @property
    def identity(self) -> str:
        """Return the role's unique identity, which is empty for an anonymous client."""
        ...

    def may(self, right: Privilege) -> bool:
        """Return whether the principal has a system privilege."""
        ...

    def has_table_privilege(self, target: Object, privilege: TablePrivilege) -> bool:
        """Return whether the principal has a privilege on a table, view or sequence."""
        ...

    def owns(self, target: Object) -> bool:
        """Return whether the principal may act as the owner of an object."""
        ...


@dataclass(frozen=True, slots=True)
class RolePrincipal:
    """This principal is a role. `allows_files` means that the server grants the file privileges to everyone."""

    access: Access
    name: str
    allows_files: bool = False

    @property
    def identity(self) -> str:
        """Return the role's unique identity, which a later role of the same name does not share."""
        return self.access.role(self.name).identity

    def may(self, right: Privilege) -> bool:
        """Return whether the role has a system privilege, or the server grants it to everyone."""
        return (self.allows_files and right in FILE_PRIVILEGES) or self.access.may(self.name, right)

    def has_table_privilege(self, target: Object, privilege: TablePrivilege) -> bool:
        """Return whether the role has a privilege on a table, view or sequence."""
        return self.access.has_table_privilege(self.name, target, privilege)

    def owns(self, target: Object) -> bool:
        """Return whether the role is a superuser, the object's owner, or inherits from the owner."""
        return self.access.owns(self.name, target)


@dataclass(frozen=True, slots=True)
class AnonymousPrincipal:
    """A remote client of a database without users may do everything except access files and load extensions."""

    name: str = ""
    identity: str = ""

    def may(self, right: Privilege) -> bool:
        """Return True for every system privilege except those for files and extensions."""
        return right not in FILE_PRIVILEGES

    def has_table_privilege(self, target: Object, privilege: TablePrivilege) -> bool:  # noqa: ARG002  (as in Principal)
        """Return True, because an anonymous client has every privilege on every object."""
        return True

    def owns(self, target: Object) -> bool:  # noqa: ARG002  (as in Principal)
        """Return True, because an anonymous client may act as the owner of every object."""
        return True
