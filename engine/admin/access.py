"""`db.access` manages users, roles and privileges, and reads the audit log.

The statements that it sends contain verifiers, never passwords. `ddl/roles.py` executes them, and
`gateway/services/access_control.py` handles logins.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from datetime import datetime
from typing import Any

from ..access.privileges import Privilege, TablePrivilege
from ..access.verifiers import Verifier
from ..errors import ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..parser.lexer import significant
from ..types import Parameters, quote_identifier, quote_string
from .sharding import Name, quoted_name
from .system_tables.registry import LISTS

PUBLIC = "PUBLIC"
"""This grantee stands for all roles."""


@dataclass(frozen=True, slots=True)
class UserInfo:
    """This is a row of `duckraft.users`.

    `connection_limit` and `valid_until` are None if unlimited. Each item of `settings` has the form `name=value`.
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
    """This is a row of `duckraft.grants`. `object_kind` is `SYSTEM`, `RELATION`, `SCHEMA`, `MACRO` or `TYPE`."""

    grantee: str
    granted: str
    object_kind: str
    object_schema: str | None
    object_name: str | None


@dataclass(frozen=True, slots=True)
class AuditEntry:
    """This is a row of `duckraft.audit`. `outcome` is an SQLSTATE, `00000` for success."""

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
    """This API manages users, roles and privileges by running statements through `execute`."""

    def __init__(self, gateway: Gateway, execute: Callable[[str, Parameters], Result]) -> None:
        self._gateway = gateway
        self._execute = execute

    def users(self) -> list[UserInfo]:
        """Return the users and roles, sorted by name."""
        return [UserInfo(*row) for row in LISTS["users"].contents(self._gateway)]

    def grants(self) -> list[GrantInfo]:
        """Return the privileges and owned objects of all roles."""
        return [GrantInfo(*row) for row in LISTS["grants"].contents(self._gateway)]

    def audit(self) -> list[AuditEntry]:
        """Return the recent audit log entries, oldest first."""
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
        """Create a role that can log in.

        `password` may also be a verifier. If it is None or empty, the user cannot log in by password. Raises
        ProgrammingError: 42710 if the role exists, 42939 for a reserved name.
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
        """Create and return a role that cannot log in. Raises ProgrammingError if the name is taken or reserved."""
        self._execute(f"CREATE ROLE {quote_identifier(name)}", None)
        return self._user(name)

    def set_password(self, name: str, password: str | None) -> None:
        """Change a user's password. None or an empty string removes it.

        Raises ProgrammingError (42704) if there is no such user.
        """
        options = _password(password) or ["PASSWORD NULL"]
        self._execute(f"ALTER USER {quote_identifier(name)} {options[0]}", None)

    def drop_user(self, name: str, *, if_exists: bool = False) -> None:
        """Drop a user or role. Raises ProgrammingError: 42704 if it does not exist, 2BP01 if it owns objects."""
        self._execute(f"DROP USER {'IF EXISTS ' if if_exists else ''}{quote_identifier(name)}", None)

    def grant(
        self,
        rights: Sequence[Privilege | TablePrivilege | str] | Privilege | TablePrivilege | str,
        to: str,
        on: Name | None = None,
    ) -> None:
        """Grant privileges to a role or `PUBLIC`, on the table or view `on`, or on the system if `on` is None.

        Raises ProgrammingError for an unknown privilege (0LP01), role (42704) or table (42P01).
        """
        self._execute(f"GRANT {_privilege_list(rights)} ON {_target(on)} TO {_role(to)}", None)

    def revoke(
        self,
        rights: Sequence[Privilege | TablePrivilege | str] | Privilege | TablePrivilege | str,
        role: str,
        on: Name | None = None,
    ) -> None:
        """Revoke a role's privileges on the table or view `on`, or on the system if `on` is None.

        Raises ProgrammingError for an unknown privilege (0LP01), role (42704) or table (42P01).
        """
        self._execute(f"REVOKE {_privilege_list(rights)} ON {_target(on)} FROM {_role(role)}", None)

    def add_member(self, role: str, member: str) -> None:
        """Grant `role` to `member`. Raises ProgrammingError: 42704 for an unknown role, 0LP01 for a cycle."""
        self._execute(f"GRANT {quote_identifier(role)} TO {quote_identifier(member)}", None)

    def remove_member(self, role: str, member: str) -> None:
        """Revoke `role` from `member`. Raises ProgrammingError (42704)."""
        self._execute(f"REVOKE {quote_identifier(role)} FROM {quote_identifier(member)}", None)

    def _user(self, name: str) -> UserInfo:
        """Return the row of `duckraft.users` for a role that is known to exist."""
        return next(user for user in self.users() if user.user_name == name.lower())


def _password(password: str | None) -> list[str]:
    """Return a list with the PASSWORD clause, which holds a verifier, or an empty list for no password."""
    if not password:  # An empty password means no password, as in SQL.
        return []
    verifier = Verifier.parse(password) or Verifier.of(password)
    return [f"PASSWORD {quote_string(str(verifier))}"]


def _privilege_list(rights: Any) -> str:
    """Format privileges for GRANT. They cannot be quoted, so a text that could end the list is refused."""
    listed = str(rights) if isinstance(rights, str) else ", ".join(map(str, rights))
    if any(lexeme.upper in ("ON", "TO", "FROM") for lexeme in significant(listed)):
        raise ProgrammingError(f'invalid list of privileges: "{listed}"', sqlstate="42601")
    return listed


def _target(on: Name | None) -> str:
    """Return the SQL after ON in a GRANT: TABLE with the quoted name, or SYSTEM for None."""
    return "SYSTEM" if on is None else f"TABLE {quoted_name(on)}"


def _role(name: str) -> str:
    """Return a grantee as SQL: the keyword PUBLIC, or a quoted role name."""
    return PUBLIC if name.upper() == PUBLIC else quote_identifier(name)


def _names(names: Sequence[str]) -> str:
    """Return names as a comma-separated list of quoted identifiers."""
    return ", ".join(map(quote_identifier, names))
