"""These system tables show roles, privileges, row-level security policies and the audit log."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import TYPE_CHECKING

from ...access.visibility import POLICY_FILTER, RoleFilter, is_visible_sql
from ...types import Row
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _users(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.users`: each role with its attributes, sorted by name."""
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
            [f"{name}={value}" for name, value in sorted(role.settings.items())]
            + [f"{name}={value} LOCKED" for name, value in sorted(role.locked_settings.items())],
            role.statement_limit_ms,
            role.concurrency_limit,
            None if role.priority is None else role.priority.name.lower(),
        )
        for _, role in sorted(roles.items())
    ]


def _grants(gateway: Gateway) -> Sequence[Row]:
    """Return the rows for system privileges, object privileges and owners, in that order."""
    access = gateway.catalog.access
    on_system = [
        (role.name, privilege, "SYSTEM", None, None)
        for _, role in sorted(access.roles.items())
        for privilege in sorted(role.system)
    ]
    on_objects = [
        (name, privilege, kind, schema, object_name)
        for (kind, schema, object_name), granted in sorted(access.grants.items())
        for name, privileges in sorted(granted.items())
        for privilege in sorted(privileges)
    ]
    owned = [
        (owner, "OWNER", kind, schema, object_name)
        for (kind, schema, object_name), owner in sorted(access.owners.items())
    ]
    return on_system + on_objects + owned


def _policies(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.policies`, one per row-level security policy."""
    return [
        (
            *table[1:],
            security.is_enabled,
            security.is_forced,
            policy.name,
            policy.command,
            policy.is_permissive,
            list(policy.roles),
            policy.using or None,
            policy.check or None,
        )
        for table, security in sorted(gateway.catalog.access.row_security.items())
        for policy in security.policies
    ]


def _audit(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.audit`: the recent audit log entries, oldest first."""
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
        "Users and roles.",
        (
            SystemColumn("user_name", "VARCHAR", "role name"),
            SystemColumn("can_login", "BOOLEAN", "true for users"),
            SystemColumn("is_superuser", "BOOLEAN", "whether it is a superuser"),
            SystemColumn("has_password", "BOOLEAN", "whether a password is set"),
            SystemColumn("connection_limit", "BIGINT", "maximum sessions; `NULL`: no limit"),
            SystemColumn("valid_until", "TIMESTAMPTZ", "login expiry; `NULL`: never"),
            SystemColumn("member_of", "VARCHAR[]", "roles it inherits privileges from"),
            SystemColumn("system_rights", "VARCHAR[]", "privileges granted `ON SYSTEM`"),
            SystemColumn("settings", "VARCHAR[]", "session defaults, as `name=value`"),
            SystemColumn("statement_limit_ms", "BIGINT", "`STATEMENT LIMIT`; `NULL`: none"),
            SystemColumn("concurrency_limit", "BIGINT", "`CONCURRENCY LIMIT`; `NULL`: none"),
            SystemColumn("priority", "VARCHAR", "`low`, `normal` or `high`; `NULL`: inherited"),
        ),
        _users,
        role_filter=RoleFilter(is_visible_sql("user_name")),
    ),
    SystemTable(
        "grants",
        "Privileges and ownership, one row per grant or owner.",
        (
            SystemColumn("grantee", "VARCHAR", "role, or `public`"),
            SystemColumn("granted", "VARCHAR", "privilege, or `OWNER`"),
            SystemColumn(
                "object_kind",
                "VARCHAR",
                "`SYSTEM`, `RELATION` (table, view, sequence), `COLUMN name`, `SCHEMA`, `MACRO`, `TYPE`",
            ),
            SystemColumn("object_schema", "VARCHAR", "object; `NULL` for `SYSTEM`"),
            SystemColumn("object_name", "VARCHAR", "object; `NULL` for `SYSTEM`"),
        ),
        _grants,
        role_filter=RoleFilter(f"granted = 'OWNER' OR {is_visible_sql('grantee')}"),
    ),
    SystemTable(
        "policies",
        "Row-level security policies.",
        (
            SystemColumn("table_schema", "VARCHAR", "table"),
            SystemColumn("table_name", "VARCHAR", "table"),
            SystemColumn("is_enabled", "BOOLEAN", "whether the table's policies apply"),
            SystemColumn("is_forced", "BOOLEAN", "whether they also apply to its owner"),
            SystemColumn("policy_name", "VARCHAR", "name"),
            SystemColumn("command", "VARCHAR", "`ALL`, `SELECT`, `INSERT`, `UPDATE` or `DELETE`"),
            SystemColumn("is_permissive", "BOOLEAN", "false if restrictive"),
            SystemColumn("roles", "VARCHAR[]", "roles, or `public`"),
            SystemColumn("using_condition", "VARCHAR", "condition on existing rows"),
            SystemColumn("check_condition", "VARCHAR", "condition on new rows"),
        ),
        _policies,
        role_filter=POLICY_FILTER,
    ),
    SystemTable(
        "audit",
        "Recent audit log entries (admin statements, logins, denials), oldest first.",
        (
            SystemColumn("happened_at", "TIMESTAMPTZ", "event time"),
            SystemColumn("event", "VARCHAR", "`statement`, `log-in` or `refused`"),
            SystemColumn("user_name", "VARCHAR", "user; `NULL` without users"),
            SystemColumn("protocol", "VARCHAR", "`embedded`, `postgres`, `lines`, `quack`, `api` or `http`"),
            SystemColumn("address", "VARCHAR", "client address"),
            SystemColumn("application", "VARCHAR", "application name"),
            SystemColumn("session", "VARCHAR", "session ID"),
            SystemColumn("statement", "VARCHAR", "SQL text, with passwords masked"),
            SystemColumn("outcome", "VARCHAR", "SQLSTATE; `00000` for success"),
        ),
        _audit,
    ),
)
