"""Roles, owners and grants appear in PostgreSQL's catalog.

If no roles are defined, there is only the superuser `duckraft`. It owns all objects that have no other owner.
"""

from __future__ import annotations

from collections.abc import Iterator
from zlib import crc32

from ...access.policies import Policy, RowSecurity
from ...access.privileges import Privilege, TablePrivilege
from ...access.roles import COLUMN, PUBLIC, RELATION, Access, Object
from ...access.visibility import POLICY_FILTER, RoleFilter, is_visible_sql, only_visible_sql
from ...parser.policies import ALL, VIEW_OPTIONS
from ...types import Row, fold_sql
from .contents import OWNER, Contents
from .layout import SCHEMA as S
from .static import Columns, columns

SYSTEM_ROLE = "duckraft"
"""This role owns all objects that have no other owner."""

ANY_ROLE = "*"
"""This wildcard matches any role."""

_LETTERS = {
    TablePrivilege.SELECT: "r",
    TablePrivilege.INSERT: "a",
    TablePrivilege.UPDATE: "w",
    TablePrivilege.DELETE: "d",
    TablePrivilege.TRUNCATE: "D",
    TablePrivilege.REFERENCES: "x",
}
_FIRST_OID = 100_000
_OID_RANGE = 1_000_000_000


def role_oid(name: str) -> int:
    """Return a role's OID, which is derived from its name."""
    return OWNER if name == SYSTEM_ROLE else _FIRST_OID + crc32(name.encode()) % _OID_RANGE


def tables(access: Access) -> dict[str, Columns]:
    """Return the source tables of pg_catalog's roles, memberships, owners, grants and policies.

    The result has the form `{table: {column: (type, values)}}`.
    """
    roles = [role for role in access.roles.values() if role.name != SYSTEM_ROLE]
    return {
        "source_roles": columns(
            "oid:UINTEGER name:VARCHAR is_super:BOOLEAN logs_in:BOOLEAN makes_roles:BOOLEAN connections:INTEGER"
            " valid_until:TIMESTAMPTZ settings:VARCHAR[] inherits:BOOLEAN bypasses:BOOLEAN",
            [
                (OWNER, SYSTEM_ROLE, True, not access.has_users, True, -1, None, None, True, True),
                *(
                    (
                        role_oid(role.name),
                        role.name,
                        role.superuser,
                        role.login,
                        role.superuser or Privilege.MANAGE_USERS in role.system,
                        -1 if role.connection_limit is None else role.connection_limit,
                        role.valid_until,
                        [f"{name}={value}" for name, value in role.settings.items()] or None,
                        role.inherits,
                        role.superuser or role.bypasses_policies,
                    )
                    for role in roles
                ),
            ],
        ),
        "source_members": columns(
            "role:UINTEGER member:UINTEGER",
            [(role_oid(group), role_oid(role.name)) for role in roles for group in sorted(role.members_of)],
        ),
        "source_owners": columns("schema_name:VARCHAR name:VARCHAR owner:UINTEGER", _owners(access)),
        "source_grants": columns(
            "schema_name:VARCHAR name:VARCHAR role:VARCHAR privileges:VARCHAR[] letters:VARCHAR",
            _grants(access),
        ),
        "source_rights": columns(
            "role:VARCHAR oid:UINTEGER schema_name:VARCHAR name:VARCHAR privileges:VARCHAR[]",
            _effective_privileges(access),
        ),
        **_row_and_column_security(access),
        "source_anybody": columns("role:VARCHAR", [] if access.roles else [(ANY_ROLE,)]),
    }


def _row_and_column_security(access: Access) -> dict[str, Columns]:
    """Return the catalog's source tables for row-level security flags, policies and column grants, by name."""
    table, secured = "schema_name:VARCHAR name:VARCHAR", access.row_security.items()
    return {
        "source_row_security": columns(
            f"{table} is_enabled:BOOLEAN is_forced:BOOLEAN options:VARCHAR[]",
            [
                (*key[1:], security.is_enabled, security.is_forced, _view_options(security))
                for key, security in secured
            ],
        ),
        "source_policies": columns(
            f"{table} oid:UINTEGER policy:VARCHAR command:VARCHAR letter:VARCHAR is_permissive:BOOLEAN"
            " roles:VARCHAR[] role_oids:UINTEGER[] qual:VARCHAR with_check:VARCHAR",
            [(*key[1:], *_policy(key, policy)) for key, security in secured for policy in security.policies],
        ),
        "source_column_grants": columns(
            f"{table} column_name:VARCHAR role:VARCHAR privileges:VARCHAR[] letters:VARCHAR members:VARCHAR[]",
            _column_grants(access),
        ),
    }


def _view_options(security: RowSecurity) -> list[str] | None:
    """Return a view's `reloptions`, or None if it has none."""
    return [
        f"{name.lower()}=true" for name, field in VIEW_OPTIONS.items() if getattr(security, field)
    ] or None


def _policy(table: Object, policy: Policy) -> Row:
    """Return the values that `pg_policy` and `pg_policies` show for one row-level security policy."""
    letter = "*" if policy.command == ALL else _LETTERS[TablePrivilege(policy.command)]
    oids = [0 if name == PUBLIC else role_oid(name) for name in policy.roles]
    using, check = (f"({sql})" if sql else None for sql in (policy.using, policy.check))
    oid = role_oid(" ".join((*table, policy.name)))
    return (
        oid,
        policy.name,
        policy.command,
        letter,
        policy.is_permissive,
        list(policy.roles),
        oids,
        using,
        check,
    )


def _column_grants(access: Access) -> Iterator[Row]:
    """Yield a row per column and grantee, with its privileges, its ACL item and the roles that can use them."""
    for (kind, schema, name), granted in access.grants.items():
        for role, privileges in granted.items() if kind.startswith(COLUMN) else ():
            members = [member for member in access.roles if role in access.effective_roles(member)]
            item = _acl_item(access, (RELATION, schema, name), role, privileges)
            yield schema, name, kind.removeprefix(COLUMN), role, sorted(map(str, privileges)), item, members


def _acl_item(access: Access, table: Object, role: str, privileges: frozenset[TablePrivilege]) -> str:
    """Format a role's privileges as a PostgreSQL ACL item such as `ann=rw/bob`, with the owner as grantor."""
    letters = "".join(letter for privilege, letter in _LETTERS.items() if privilege in privileges)
    return f"{'' if role == PUBLIC else role}={letters}/{access.owners.get(table, SYSTEM_ROLE)}"


def _effective_privileges(access: Access) -> Iterator[Row]:
    """Yield each role's privileges on each relation, including inherited ones."""
    targets = [target for target in {*access.grants, *access.owners} if target[0] == RELATION]
    for role in access.roles.values():
        for target in targets:
            privileges = sorted(
                privilege.value
                for privilege in TablePrivilege
                if access.has_table_privilege(role.name, target, privilege)
            )
            if privileges:
                yield role.name, role_oid(role.name), target[1], target[2], privileges


def _owners(access: Access) -> Iterator[Row]:
    """Yield (schema, name, owner OID) for each relation that has a recorded owner."""
    for (kind, schema, name), owner in access.owners.items():
        if kind == RELATION:
            yield schema, name, role_oid(owner)


def _grants(access: Access) -> Iterator[Row]:
    """Yield a row per relation and grantee, with the directly granted privileges and their ACL item."""
    for (kind, schema, name), granted in access.grants.items():
        if kind != RELATION:
            continue
        for role, privileges in granted.items():
            yield (
                schema,
                name,
                role,
                sorted(map(str, privileges)),
                _acl_item(access, (kind, schema, name), role, privileges),
            )


CONTENTS: Contents = {
    "pg_authid": f"""
        SELECT oid, name AS rolname, is_super AS rolsuper, inherits AS rolinherit, makes_roles AS rolcreaterole,
            is_super AS rolcreatedb, logs_in AS rolcanlogin, connections AS rolconnlimit,
            valid_until AS rolvaliduntil, bypasses AS rolbypassrls, 1260 AS tableoid
        FROM {S}.source_roles
    """,
    "pg_roles": f"""
        SELECT r.* EXCLUDE (tableoid, rolpassword), '********' AS rolpassword, s.settings AS rolconfig
        FROM {S}.pg_authid AS r JOIN {S}.source_roles AS s ON s.oid = r.oid
    """,
    "pg_db_role_setting": f"""
        SELECT 0 AS setdatabase, oid AS setrole, settings AS setconfig
        FROM {S}.source_roles WHERE settings IS NOT NULL
    """,
    "pg_user": f"""
        SELECT rolname AS usename, oid AS usesysid, rolcreatedb AS usecreatedb, rolsuper AS usesuper,
            rolbypassrls AS usebypassrls, '********' AS passwd, rolvaliduntil AS valuntil
        FROM {S}.pg_authid WHERE rolcanlogin
    """,
    "pg_shadow": f"SELECT * REPLACE (NULL AS passwd) FROM {S}.pg_user",
    "pg_auth_members": f"SELECT role AS roleid, member, {OWNER} AS grantor FROM {S}.source_members",
    "pg_group": f"""
        SELECT r.rolname AS groname, r.oid AS grosysid,
            (SELECT list(m.member) FROM {S}.pg_auth_members AS m WHERE m.roleid = r.oid) AS grolist
        FROM {S}.pg_authid AS r WHERE NOT r.rolcanlogin
    """,
}
"""These relations are filled in this order."""

LOOKUP_VIEW = f"""
    CREATE OR REPLACE VIEW {S}.look_roles AS SELECT oid AS duckraft_oid, rolname AS duckraft_name FROM {S}.pg_authid
"""

_VISIBLE_OIDS = f"SELECT oid FROM {S}.source_pg_authid WHERE {is_visible_sql('rolname')}"
_GRANTEE = f"coalesce(nullif(regexp_extract(item, '^(.*)=[^=/]*/', 1), ''), '{PUBLIC}')"


def _is_listed(oid: str, name: str) -> str:
    """Return the condition that a role is visible or an owner. Clients join relations with their owners."""
    return f"{is_visible_sql(name)} OR {oid} IN (SELECT relowner FROM {S}.source_pg_class)"


def _visible_oids(oids: str) -> str:
    """Return SQL for a list of role OIDs without the hidden ones. 0 stands for PUBLIC."""
    # ARRAY(…) would call a user's macro named array_agg.
    visible = f"SELECT list(id) FROM ({_VISIBLE_OIDS} UNION ALL SELECT 0::UINTEGER) AS visible(id)"
    return f"list_sort(list_intersect({oids}, ({visible})))"


FILTERS = {
    "pg_authid": RoleFilter(_is_listed("oid", "rolname")),
    "pg_roles": RoleFilter(
        _is_listed("oid", "rolname"), f"CASE WHEN {is_visible_sql('rolname')} THEN rolconfig END AS rolconfig"
    ),
    **dict.fromkeys(("pg_user", "pg_shadow"), RoleFilter(_is_listed("usesysid", "usename"))),
    "pg_group": RoleFilter(is_visible_sql("groname"), f"{_visible_oids('grolist')} AS grolist"),
    "pg_auth_members": RoleFilter(f"member IN ({_VISIBLE_OIDS})"),
    "pg_db_role_setting": RoleFilter(f"setrole IN ({_VISIBLE_OIDS})"),
    "pg_policy": RoleFilter(
        f"polroles = [] OR {_visible_oids('polroles')} <> []", f"{_visible_oids('polroles')} AS polroles"
    ),
    "pg_policies": POLICY_FILTER,
    "pg_class": RoleFilter(replaced=f"{only_visible_sql('relacl', _GRANTEE)} AS relacl"),
    "pg_attribute": RoleFilter(replaced=f"{only_visible_sql('attacl', _GRANTEE)} AS attacl"),
    "pg_prepared_xacts": RoleFilter(is_visible_sql("owner")),
    "information_schema.table_privileges": RoleFilter(is_visible_sql("grantee")),
    "information_schema.role_table_grants": RoleFilter(is_visible_sql("grantee")),
    "information_schema.enabled_roles": RoleFilter(is_visible_sql("role_name")),
}
"""These relations name roles, so each session reads them through a view that hides those that it may not see."""

_JOIN_RELATION = f"""
    JOIN {S}.pg_class AS c ON {fold_sql("c.relname")} = s.name JOIN {S}.pg_namespace AS n ON n.oid = c.relnamespace
    JOIN {S}.source_schemas AS o ON o.oid = n.oid AND {fold_sql("o.schema_name")} = s.schema_name
"""

TABLE_SECURITY_CONTENTS: Contents = {
    "pg_policy": f"""
        SELECT s.oid, policy AS polname, c.oid AS polrelid, letter AS polcmd, is_permissive AS polpermissive,
            role_oids AS polroles, qual AS polqual, with_check AS polwithcheck, 3256 AS tableoid
        FROM {S}.source_policies AS s {_JOIN_RELATION}
    """,
    "pg_policies": f"""
        SELECT nspname AS schemaname, relname AS tablename, policy AS policyname, roles, command AS cmd, qual,
            with_check, CASE WHEN is_permissive THEN 'PERMISSIVE' ELSE 'RESTRICTIVE' END AS permissive
        FROM {S}.source_policies AS s {_JOIN_RELATION}
    """,
    "look_column_rights": f"""
        SELECT c.oid AS duckraft_relation, [column_name, CAST(attnum AS VARCHAR)] AS duckraft_column,
            members AS duckraft_roles, privileges AS duckraft_privileges
        FROM {S}.source_column_grants AS s {_JOIN_RELATION}
        JOIN {S}.pg_attribute ON attrelid = c.oid AND {fold_sql("attname")} = column_name
    """,
}
"""These relations are filled after `pg_class` and `pg_attribute`."""
