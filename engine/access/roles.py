"""Roles and their privileges are values stored in the catalog.

`Access` is immutable, so every change returns a copy. Role names are case-insensitive. An owner has all privileges on
its object, and an object without an owner belongs to the superusers.

`codec.py` serializes these values, `ddl/roles.py` changes them, and `executor/privileges/permission.py`
determines which privileges a statement needs.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field, replace
from datetime import datetime
from enum import IntEnum
from typing import TYPE_CHECKING

from ..errors import ProgrammingError
from ..lazy import dataclass
from ..types import fold
from .policies import RowSecurity
from .privileges import Privilege, TablePrivilege

if TYPE_CHECKING:
    from .verifiers import Verifier

PUBLIC = "public"
"""Every role is a member of this pseudo-role, which cannot log in."""

RELATION = "RELATION"
"""Tables, views and sequences share a namespace, so their owners and grants are stored under this one kind."""

Object = tuple[str, str, str]
"""An ownable object is (kind, schema, name) with case-folded names. The kind is RELATION or that of a schema object."""

COLUMN = "COLUMN "
"""The kind of a column is this followed by its name. Its schema and name are those of its table."""

COLUMN_PRIVILEGES = (TablePrivilege.SELECT, TablePrivilege.INSERT, TablePrivilege.UPDATE)

DATABASE_OBJECT: Object = ("DATABASE", "", "")
"""This object stands for a database created by CREATE DATABASE, so that it can have an owner."""

NEW_TABLES, NEW_SEQUENCES = "NEW TABLES", "NEW SEQUENCES"
"""Default privileges are stored under these kinds, as grants on (kind, schema, creator).

Such a grant covers everything that the role later creates in the schema. An empty schema matches any.
"""

NO_USER = "duckraft"
"""This is the creator of objects that are created without a user. No role can have this name."""


class Priority(IntEnum):
    """The value of a priority is a role's weight in the admission queue."""

    LOW = 1
    NORMAL = 4
    HIGH = 16


@dataclass(frozen=True, slots=True)
class Role:
    """A role is a user or a group of users.

    `name` is case-folded. `verifier` is None without a password. `connection_limit` caps concurrent sessions, unless it
    is None. Logins fail after `valid_until`. `members_of` lists the roles that it belongs to, `system` its system
    privileges, and `settings` its sessions' initial settings by case-folded name. `identity` is unique even if the name
    is reused later; a role that predates identities uses its original name.
    """

    name: str
    verifier: Verifier | None = None
    login: bool = False
    superuser: bool = False
    connection_limit: int | None = None
    valid_until: datetime | None = None
    members_of: frozenset[str] = frozenset()
    system: frozenset[Privilege] = frozenset()
    settings: Mapping[str, str] = field(default_factory=dict)
    identity: str = ""
    statement_limit_ms: int | None = None
    """Each statement of the role and its members may run this long. None means no limit."""
    concurrency_limit: int | None = None
    """The role, and each of its members, may run this many scans at once on a node."""
    priority: Priority | None = None
    """A role without a priority inherits one."""
    bypasses_policies: bool = False
    inherits: bool = True
    """If this is false, the role has the privileges of its groups only after SET ROLE."""
    locked_settings: Mapping[str, str] = field(default_factory=dict)
    """A session that logs in as this role, or sets it, has these custom settings and cannot change them."""

    def __post_init__(self) -> None:
        if not self.identity:
            object.__setattr__(self, "identity", self.name)


BACKUP_ROLE = Role("duckraft_backup", system=frozenset({Privilege.BACKUP}))
"""This built-in role is added to a database when it is first granted. Its name prefix is reserved."""


@dataclass(frozen=True, slots=True)
class Access:
    """This holds all roles, grants and owners of a database.

    `roles` is keyed by name, `grants` by object and role, and `owners` by object. `made` counts the identities issued.
    """

    roles: Mapping[str, Role] = field(default_factory=dict)
    grants: Mapping[Object, Mapping[str, frozenset[TablePrivilege]]] = field(default_factory=dict)
    owners: Mapping[Object, str] = field(default_factory=dict)
    made: int = 0
    row_security: Mapping[Object, RowSecurity] = field(default_factory=dict)

    @property
    def has_users(self) -> bool:
        """Return whether any role can log in, which makes authentication mandatory."""
        return any(role.login for role in self.roles.values())

    @property
    def needs_newest_format(self) -> bool:
        """Return whether a feature is in use that earlier releases would drop or fail to enforce."""
        return (
            bool(self.row_security)
            or any(kind.startswith(COLUMN) for kind, _, _ in self.grants)
            or any(
                role.concurrency_limit
                or role.priority
                or role.bypasses_policies
                or role.locked_settings
                or not role.inherits
                or any("." in name for name in role.settings)
                for role in self.roles.values()
            )
        )

    @property
    def has_barriers(self) -> bool:
        """Return whether any view has the option `security_barrier`."""
        return any(security.is_barrier for security in self.row_security.values())

    def find(self, name: str) -> Role | None:
        """Return the role of this name, or None. PUBLIC is not a role."""
        return self.roles.get(name.lower())

    def find_by_identity(self, name: str, identity: str) -> Role | None:
        """Return the role of this name and unique id, or None if it is gone or another role has its name."""
        found = self.find(name)
        return found if found is not None and found.identity == identity else None

    def role(self, name: str) -> Role:
        """Return the role of this name. Raises ProgrammingError (42704)."""
        found = self.find(name)
        if found is None:
            raise ProgrammingError(
                f'role "{name}" does not exist', sqlstate="42704", hint="SHOW USERS lists the roles."
            )
        return found

    def is_superuser(self, name: str) -> bool:
        """Return whether a role is a superuser. As in PostgreSQL, this is not inherited through membership."""
        found = self.find(name)
        return found is not None and found.superuser

    def effective_roles(self, name: str) -> frozenset[str]:
        """Return the names of a role, of all roles whose privileges it inherits, and PUBLIC."""
        return self._reached(name, only_inherited=True)

    def memberships(self, name: str) -> frozenset[str]:
        """Return the names of a role, of all roles that it is a member of, directly or not, and PUBLIC."""
        return self._reached(name, only_inherited=False)

    def _reached(self, name: str, *, only_inherited: bool) -> frozenset[str]:
        """Return the names of a role, of all roles that it belongs to transitively, and PUBLIC.

        With `only_inherited`, the memberships of NOINHERIT roles are not followed.
        """
        found: set[str] = {PUBLIC}
        waiting = [name.lower()]
        while waiting:
            role_name = waiting.pop()
            role = self.roles.get(role_name)
            if role_name not in found and role is not None:
                found.add(role_name)
                waiting += role.members_of if role.inherits or not only_inherited else ()
        return frozenset(found)

    def may(self, name: str, right: Privilege) -> bool:
        """Return whether a role has a system privilege."""
        if self.is_superuser(name):
            return True
        return any(right in role.system for role in self._with_groups(name))

    def _with_groups(self, name: str) -> list[Role]:
        """Return the `Role` of this name and all those whose privileges it inherits."""
        return [self.roles[role] for role in self.effective_roles(name) if role in self.roles]

    def statement_limit_ms(self, name: str) -> int | None:
        """Return the shortest statement time limit of a role and those that it inherits from.

        None means no limit, as for superusers.
        """
        known = () if self.is_superuser(name) else self._with_groups(name)
        return min((role.statement_limit_ms for role in known if role.statement_limit_ms), default=None)

    def concurrency_limit(self, name: str) -> int | None:
        """Return the lowest limit on concurrent scans of a role and its groups, or None. Superusers have none."""
        known = () if self.is_superuser(name) else self._with_groups(name)
        return min((role.concurrency_limit for role in known if role.concurrency_limit), default=None)

    def priority(self, name: str) -> Priority:
        """Return a role's admission priority: its own, or else the highest that it inherits, or NORMAL."""
        if (own := self.find(name)) is not None and own.priority is not None:
            return own.priority
        return max(
            (role.priority for role in self._with_groups(name) if role.priority), default=Priority.NORMAL
        )

    def raised_limit(self, before: Access, identity: str) -> str:
        """Return the name of the first limit or priority of a role that has been raised, or "" if there is none.

        `before` is the earlier state to compare with. The name is that of the SQL option, such as STATEMENT LIMIT.
        """
        old, new = before._effective_limits(identity), self._effective_limits(identity)
        return next((option for option in old if new[option] > old[option]), "")

    def _effective_limits(self, identity: str) -> dict[str, float]:
        """Return a role's effective limits and priority by option name, with infinity for no limit."""
        name = next((role.name for role in self.roles.values() if role.identity == identity), "")
        return {
            "STATEMENT LIMIT": self.statement_limit_ms(name) or math.inf,
            "CONCURRENCY LIMIT": self.concurrency_limit(name) or math.inf,
            "PRIORITY": self.priority(name),
        }

    def owns(self, name: str, target: Object) -> bool:
        """Return whether a role owns an object or may act as its owner."""
        return self.is_superuser(name) or self.owners.get(target) in self.effective_roles(name)

    def has_table_privilege(self, name: str, target: Object, privilege: TablePrivilege) -> bool:
        """Return whether a role has a privilege on a table, view or sequence."""
        if self.owns(name, target):
            return True
        granted = self.grants.get(target, {})
        return any(privilege in granted.get(role, ()) for role in self.effective_roles(name))

    def granted_columns(self, name: str, table: Object, privilege: TablePrivilege) -> set[str]:
        """Return the columns on which a role has a privilege through a column-level grant."""
        return {
            target[0].removeprefix(COLUMN)
            for target in self.columns_of(table)
            if self.has_table_privilege(name, target, privilege)
        }

    def columns_of(self, table: Object) -> list[Object]:
        """Return the keys of the column-level grants of a table, one per column that has any."""
        return [
            target
            for target in self.grants
            if target[1:] == table[1:] and _table_key(target) == table != target
        ]

    def policies_apply(self, name: str, table: Object) -> bool:
        """Return whether a table's row-level security is enabled and a role is not exempt from it."""
        security, role = self.row_security.get(table), self.find(name)
        if (
            security is None
            or not security.is_enabled
            or role is None
            or role.superuser
            or role.bypasses_policies
        ):
            return False
        return security.is_forced or not self.owns(name, table)

    def is_barrier_for(self, name: str, view: Object) -> bool:
        """Return whether a view is a security barrier for a role. Its owner could remove the option, and is exempt."""
        is_barrier = view in self.row_security and self.row_security[view].is_barrier
        return is_barrier and self.find(name) is not None and not self.owns(name, view)

    def is_restricted(self, name: str, table: Object) -> bool:
        """Return whether policies or column privileges hide a part of a table from a role."""
        return self.policies_apply(name, table) or (
            not self.has_table_privilege(name, table, TablePrivilege.SELECT)
            and any(self.granted_columns(name, table, privilege) for privilege in COLUMN_PRIVILEGES)
        )

    def restricted_tables(self, name: str) -> set[Object]:
        """Return the tables of which policies or column privileges hide a part from a role."""
        with_columns = (_table_key(target) for target in self.grants if target[0].startswith(COLUMN))
        return {table for table in {*self.row_security, *with_columns} if self.is_restricted(name, table)}

    def reader_of(self, view: Object, current_role: str) -> str:
        """Return the role as which a view reads its tables, or an empty name for the superusers."""
        name = (
            current_role
            if self.row_security.get(view, RowSecurity()).is_invoker
            else self.owners.get(view, "")
        )
        return "" if self.is_superuser(name) else name

    def with_row_security(self, table: Object, security: RowSecurity) -> Access:
        """Return a copy with new row-level security flags and policies for a table or view."""
        changed = {**self.row_security, table: security}
        return replace(
            self,
            row_security={key: security for key, security in changed.items() if security != RowSecurity()},
        )

    def with_columns(self, table: Object, old: Sequence[str], new: Sequence[str]) -> Access:
        """Update grants and policies for a renamed column, and remove the grants of dropped columns."""
        changed = self
        for at, name in enumerate(old):
            if name not in new:
                column, is_renamed = (
                    column_of(table, name),
                    len(old) == len(new) and {*old} - {*new} == {name},
                )
                if is_renamed and new[at] not in old:
                    changed = changed.with_renamed(column, column_of(table, new[at]))
                    security = changed.row_security.get(table, RowSecurity())
                    changed = changed.with_row_security(table, security.with_renamed_column(name, new[at]))
                else:
                    changed = changed.without_objects([column])
        return changed

    def may_write(self, name: str, target: Object) -> bool:
        """Return whether a role has any write privilege on a table or one of its columns."""
        privileges = (
            TablePrivilege.INSERT,
            TablePrivilege.UPDATE,
            TablePrivilege.DELETE,
            TablePrivilege.TRUNCATE,
        )
        return any(
            self.has_table_privilege(name, key, privilege)
            for key in (target, *self.columns_of(target))
            for privilege in privileges
        )

    def with_role(self, role: Role) -> Access:
        """Add a role, or replace the role of the same name."""
        return replace(self, roles={**self.roles, role.name: role})

    def with_new_role(self, name: str) -> Access:
        """Add a role with a new identity, distinct from earlier roles of the same name."""
        made = self.made + 1
        return replace(self.with_role(Role(name, identity=f"{name}#{made}")), made=made)

    def with_built_in(self, names: Iterable[str]) -> Access:
        """Add the built-in backup role if it is among `names` and does not exist yet."""
        is_named = BACKUP_ROLE.name in (name.lower() for name in names)
        return self.with_role(BACKUP_ROLE) if is_named and self.find(BACKUP_ROLE.name) is None else self

    def without_role(self, name: str) -> Access:
        """Remove a role and its grants. Raises ProgrammingError (2BP01) if it owns objects or a policy names it."""
        role = self.role(name)
        owned = sorted(target for target, owner in self.owners.items() if owner == role.name)
        if owned:
            kind, schema, known = owned[0]
            raise ProgrammingError(
                f'role "{role.name}" cannot be dropped because it owns objects',
                sqlstate="2BP01",
                detail=f"owner of {kind.lower()} {schema}.{known}"
                + (f" and {len(owned) - 1} more" if owned[1:] else ""),
                hint="Reassign the objects with ALTER TABLE … OWNER TO …, or drop them.",
            )
        for table, security in self.row_security.items():
            if policy := next((policy for policy in security.policies if role.name in policy.roles), None):
                raise ProgrammingError(
                    f'role "{role.name}" cannot be dropped because policy "{policy.name}" on "{table[2]}" names it',
                    sqlstate="2BP01",
                    hint="Drop the policy, or change its roles with ALTER POLICY … TO.",
                )
        roles = {
            other.name: replace(other, members_of=other.members_of - {role.name})
            for other in self.roles.values()
            if other.name != role.name
        }
        return self.with_roles_of(replace(self, roles=roles))

    def with_roles_of(self, other: Access) -> Access:
        """Return a copy with the roles of another `Access`.

        Grants, ownership and policies follow renamed roles, and lose their references to dropped ones.
        """
        now = {role.identity: role.name for role in other.roles.values()}
        names = {role.name: now[role.identity] for role in self.roles.values() if role.identity in now}
        names[PUBLIC] = PUBLIC
        creators = {**names, NO_USER: NO_USER}
        grants = {
            (kind, schema, creators[name] if _is_default(kind) else name): {
                names[grantee]: privileges for grantee, privileges in granted.items() if grantee in names
            }
            for (kind, schema, name), granted in self.grants.items()
            if name in creators or not _is_default(kind)
        }
        owners = {target: names[owner] for target, owner in self.owners.items() if owner in names}
        row_security = {
            table: security.with_role_names(names) for table, security in self.row_security.items()
        }
        return Access(other.roles, _without_empty(grants), owners, other.made, row_security)

    def with_membership(self, name: str, group: str) -> Access:
        """Make a role a member of another. Raises ProgrammingError (0LP01) if that would form a cycle."""
        role, other = self.role(name), self.role(group)
        if role.name in self.memberships(other.name):
            raise ProgrammingError(
                f'role "{other.name}" is a member of role "{role.name}"',
                sqlstate="0LP01",
                hint="Role memberships cannot be circular.",
            )
        return self.with_role(replace(role, members_of=role.members_of | {other.name}))

    def with_grant(self, target: Object, name: str, privileges: Iterable[TablePrivilege]) -> Access:
        """Grant privileges on an object to a role or to PUBLIC."""
        granted = self.grants.get(target, {})
        grantee = self._grantee(name)
        added = {**granted, grantee: granted.get(grantee, frozenset()) | frozenset(privileges)}
        return replace(self, grants={**self.grants, target: added})

    def without_grant(self, target: Object, name: str, privileges: Iterable[TablePrivilege]) -> Access:
        """Revoke a role's privileges on an object."""
        granted = self.grants.get(target, {})
        grantee = self._grantee(name)
        left = {**granted, grantee: granted.get(grantee, frozenset()) - frozenset(privileges)}
        return replace(self, grants=_without_empty({**self.grants, target: left}))

    def with_owner(self, target: Object, name: str) -> Access:
        """Set the owner of an object. An empty name removes the owner."""
        owners = {known: owner for known, owner in self.owners.items() if known != target}
        return replace(self, owners={**owners, target: self.role(name).name} if name else owners)

    def with_owners(self, targets: Iterable[Object], name: str) -> Access:
        """Make a role the owner of the given objects that have no owner yet."""
        changed = self
        for target in targets:
            changed = changed if target in changed.owners else changed.with_owner(target, name)
        return changed

    def with_defaults(self, target: Object, kind: str, creator: str) -> Access:
        """Apply the creator's default privileges of a kind, such as NEW_TABLES, to a new object."""
        changed = self
        for schema in ("", target[1]):
            for name, privileges in self.grants.get((kind, schema, creator.lower()), {}).items():
                changed = changed.with_grant(target, name, privileges)
        return changed

    def without_objects(self, dropped: Iterable[Object]) -> Access:
        """Remove the owners, grants and policies of dropped objects."""
        left = set(dropped)
        left |= {
            target
            for target in self.grants
            if _is_default(target[0]) and ("SCHEMA", "main", target[1]) in left
        }
        left |= {target for target in self.grants if _table_key(target) in left}
        return replace(
            self,
            row_security={
                target: security for target, security in self.row_security.items() if target not in left
            },
            grants={target: granted for target, granted in self.grants.items() if target not in left},
            owners={target: owner for target, owner in self.owners.items() if target not in left},
        )

    def with_renamed(self, old: Object, new: Object) -> Access:
        """Move an object's owner, grants and policies to its new name."""
        names = {old: new} | {column: (column[0], *new[1:]) for column in self.columns_of(old)}
        return replace(
            self,
            grants={names.get(target, target): granted for target, granted in self.grants.items()},
            owners={names.get(target, target): owner for target, owner in self.owners.items()},
            row_security={
                names.get(target, target): security for target, security in self.row_security.items()
            },
        )

    def check_grantees(self, names: Iterable[str]) -> None:
        """Raise ProgrammingError (42704) if a name is neither a role nor PUBLIC."""
        for name in names:
            self._grantee(name)

    def _grantee(self, name: str) -> str:
        """Return the stored name of a role or of PUBLIC. Raises ProgrammingError (42704) if it is unknown."""
        return PUBLIC if name.lower() == PUBLIC else self.role(name).name


def column_of(table: Object, name: str) -> Object:
    """Return the (kind, schema, table) key under which a column's grants are stored."""
    return COLUMN + fold(name), *table[1:]


def _table_key(target: Object) -> Object:
    """Return the grant key of a column's table, given the column's. Other keys are returned unchanged."""
    return (RELATION, *target[1:]) if target[0].startswith(COLUMN) else target


def _is_default(kind: str) -> bool:
    """Return whether grants of this object kind are default privileges for future tables or sequences."""
    return kind in (NEW_TABLES, NEW_SEQUENCES)


def _without_empty(
    grants: Mapping[Object, Mapping[str, frozenset[TablePrivilege]]],
) -> dict[Object, dict[str, frozenset[TablePrivilege]]]:
    """Return the grants without empty entries."""
    kept = {
        target: {role: privileges for role, privileges in granted.items() if privileges}
        for target, granted in grants.items()
    }
    return {target: granted for target, granted in kept.items() if granted}
