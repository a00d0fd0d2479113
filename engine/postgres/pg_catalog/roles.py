"""Roles, owners and grants as PostgreSQL's catalog tells them.

Where no roles are defined there is one, `duckraft`, that may do everything; it owns what nobody else does.
"""

from __future__ import annotations

from collections.abc import Iterator
from zlib import crc32

from ...access.rights import Right, TableRight
from ...access.roles import RELATION, Access
from ...types import Row
from .contents import OWNER, Contents
from .layout import SCHEMA as S
from .static import Columns, columns

SYSTEM_ROLE = "duckraft"
"""Who owns what belongs to no role."""

ANYBODY = "*"
"""In place of a role: whoever asks."""

_LETTERS = {
    TableRight.SELECT: "r",
    TableRight.INSERT: "a",
    TableRight.UPDATE: "w",
    TableRight.DELETE: "d",
    TableRight.TRUNCATE: "D",
    TableRight.REFERENCES: "x",
}
_FIRST_OID = 100_000
_MANY = 1_000_000_000


def role_oid(name: str) -> int:
    """The OID of a role: the same as long as it has its name."""
    return OWNER if name == SYSTEM_ROLE else _FIRST_OID + crc32(name.encode()) % _MANY


def tables(access: Access) -> dict[str, Columns]:
    """What `CONTENTS` reads."""
    roles = [role for role in access.roles.values() if role.name != SYSTEM_ROLE]
    return {
        "source_roles": columns(
            "oid:UINTEGER name:VARCHAR is_super:BOOLEAN logs_in:BOOLEAN makes_roles:BOOLEAN connections:INTEGER"
            " valid_until:TIMESTAMPTZ settings:VARCHAR[]",
            [
                (OWNER, SYSTEM_ROLE, True, not access.has_users, True, -1, None, None),
                *(
                    (
                        role_oid(role.name),
                        role.name,
                        role.superuser,
                        role.login,
                        role.superuser or Right.MANAGE_USERS in role.system,
                        -1 if role.connection_limit is None else role.connection_limit,
                        role.valid_until,
                        [f"{name}={value}" for name, value in role.settings.items()] or None,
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
            "role:VARCHAR oid:UINTEGER schema_name:VARCHAR name:VARCHAR privileges:VARCHAR[]", _rights(access)
        ),
        "source_anybody": columns("role:VARCHAR", [] if access.has_users else [(ANYBODY,)]),
    }


def _rights(access: Access) -> Iterator[Row]:
    """What each role may do with each relation, by itself or as a member of others."""
    targets = [target for target in {*access.grants, *access.owners} if target[0] == RELATION]
    for role in access.roles.values():
        for target in targets:
            rights = sorted(right.value for right in TableRight if access.may_on(role.name, target, right))
            if rights:
                yield role.name, role_oid(role.name), target[1], target[2], rights


def _owners(access: Access) -> Iterator[Row]:
    for (kind, schema, name), owner in access.owners.items():
        if kind == RELATION:
            yield schema, name, role_oid(owner)


def _grants(access: Access) -> Iterator[Row]:
    for (kind, schema, name), granted in access.grants.items():
        if kind != RELATION:
            continue
        owner = access.owners.get((kind, schema, name), SYSTEM_ROLE)
        for role, rights in granted.items():
            letters = "".join(letter for right, letter in _LETTERS.items() if right in rights)
            shown = "" if role == "public" else role
            yield schema, name, role, sorted(map(str, rights)), f"{shown}={letters}/{owner}"


CONTENTS: Contents = {
    "pg_authid": f"""
        SELECT oid, name AS rolname, is_super AS rolsuper, true AS rolinherit, makes_roles AS rolcreaterole,
            is_super AS rolcreatedb, logs_in AS rolcanlogin, connections AS rolconnlimit,
            valid_until AS rolvaliduntil, is_super AS rolbypassrls, 1260 AS tableoid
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
    "look_roles": f"SELECT oid AS duckraft_oid, rolname AS duckraft_name FROM {S}.pg_authid",
}
"""In the order in which they are made."""
