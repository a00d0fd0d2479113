"""`database.access` manages logins, roles and auditing.

A role change applies to the next statement of every session. A login attempt does not reveal whether a user exists.

Other modules handle the login exchange (`proxy/authentication.py`), the privileges that a statement needs
(`executor/privileges/permission.py`), and role DDL (`ddl/roles.py`).
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import cached_property
from threading import Lock
from typing import TYPE_CHECKING, Protocol

from ...access import file_guard
from ...access.audit import AuditLog
from ...access.principal import RolePrincipal
from ...access.privileges import Privilege
from ...access.roles import COLUMN, NO_USER, PUBLIC, RELATION, Access, Role
from ...access.visibility import VISIBLE_ROLES, sees_all_roles, visible_roles
from ...adapter import duck
from ...catalog.model import Catalog
from ...errors import OperationalError, ProgrammingError, QueryCanceledError
from ...lazy import dataclass
from ...parser.session_functions import CURRENT_USER, SESSION_USER
from ..admission.policy import Quota
from .sessions import Client

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from ...access.verifiers import Verifier
    from ...catalog.catalogs import Catalogs
    from ...disk.directory import DataDirectory
    from .cluster import Cluster
    from .sessions import Sessions

EMBEDDED = "embedded"
"""This protocol identifies the embedding program, which has all privileges."""


JOBS = "jobs"
"""This is the protocol of TTLs and scheduled refreshes, which run as the table's owner."""

_SESSION_COUNT_TIMEOUT_S = 1.0
"""A login waits at most this long for other nodes to report a role's session count."""
LOGIN_REVOKED = "terminating connection because its user was dropped or renamed, or can no longer log in"


@dataclass(frozen=True, slots=True)
class _Limits:
    """These are a client's effective limits.

    `statement_s` is its STATEMENT LIMIT, and `writes` is true if it may write or create any table.
    """

    statement_s: float | None
    writes: bool
    quota: Quota
    memberships: frozenset[str]
    locked_settings: dict[str, str]


class AccessControlHost(Protocol):
    """This protocol is the part of the gateway that access control uses."""

    catalogs: Catalogs
    cluster: Cluster | None
    directory: DataDirectory | None
    restart_hooks: list[Callable[[], None]]
    sessions: Sessions

    @property
    def write_lock(self) -> AbstractContextManager[object]:
        """Return the lock that is held while the catalog changes."""

    def internal_connection(self) -> AbstractContextManager[duck.Connection]:
        """Borrow a connection that belongs to no session."""


class AccessControl:
    """`AccessControl` manages a database's logins and roles. The gateway creates it, and it is thread-safe.

    `allow_files` lets remote users use files, directories, URLs and extensions without the privilege. `now` returns
    Unix time in seconds, and tests may replace it.
    """

    def __init__(self, gateway: AccessControlHost, now: Callable[[], float] = time.time) -> None:
        self._gateway = gateway
        self._now = now
        self.allow_files = False
        self._restricts_files = False
        self._restriction_lock = Lock()
        self._admission_lock = Lock()
        self.on_login_revoked: Callable[[], None] = lambda: None
        """The server sets this callback to disconnect clients whose role may no longer log in."""
        self._has_users_cache: tuple[Access | None, bool] = (None, False)
        self._limits: tuple[Access | None, dict[tuple[str, str], _Limits]] = (None, {})
        self.role_source = self
        """This instance owns the roles. All databases of a server share the roles of its main database."""
        self._followers: set[AccessControl] = set()

    def follow(self, main: AccessControl) -> None:
        """Start sharing the roles, audit log and file access policy of the server's main database."""
        self.role_source, self.audit, self.allow_files = main, main.audit, main.allow_files
        self.on_login_revoked = main.on_login_revoked
        main._followers.add(self)
        self._copy_roles()

    def stop_following(self) -> None:
        """Stop receiving role changes, because the database is about to close."""
        if self.role_source is not self:
            with self._gateway.write_lock:
                self.role_source._followers.discard(self)

    def _copy_roles(self) -> None:
        """Apply the main database's roles, even if saving fails: they are copied again on the next open."""
        with self._gateway.write_lock:
            changed = self.rules.with_roles_of(self.role_source.rules)
            if self in self.role_source._followers and changed != self.rules:
                self._gateway.catalogs.conclude(_with_access(self._gateway.catalogs.current, changed))

    @property
    def rules(self) -> Access:
        """Return the current roles and grants."""
        return self._gateway.catalogs.current.access

    @property
    def has_users(self) -> bool:
        """Return whether any user exists, in which case clients must log in."""
        rules = self.rules
        if self._has_users_cache[0] is not rules:
            self._has_users_cache = (rules, rules.has_users)
        return self._has_users_cache[1]

    @cached_property
    def audit(self) -> AuditLog:
        """Return the audit log."""
        directory = self._gateway.directory
        return AuditLog(None if directory is None else directory.path, self._now)

    def role_of(self, client: Client) -> Role | None:
        """Return a client's login role, or None if it no longer exists or may no longer log in."""
        role = self.rules.find_by_identity(client.user, client.identity)
        return role if role is not None and (role.login or client.protocol == JOBS) else None

    def abort_revoked_sessions(self) -> None:
        """After a role change, abort the sessions whose role no longer exists or may no longer log in."""
        for member in self._gateway.sessions.members():
            if self.is_lost(member.client):
                member.give_up(QueryCanceledError(LOGIN_REVOKED, sqlstate="57P01"))
        self.on_login_revoked()

    def is_lost(self, client: Client) -> bool:
        """Return whether a client's login role no longer exists or may no longer log in."""
        return bool(client.identity) and self.role_of(client) is None

    def require_login_role(self, client: Client) -> Role:
        """Return a client's login role. Raises OperationalError (28000) if it is gone or may no longer log in."""
        role = self.role_of(client)
        if role is None:
            raise OperationalError(
                "session user is no longer permitted to log in",
                sqlstate="28000",
                hint="Reconnect as a user that can log in.",
            )
        return role

    def identity_of(self, user: str) -> str:
        """Return the id that identifies the named role across renames, or "" if there is none.

        Clients store it at login.
        """
        role = self.rules.find(user) if user else None
        return "" if role is None else role.identity

    def authenticate_lookup(self, user: str) -> Verifier | None:
        """Return a user's password verifier, or None if the user cannot log in for any reason."""
        role = self.rules.find(user)
        if role is None or not role.login:
            return None
        if role.valid_until is not None and role.valid_until <= datetime.fromtimestamp(self._now(), UTC):
            return None
        return role.verifier

    def admit(self, user: str, join: Callable[[], object]) -> None:
        """Open a session for an authenticated user. Raises OperationalError (53300) at the user's connection limit.

        The callback `join` opens the session, which makes the connection count. Other nodes are queried only
        afterwards, so that at least one of two concurrent logins on different nodes sees the other.
        """
        role = self.rules.find(user)
        if role is None or role.connection_limit is None or role.superuser:
            join()
            return
        with self._admission_lock:
            if self.sessions_of(role.identity) >= role.connection_limit:
                raise _connection_limit_error(role)
            join()
            cluster = self._gateway.cluster
            if cluster is not None:
                elsewhere = cluster.count_peer_sessions(role.identity, _SESSION_COUNT_TIMEOUT_S)
                if elsewhere and elsewhere + self.sessions_of(role.identity) > role.connection_limit:
                    raise _connection_limit_error(role)

    def sessions_of(self, identity: str) -> int:
        """Count a role's sessions whose clients are connected to this node."""
        gateways = [access._gateway for access in (self, *self._followers.copy())]
        clients = [member.client for gateway in gateways for member in gateway.sessions.members()]
        # The session that evaluates the role's alerts is not a client connection.
        return sum(
            client.identity == identity and not client.node and client.protocol != "alerts"
            for client in clients
        )

    def check_database(self, name: str, known: Collection[str]) -> None:
        """Raise ProgrammingError (3D000) unless a database of this name is served."""
        if name.lower() not in {name.lower() for name in known}:
            raise ProgrammingError(
                f'database "{name}" does not exist',
                sqlstate="3D000",
                hint=f"Available databases: {', '.join(sorted(known))}.",
            )

    def is_unrestricted(self, client: Client) -> bool:
        """Return whether a client is exempt from all privilege checks."""
        return (not client.role or self.rules.is_superuser(client.role)) and self._is_unrestricted_user(
            client
        )

    def may_assume(self, client: Client) -> bool:
        """Return whether a client may use the role from its SET ROLE.

        Membership does not suffice for a superuser role.
        """
        if (role := self.rules.find(client.role)) is None:
            return False
        return self._is_unrestricted_user(client) or (
            not role.superuser and role.name in self._limits_of(client).memberships
        )

    def current_role(self, client: Client) -> Role:
        """Return the role whose privileges apply. Raises errors.Error if the client may no longer have it."""
        if not client.role:
            return self.require_login_role(client)
        if client.user:
            self.require_login_role(client)
        if not self.may_assume(client):
            raise ProgrammingError(
                f'permission denied to set role "{client.role}"',
                sqlstate="42501",
                hint="The session user must be a member of it. RESET ROLE returns to the session user.",
            )
        return self.rules.role(client.role)

    def restricted_role(self, client: Client) -> Role | None:
        """Return the role whose privileges must be checked, or None if the client has all of them in the database."""
        if self.is_unrestricted(client) or not (self.has_users or client.role):
            return None
        return self.current_role(client)

    def locked_settings(self, client: Client) -> dict[str, str]:
        """Return the custom settings that a client cannot change, including the names of its roles."""
        locked = self._limits_of(client).locked_settings
        if client.protocol == JOBS:  # A member with other locked settings may have scheduled it.
            return {
                name: value
                for name, value in locked.items()
                if name in (CURRENT_USER, SESSION_USER, VISIBLE_ROLES)
            }
        return locked

    def _is_unrestricted_user(self, client: Client) -> bool:
        """Return whether a client's login user is exempt from privilege checks, regardless of SET ROLE.

        That is true of the embedding program, of a superuser, and of an anonymous client if file access is allowed and
        no user exists.
        """
        if client.protocol == EMBEDDED:
            return True
        if not client.user:
            return self.allow_files and not self.has_users
        role = self.role_of(client)
        return role is not None and role.superuser

    def may_write(self, client: Client, table: tuple[str, str] | None = None) -> bool:
        """Return whether a client may write a table (None: any table), and so could block writers anyway."""
        if not self.has_users or self.is_unrestricted(client):
            return True
        if table is None:
            return self._limits_of(client).writes
        return self.rules.may_write(client.current_user, (RELATION, *table))

    def statement_limit_s(self, client: Client) -> float | None:
        """Return a client's statement time limit, which session settings cannot raise, or None if unlimited."""
        return self._limits_of(client).statement_s

    def quota(self, client: Client) -> Quota:
        """Return the PRIORITY and the CONCURRENCY LIMIT of a client's scans."""
        return self._limits_of(client).quota

    def queue_of(self, client: Client) -> str:
        """Return the identity of the role against whose quota a client's scans count."""
        is_own = not client.role or self.rules.concurrency_limit(client.user) is not None
        return client.identity if is_own else self.identity_of(client.role)

    def _limits_of(self, client: Client) -> _Limits:
        """Return a client's time limit, quota, write access, roles and locked settings, cached until roles change."""
        rules, (known, limits) = self.rules, self._limits
        if known is not rules:
            self._limits = rules, (limits := {})
        if (found := limits.get(key := (client.user, client.role))) is None:
            found = limits[key] = _limits(rules, client.user.lower(), client.current_user.lower())
        return found

    def enable_file_restrictions(self) -> None:
        """Enable blocking file access per connection, and disable extension autoloading unless `allow_files`."""
        with self._restriction_lock:
            if self._restricts_files:
                return
            self._restrict_file_access()
            self._gateway.restart_hooks.append(self._restrict_file_access)
            self._restricts_files = True

    def _restrict_file_access(self) -> None:
        """Create the macros that block file access, and disable extension autoloading unless `allow_files`."""
        with self._gateway.internal_connection() as connection:
            file_guard.create_blocking_macros(connection)
            if not self.allow_files:
                duck.execute(connection, "SET GLOBAL autoinstall_known_extensions = false")
                duck.execute(connection, "SET GLOBAL autoload_known_extensions = false")

    def change(self, change: Callable[[Access], Access]) -> None:
        """Apply `change` to the current roles and grants, and publish the result. Raises errors.Error."""
        with self._gateway.write_lock:
            catalog = self._gateway.catalogs.current
            changed = change(catalog.access)
            if changed != catalog.access:
                self._gateway.catalogs.publish(_with_access(catalog, changed))
        if changed.roles != catalog.access.roles:
            self.share_roles()

    def share_roles(self) -> None:
        """Propagate the current roles to the server's other databases."""
        for follower in self._followers.copy():
            follower._copy_roles()

    def record(
        self, client: Client, event: str, statement: str = "", outcome: str = "00000", *, session: str = ""
    ) -> None:
        """Write an audit record. `event` is `statement`, `log-in` or `refused`, and `outcome` is an SQLSTATE."""
        about: Mapping[str, str] = {
            "user": client.user,
            "protocol": client.protocol,
            "address": client.address,
            "application": client.application,
            "session": session,
        }
        self.audit.write(event, about, statement, outcome)


def _limits(rules: Access, user: str, current: str) -> _Limits:
    """Compute the effective limits and locked settings of a session user under its current role.

    SET ROLE adds the limits and locked settings of a role, and lifts none of the user's.
    """
    limit_ms = min(filter(None, map(rules.statement_limit_ms, (user, current))), default=None)
    concurrency = min(filter(None, map(rules.concurrency_limit, (user, current))), default=None)
    own = rules.find(user)
    priority = own.priority if own is not None and own.priority else rules.priority(current)
    tables = (target for target in (*rules.grants, *rules.owners) if target[0].startswith((RELATION, COLUMN)))
    writes = any(rules.may_write(current, target) for target in tables) or rules.may(
        current, Privilege.DEFINE
    )
    locked = {
        name: value
        for role in map(rules.find, (current, user))
        if role
        for name, value in role.locked_settings.items()
    }
    if current:
        locked |= {CURRENT_USER: current, SESSION_USER: user or NO_USER}
        if not sees_all_roles(RolePrincipal(rules, current)):
            locked[VISIBLE_ROLES] = json.dumps(sorted({user, *visible_roles(rules, current)}))
    limit_s = None if limit_ms is None else limit_ms / 1000
    return _Limits(limit_s, writes, Quota(priority.value, concurrency), rules.memberships(user), locked)


def _with_access(catalog: Catalog, changed: Access) -> Catalog:
    """Return the catalog with new roles and grants, and with alert owners updated to match."""
    names = {role.identity: role.name for role in changed.roles.values()}
    owners = {role.name: names.get(role.identity, PUBLIC) for role in catalog.access.roles.values()}
    return replace(catalog.with_access(changed), alerts=catalog.alerts.with_owners(owners))


def _connection_limit_error(role: Role) -> OperationalError:
    """Return the error (53300) for a role that has reached its connection limit."""
    return OperationalError(
        f'too many connections for role "{role.name}"',
        sqlstate="53300",
        hint=f"The limit is {role.connection_limit}. Raise it with ALTER USER {role.name} CONNECTION LIMIT.",
    )
