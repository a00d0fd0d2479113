"""`db.access`: users and roles, what they may do, what they have done.

Promises: a password is not in any statement that this sends: its verifier is. Leaves to others: what the statements do
(`commands/ddl/roles.py`), log-ins (`gateway/services/access_control.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from datetime import datetime
from typing import Any

from ..access.rights import Right, TableRight
from ..access.verifiers import Verifier
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..types import Parameters, quote_identifier, quote_string
from .sharding import Name, quoted_name
from .system_tables.registry import LISTS

PUBLIC = "PUBLIC"
"""The grantee that stands for everybody."""


@dataclass(frozen=True, slots=True)
class UserInfo:
    """A row of `duckraft.users`. connection_limit: None for any number. valid_until: None for ever.

    settings: each as `name=value`.
    """

    user_name: str
    can_login: bool
    is_superuser: bool
    has_password: bool
    connection_limit: int | None
    valid_until: datetime | None
    member_of: list[str]
    system_rights: list[str]
    settings: list[str] = field(default_factory=list)
    statement_limit_ms: int | None = None
    concurrency_limit: int | None = None
    priority: str | None = None


@dataclass(frozen=True, slots=True)
class GrantInfo:
    """A row of `duckraft.grants`. object_kind: `SYSTEM`, `RELATION`, `SCHEMA`, `MACRO` or `TYPE`."""

    grantee: str
    granted: str
    object_kind: str
    object_schema: str | None
    object_name: str | None


@dataclass(frozen=True, slots=True)
class AuditEntry:
    """A row of `duckraft.audit`. outcome: an SQLSTATE, `00000` for success."""

    happened_at: datetime
    event: str
    user_name: str | None
    protocol: str | None
    address: str | None
    application: str | None
    session: str | None
    statement: str | None
    outcome: str


class Access:
    """Users, roles and rights. execute: runs a statement."""

    def __init__(self, gateway: Gateway, execute: Callable[[str, Parameters], Result]) -> None:
        self._gateway = gateway
        self._execute = execute

    def users(self) -> list[UserInfo]:
        """The users and roles, by name."""
        return [UserInfo(*row) for row in LISTS["users"].contents(self._gateway)]

    def grants(self) -> list[GrantInfo]:
        """What roles may do, and what they own."""
        return [GrantInfo(*row) for row in LISTS["grants"].contents(self._gateway)]

    def audit(self) -> list[AuditEntry]:
        """The last entries of the audit log, the oldest first."""
        return [AuditEntry(*row) for row in LISTS["audit"].contents(self._gateway)]

    def create_user(
        self,
        name: str,
        password: str | None = None,
        *,
        superuser: bool = False,
        connection_limit: int | None = None,
        valid_until: datetime | None = None,
        in_roles: Sequence[str] = (),
    ) -> UserInfo:
        """Make a user who can log in.

        password: or a verifier; None, or an empty one, for a user who cannot log in by one.
        Raises ProgrammingError: 42710 if there is a role of this name, 42939 for a reserved one.
        """
        options = [*_password(password), *(["SUPERUSER"] if superuser else [])]
        if connection_limit is not None:
            options.append(f"CONNECTION LIMIT {connection_limit:d}")
        if valid_until is not None:
            options.append(f"VALID UNTIL {quote_string(valid_until.isoformat())}")
        if in_roles:
            options.append(f"IN ROLE {_names(in_roles)}")
        self._execute(f"CREATE USER {quote_identifier(name)} {' '.join(options)}", None)
        return self._user(name)

    def create_role(self, name: str) -> UserInfo:
        """Make a role that others can be members of. Raises ProgrammingError, as `create_user`."""
        self._execute(f"CREATE ROLE {quote_identifier(name)}", None)
        return self._user(name)

    def set_password(self, name: str, password: str | None) -> None:
        """Give a user another password; none for None or an empty one.

        Raises ProgrammingError (42704) if there is no such user.
        """
        options = _password(password) or ["PASSWORD NULL"]
        self._execute(f"ALTER USER {quote_identifier(name)} {options[0]}", None)

    def drop_user(self, name: str, *, if_exists: bool = False) -> None:
        """Take a user or a role away. Raises ProgrammingError: 42704 if there is none, 2BP01 if it owns something."""
        self._execute(f"DROP USER {'IF EXISTS ' if if_exists else ''}{quote_identifier(name)}", None)

    def grant(
        self,
        rights: Sequence[Right | TableRight | str] | Right | TableRight | str,
        to: str,
        on: Name | None = None,
    ) -> None:
        """Give rights on a table or view (`on`) or, without it, on the system, to a role or `PUBLIC`.

        Raises ProgrammingError: 0LP01 for a right that there is not, 42704 for a role, 42P01 for a table.
        """
        self._execute(f"GRANT {_rights(rights)} ON {_target(on)} TO {_role(to)}", None)

    def revoke(
        self,
        rights: Sequence[Right | TableRight | str] | Right | TableRight | str,
        role: str,
        on: Name | None = None,
    ) -> None:
        """Take rights back. Raises what `grant` raises."""
        self._execute(f"REVOKE {_rights(rights)} ON {_target(on)} FROM {_role(role)}", None)

    def add_member(self, role: str, member: str) -> None:
        """Let a role have the rights of another. Raises ProgrammingError: 42704, or 0LP01 for a circle."""
        self._execute(f"GRANT {quote_identifier(role)} TO {quote_identifier(member)}", None)

    def remove_member(self, role: str, member: str) -> None:
        """End that. Raises ProgrammingError (42704)."""
        self._execute(f"REVOKE {quote_identifier(role)} FROM {quote_identifier(member)}", None)

    def _user(self, name: str) -> UserInfo:
        return next(user for user in self.users() if user.user_name == name.lower())


def _password(password: str | None) -> list[str]:
    if not password:  # An empty one is none, as in the statements.
        return []
    verifier = Verifier.parse(password) or Verifier.of(password)
    return [f"PASSWORD {quote_string(str(verifier))}"]


def _rights(rights: Any) -> str:
    """Rights have no quotes in GRANT: the parser knows them, and refuses others."""
    return str(rights) if isinstance(rights, str) else ", ".join(map(str, rights))


def _target(on: Name | None) -> str:
    return "SYSTEM" if on is None else f"TABLE {quoted_name(on)}"


def _role(name: str) -> str:
    return PUBLIC if name.upper() == PUBLIC else quote_identifier(name)


def _names(names: Sequence[str]) -> str:
    return ", ".join(map(quote_identifier, names))
