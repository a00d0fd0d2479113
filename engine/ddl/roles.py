"""Access control DDL consists of CREATE, ALTER and DROP of users and roles, GRANT, REVOKE, and OWNER TO.

Each statement is atomic, and applies to the next statement of every session. A role with MANAGE USERS can neither grant
a system privilege that it lacks nor change a role that has one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from itertools import product
from typing import Any

from ..access.login import check_exposure
from ..access.privileges import Privilege
from ..access.roles import BACKUP_ROLE, NO_USER, PUBLIC, RELATION, Access, Object, Role, column_of
from ..access.statements import (
    AccessStatement,
    AlterDefaultPrivileges,
    AlterRole,
    ChangeOwner,
    CreateRole,
    DropRoles,
    GrantOnSystem,
    GrantOnTables,
    GrantRoles,
    RedundantGrant,
    SetForRole,
    parse_access,
)
from ..access.verifiers import Verifier
from ..adapter import duck
from ..catalog.model import Catalog
from ..catalog.store import FORMAT_WITH_BARRIERS
from ..errors import NotSupportedError, ProgrammingError
from ..executor.context import Context
from ..executor.uncommitted_ddl import all_committed
from ..gateway.results.result import Result
from ..gateway.schema.columns import relation_columns
from ..gateway.schema.table_format import check_upgraded
from ..parser.statement import Statement
from ..settings import SESSION_SETTINGS
from ..types import Parameters, fold
from .definitions import locked_for_ddl

_SELF_SERVICE_ATTRIBUTES = frozenset({"password"})
"""Every role may change these attributes of itself."""
_OTHER_KINDS = {
    "FUNCTION": "MACRO",
    "MACRO": "MACRO",
    "MACRO TABLE": "MACRO TABLE",
    "TYPE": "TYPE",
    "SCHEMA": "SCHEMA",
}


def change_roles(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run CREATE, ALTER or DROP of a role, GRANT, REVOKE or OWNER TO. Raises errors.Error."""
    if parameters is not None:
        raise ProgrammingError(
            "role statements take no parameters",
            sqlstate="42P02",
            hint="Write the password or its verifier as a literal. It is not shown to other users.",
        )
    change = parse_access(statement.text)
    in_transaction = context.connections.transactions.explicit is not None
    is_of_objects = isinstance(change, GrantOnTables | AlterDefaultPrivileges | RedundantGrant | ChangeOwner)
    if in_transaction and not is_of_objects:
        raise NotSupportedError(
            "cannot change roles or system privileges inside a transaction block",
            sqlstate="25001",
            hint="COMMIT or ROLLBACK first. Each role statement runs in its own transaction.",
        )
    control = context.gateway.access
    if not is_of_objects:
        control = control.role_source
    is_unrestricted = control.is_unrestricted(context.client)
    acting_role = None if is_unrestricted else context.client.current_user

    def changed(access: Access) -> Access:
        # The client's role may have been dropped since the statement began.
        control.restricted_role(context.client)
        after = _Change(context.gateway.catalog, access, acting_role).after(context, change)
        _check_built_in(access, after)
        if acting_role is not None and (option := after.raised_limit(access, context.client.identity)):
            raise _denied(f"a role cannot raise its own {option}")
        _check_format(context, access, after)
        if access.has_users and context.gateway.server is not None:
            addresses = [listener.address for listener in context.gateway.server.listeners()]
            check_exposure(map(_host, addresses), after.has_users, is_intended=False)
        return after

    # Compute the verifier before taking the lock, since that is deliberately slow.
    change = _with_verifier(change)
    if isinstance(change, SetForRole) and change.setting is not None and change.value is not None:
        change = replace(change, value=_validated_setting(context, change.setting, change.value))
    if is_of_objects:
        change_privileges(context, statement, changed)
    else:
        control.change(changed)
    verb = statement.verb
    if isinstance(change, ChangeOwner):
        return Result((), f"ALTER {change.kind}")
    if verb == "ALTER" and isinstance(change, AlterDefaultPrivileges | RedundantGrant):
        return Result((), "ALTER DEFAULT PRIVILEGES")
    return Result((), verb if verb in ("GRANT", "REVOKE") else f"{verb} ROLE")


def change_privileges(context: Context, statement: Statement, change: Callable[[Access], Access]) -> None:
    """Change grants, owners or policies, as a part of the session's transaction. Raises errors.Error."""
    control, is_autocommit = context.gateway.access, context.connections.transactions.explicit is None

    def checked(access: Access) -> Access:
        _check_format(context, access, after := change(access))
        return after

    if not is_autocommit:
        checked(control.rules)  # Check first, so that an unauthorized statement does not block other DDL.
    # In autocommit mode, wait for uncommitted DDL, whose ROLLBACK would undo this change too.
    with all_committed(context) if is_autocommit else locked_for_ddl(context, statement):
        control.change(checked)


def _check_format(context: Context, before: Access, after: Access) -> None:
    """Refuse the first use of policies, column privileges or new role and view options until all nodes are upgraded."""
    if after.needs_newest_format and not before.needs_newest_format:
        check_upgraded(context.gateway, "use", "policies, column privileges or this role option")
    if after.has_barriers and not before.has_barriers:
        check_upgraded(context.gateway, "use", "security_barrier", FORMAT_WITH_BARRIERS)


def _check_built_in(before: Access, after: Access) -> None:
    """Raise ProgrammingError if a statement has altered, renamed or dropped the built-in backup role."""
    name = BACKUP_ROLE.name
    if after.find(name) != BACKUP_ROLE and (before.find(name) or after.find(name)):
        raise ProgrammingError(
            f'cannot modify built-in role "{name}"',
            sqlstate="42939",
            hint="Use GRANT BACKUP ON SYSTEM to give its privilege to another role.",
        )


def _host(address: str) -> str:
    """Return the host of an address, or the path of a Unix socket."""
    return address.removeprefix("unix:") if address.startswith("unix:") else address.rpartition(":")[0]


def _with_verifier(statement: AccessStatement) -> AccessStatement:
    """Return CREATE or ALTER ROLE with its password replaced by a verifier, or by None if it is empty."""
    if not isinstance(statement, (CreateRole, AlterRole)) or "password" not in statement.changes:
        return statement
    password = statement.changes["password"]
    verifier = None if not password else Verifier.parse(password) or Verifier.of(password)
    return replace(statement, changes={**statement.changes, "password": verifier})


def _validated_setting(context: Context, name: str, value: str) -> str:
    """Validate a role's setting and return its normalized value. Raises ProgrammingError."""
    if name in SESSION_SETTINGS and not SESSION_SETTINGS[name].is_global:
        return SESSION_SETTINGS[name].checked(value)
    if "." in name:
        return value
    if name == "timezone":
        with context.connections.reader(None) as connection:
            zones = duck.rows(
                connection,
                "SELECT name FROM system.main.pg_timezone_names() WHERE system.main.lower(name) = ?",
                [value.lower()],
            )
        if not zones:
            raise ProgrammingError(
                f'invalid value for "timezone": "{value}"',
                sqlstate="22023",
                hint="Use a time zone name such as 'Europe/Berlin'.",
            )
        return str(zones[0][0])
    if name == "client_encoding" and value.lower().replace("-", "") in ("utf8", "unicode"):
        return "UTF8"
    known = [*(setting.name for setting in SESSION_SETTINGS.values() if not setting.is_global), "timezone"]
    raise ProgrammingError(
        f'setting "{name}" cannot be set for a role',
        sqlstate="42704",
        hint=f"Valid settings are: {', '.join(known)}.",
    )


_FIRST_USER = (
    "A superuser can access files on the server. Create the first user by opening the database directory in "
    "the shell while no server is running, or on a server started with --allow-files."
)


class _Change:
    """This class applies a role statement on behalf of the role `who`, which is None if it is unrestricted."""

    def __init__(self, catalog: Catalog, access: Access, acting_role: str | None) -> None:
        self.catalog = catalog
        self.access = access
        self.who = acting_role

    def after(self, context: Context, statement: AccessStatement) -> Access:
        """Authorize a role or privilege statement, and return the resulting roles and grants.

        Raises ProgrammingError.
        """
        match statement:
            case CreateRole():
                self.access = self.access.with_built_in(statement.in_roles)
                return self._create(statement)
            case AlterRole(new_name=str(new_name)):
                return self._rename(statement.name, new_name)
            case AlterRole():
                if context.client.role:  # A member must not be able to take over the role's login.
                    self._check_manages_users()
                return self._alter(statement)
            case SetForRole():
                if context.client.role:
                    self._check_manages_users()
                return self._set(statement)
            case DropRoles():
                return self._drop(statement, context.client.user)
            case GrantOnSystem():
                return self._grant_system(statement)
            case GrantRoles():
                self.access = self.access.with_built_in(statement.groups)
                return self._grant_roles(statement)
            case GrantOnTables():
                return self._grant_tables(context, statement)
            case AlterDefaultPrivileges():
                return self._alter_default_privileges(statement, context.client.current_user or NO_USER)
            case RedundantGrant():
                self.access.check_grantees(statement.roles)
                return self.access
            case ChangeOwner():
                return self._change_owner(context, statement)

    def _create(self, statement: CreateRole) -> Access:
        """Authorize CREATE ROLE, and return the access rules with the new role and its memberships."""
        self._check_manages_users()
        if self.access.find(statement.name) is not None:
            if statement.if_not_exists:
                return self.access
            raise ProgrammingError(
                f'role "{statement.name}" already exists',
                sqlstate="42710",
                hint="Use ALTER USER to change it.",
            )
        self._check_granted_attributes(statement.changes)
        changed = self.access.with_new_role(statement.name)
        changed = changed.with_role(_role_with(changed.role(statement.name), statement.changes))
        for group in statement.in_roles:
            self._check_no_escalation(self.access.role(group))
            changed = changed.with_membership(statement.name, group)
        return changed

    def _alter(self, statement: AlterRole) -> Access:
        """Authorize ALTER ROLE, and return the access rules with the role's new attributes or password."""
        is_self = self.who is not None and self.who.lower() == statement.name.lower()
        if not (is_self and statement.changes.keys() <= _SELF_SERVICE_ATTRIBUTES):
            self._check_manages_users()
        role = self.access.role(statement.name)
        self._check_no_escalation(role)
        self._check_granted_attributes(statement.changes)
        return self.access.with_role(_role_with(role, statement.changes))

    def _set(self, statement: SetForRole) -> Access:
        """Authorize ALTER ROLE … SET or RESET, and return the access rules with the role's new settings."""
        is_self = self.who is not None and self.who.lower() == statement.name.lower()
        if not is_self:
            self._check_manages_users()
        role = self.access.role(statement.name)
        self._check_no_escalation(role)
        settings, locked = (
            {name: value for name, value in some.items() if statement.setting not in (None, name)}
            for some in (role.settings, role.locked_settings)
        )
        if statement.setting is not None and statement.value is not None:
            (locked if statement.is_locked else settings)[statement.setting] = statement.value
        if any("." not in name for name in locked):
            raise NotSupportedError("only custom settings such as app.tenant can be locked")
        if is_self and locked != role.locked_settings:
            raise _denied("a role cannot change its own locked settings")
        return self.access.with_role(replace(role, settings=settings, locked_settings=locked))

    def _rename(self, name: str, new_name: str) -> Access:
        """Authorize renaming a role, and return the access rules with the new name, also in memberships."""
        self._check_manages_users()
        role = self.access.role(name)
        self._check_no_escalation(role)
        if self.access.find(new_name) is not None:
            raise ProgrammingError(f'role "{new_name}" already exists', sqlstate="42710")

        def named(known: str) -> str:
            return new_name if known == role.name else known

        roles = {
            named(other.name): replace(
                other, name=named(other.name), members_of=frozenset(map(named, other.members_of))
            )
            for other in self.access.roles.values()
        }
        return self.access.with_roles_of(replace(self.access, roles=roles))

    def _drop(self, statement: DropRoles, user: str) -> Access:
        """Authorize DROP ROLE, and return the access rules without the roles. The current user is refused."""
        self._check_manages_users()
        changed = self.access
        for name in statement.names:
            if statement.if_exists and changed.find(name) is None:
                continue
            role = changed.role(name)
            self._check_no_escalation(role)
            if role.name in (user.lower(), self.who):
                raise ProgrammingError("current user cannot be dropped", sqlstate="55006")
            changed = changed.without_role(name)
        return changed

    def _grant_system(self, statement: GrantOnSystem) -> Access:
        """Return the access rules after GRANT or REVOKE of system privileges, which the grantor must have."""
        self._check_manages_users()
        changed = self.access
        for privilege in statement.rights:
            if self.who is not None and not self.access.may(self.who, privilege):
                raise _denied(f"must have privilege {privilege} to grant or revoke it")
        for name in statement.roles:
            role = changed.role(name)
            self._check_no_escalation(role)
            given = frozenset(statement.rights)
            system = role.system | given if statement.gives else role.system - given
            changed = changed.with_role(replace(role, system=system))
        return changed

    def _grant_roles(self, statement: GrantRoles) -> Access:
        """Authorize GRANT or REVOKE of role memberships, and return the resulting access rules."""
        self._check_manages_users()
        changed = self.access
        for group in statement.groups:
            self._check_no_escalation(self.access.role(group))
            for name in statement.roles:
                role = changed.role(name)
                self._check_no_escalation(role)
                if statement.gives:
                    changed = changed.with_membership(name, group)
                else:
                    left = role.members_of - {group.lower()}
                    changed = changed.with_role(replace(role, members_of=left))
        return changed

    def _grant_tables(self, context: Context, statement: GrantOnTables) -> Access:
        """Return the access rules after GRANT or REVOKE on tables or columns, which the grantor must own."""
        changed = self.access
        for target in self._targets(context, statement):
            if self.who is not None and not self.access.owns(self.who, target):
                raise _denied(
                    f'must be owner of "{target[2]}"',
                    "Only the owner or a superuser can grant privileges on it.",
                )
            for name in statement.roles:
                step = Access.with_grant if statement.gives else Access.without_grant
                # As in PostgreSQL, revoking a privilege on a table also revokes it on each column.
                for affected in [target] if statement.gives else [target, *changed.columns_of(target)]:
                    changed = step(changed, affected, name, statement.rights)
                for privilege, column in statement.columns:
                    changed = step(changed, self._column(context, target, column), name, [privilege])
        return changed

    def _column(self, context: Context, target: Object, name: str) -> Object:
        """Return the object on which a column's privileges are granted. The relation must have that column."""
        options = self.catalog.options.get(target[1:])
        if self.catalog.listed_table(*target[1:]) is None and not (options and options.is_incremental):
            raise NotSupportedError(
                "column privileges are only supported for tables and materialized views",
                hint="Create a view with these columns instead.",
            )
        if fold(name) not in (relation_columns(context.gateway, *target[1:]) or ()):
            raise ProgrammingError(
                f'column "{name}" of relation "{target[2]}" does not exist', sqlstate="42703"
            )
        return column_of(target, name)

    def _alter_default_privileges(self, statement: AlterDefaultPrivileges, user: str) -> Access:
        """Authorize ALTER DEFAULT PRIVILEGES, and return the access rules with the grants on future objects."""
        creators = [self.access.role(name).name for name in statement.makers] or [user.lower()]
        for creator in creators:
            if (
                self.who is not None
                and self.access.has_users
                and creator not in self.access.effective_roles(self.who)
            ):
                raise _denied(f'must be member of role "{creator}"')
        schemas = [self._schema(name) for name in statement.schemas] or [""]
        changed = self.access
        for schema, creator, name in product(schemas, creators, statement.roles):
            step = changed.with_grant if statement.gives else changed.without_grant
            changed = step((statement.kind, schema, creator), name, statement.rights)
        return changed

    def _schema(self, name: str) -> str:
        """Return an existing schema's case-folded name; `public` falls back to `main`. Raises ProgrammingError."""
        if ("SCHEMA", "main", fold(name)) in self.catalog.objects():
            return fold(name)
        if fold(name) not in ("main", "public"):
            raise ProgrammingError(f'schema "{name}" does not exist', sqlstate="3F000")
        return "main"

    def _targets(self, context: Context, statement: GrantOnTables) -> Iterable[Object]:
        """Return the relations that a GRANT or REVOKE names, or all relations or sequences of its schema."""
        known = self.catalog.objects()
        if statement.tables is None:
            schema = fold(statement.schema)
            if statement.only_sequences:
                return sorted(
                    (RELATION, *sequence.key)
                    for sequence in self.catalog.sequences
                    if sequence.key[0] == schema
                )
            return sorted(target for target in known if target[0] == RELATION and target[1] == schema)
        return [_resolve_object(context, known, RELATION, name) for name in statement.tables]

    def _change_owner(self, context: Context, statement: ChangeOwner) -> Access:
        """Return the access rules after OWNER TO. The caller must own the object and belong to the new owner."""
        kind = _OTHER_KINDS.get(statement.kind, RELATION)
        target = _resolve_object(context, self.catalog.objects(), kind, statement.target)
        owner = self.access.role(statement.owner).name
        if self.who is not None:
            if not self.access.owns(self.who, target):
                raise _denied(f'must be owner of "{target[2]}"')
            if owner not in self.access.effective_roles(self.who):
                raise _denied(f'must be member of role "{owner}"')
        return self.access.with_owner(target, owner)

    def _check_manages_users(self) -> None:
        """Raise a permission error unless the acting role is unrestricted or has MANAGE USERS."""
        if self.who is not None and not self.access.may(self.who, Privilege.MANAGE_USERS):
            granted = f"Use GRANT {Privilege.MANAGE_USERS} ON SYSTEM to grant the privilege."
            raise _denied(
                "permission denied to manage roles", granted if self.access.has_users else _FIRST_USER
            )

    def _check_no_escalation(self, role: Role) -> None:
        """Refuse to change or grant a role that has system privileges or attributes that the acting role lacks."""
        if self.who is None or role.name == self.who.lower():
            return
        groups = [self.access.role(name) for name in self.access.memberships(role.name) - {PUBLIC}]
        of_super = any(group.superuser or group.bypasses_policies for group in groups)
        more = [
            privilege
            for group in groups
            for privilege in group.system
            if not self.access.may(self.who, privilege)
        ]
        if of_super or more:
            raise _denied(f'role "{role.name}" has privileges that role "{self.who}" does not have')

    def _check_granted_attributes(self, changes: Mapping[str, Any]) -> None:
        """Raise a permission error if a role other than a superuser gives out SUPERUSER or BYPASSRLS."""
        if self.who is not None and changes.get("superuser"):
            raise _denied("must be superuser to create superusers")
        if self.who is not None and changes.get("bypasses_policies"):
            raise _denied("must be superuser to grant BYPASSRLS")


def _role_with(role: Role, changes: Mapping[str, Any]) -> Role:
    """Return a role with these attributes changed. `password` sets its verifier."""
    fields = {("verifier" if name == "password" else name): value for name, value in changes.items()}
    return replace(role, **fields)


def _resolve_object(context: Context, known: frozenset[Object], kind: str, name: tuple[str, ...]) -> Object:
    """Resolve a name to a (kind, schema, name) object. Raises ProgrammingError unless it is in `known`."""
    if kind == "SCHEMA":
        schema, last = "main", name[-1]
    elif context.gateway.is_elsewhere(name):
        schema, last = "", name[-1]
    else:
        schema, last = context.gateway.schema_and_name(name)
    target = (kind, fold(schema), fold(last))
    if target not in known:
        raise ProgrammingError(
            f'"{".".join(name)}" does not exist', sqlstate="42P01", hint="Use SHOW TABLES to list the tables."
        )
    return target


def _denied(message: str, hint: str = "Ask a superuser to do this.") -> ProgrammingError:
    """Return an insufficient-privilege error (42501) with this message and hint."""
    return ProgrammingError(message, sqlstate="42501", hint=hint)
