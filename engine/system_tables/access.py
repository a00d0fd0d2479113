"""`duckraft.users`, `duckraft.grants`, `duckraft.audit`: who there is, what they may do, what they have done."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import TYPE_CHECKING

from ..types import Row
from .table import Shown, SystemTable

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway


def _users(gateway: Gateway) -> Sequence[Row]:
    roles = gateway.catalog.access.roles
    return [
        (
            role.name,
            role.login,
            role.superuser,
            role.verifier is not None,
            role.connection_limit,
            role.valid_until,
            sorted(role.members_of),
            sorted(role.system),
            [f"{name}={value}" for name, value in sorted(role.settings.items())],
            role.statement_limit_ms,
        )
        for _, role in sorted(roles.items())
    ]


def _grants(gateway: Gateway) -> Sequence[Row]:
    """Rights on the system, rights on objects, owners: in this order, each by role and object."""
    access = gateway.catalog.access
    on_system = [
        (role.name, right, "SYSTEM", None, None)
        for _, role in sorted(access.roles.items())
        for right in sorted(role.system)
    ]
    on_objects = [
        (name, right, kind, schema, known)
        for (kind, schema, known), granted in sorted(access.grants.items())
        for name, rights in sorted(granted.items())
        for right in sorted(rights)
    ]
    owned = [
        (owner, "OWNER", kind, schema, known)
        for (kind, schema, known), owner in sorted(access.owners.items())
    ]
    return on_system + on_objects + owned


def _audit(gateway: Gateway) -> Sequence[Row]:
    return [
        (
            datetime.fromisoformat(entry["at"]),
            entry["event"],
            entry["user"] or None,
            entry["protocol"] or None,
            entry["address"] or None,
            entry["application"] or None,
            entry["session"] or None,
            entry["statement"] or None,
            entry["outcome"],
        )
        for entry in gateway.access.audit.entries()
    ]


TABLES = (
    SystemTable(
        "users",
        "The users and roles.",
        (
            Shown("user_name", "VARCHAR", "its name"),
            Shown("can_login", "BOOLEAN", "a user can, a mere role cannot"),
            Shown("is_superuser", "BOOLEAN", "whether it may do everything"),
            Shown("has_password", "BOOLEAN", "whether it has one; only a verifier is stored"),
            Shown("connection_limit", "BIGINT", "of open sessions; `NULL`: none"),
            Shown("valid_until", "TIMESTAMPTZ", "when its log-in expires; `NULL`: never"),
            Shown("member_of", "VARCHAR[]", "roles whose rights it has, too"),
            Shown("system_rights", "VARCHAR[]", "what was granted to it `ON SYSTEM`"),
            Shown("settings", "VARCHAR[]", "that its sessions begin with, as `name=value`"),
            Shown("statement_limit_ms", "BIGINT", "its `STATEMENT LIMIT`; `NULL`: none"),
        ),
        _users,
    ),
    SystemTable(
        "grants",
        "What roles may do: a row for each right on the system or an object, and for each owner.",
        (
            Shown("grantee", "VARCHAR", "the role; `public` for everybody"),
            Shown("granted", "VARCHAR", "the right, or `OWNER`"),
            Shown(
                "object_kind",
                "VARCHAR",
                "`SYSTEM`, `RELATION` (table, view, sequence), `SCHEMA`, `MACRO`, `TYPE`",
            ),
            Shown("object_schema", "VARCHAR", "the object; `NULL` for the system"),
            Shown("object_name", "VARCHAR", "the object; `NULL` for the system"),
        ),
        _grants,
    ),
    SystemTable(
        "audit",
        "The last entries of the audit log: admin statements, log-ins, what was refused; the oldest first.",
        (
            Shown("happened_at", "TIMESTAMPTZ", "when"),
            Shown("event", "VARCHAR", "`statement`, `log-in` or `refused`"),
            Shown("user_name", "VARCHAR", "who; `NULL` without users"),
            Shown("protocol", "VARCHAR", "`embedded`, `postgres`, `lines`, `quack` or `http`"),
            Shown("address", "VARCHAR", "of the client"),
            Shown("application", "VARCHAR", "as the client calls itself"),
            Shown("session", "VARCHAR", "the session"),
            Shown("statement", "VARCHAR", "what was sent, with passwords masked"),
            Shown("outcome", "VARCHAR", "an SQLSTATE; `00000` for success"),
        ),
        _audit,
    ),
)
