"""Roles, grants and owners are converted to and from JSON for the catalog file.

`access_from_json(access_to_json(a)) == a` always holds. Malformed input raises ValueError, KeyError or TypeError, which
the catalog's codec reports as corruption.
"""

from __future__ import annotations

from dataclasses import asdict
from datetime import datetime
from typing import TYPE_CHECKING, Any

from .policies import Policy, RowSecurity
from .privileges import Privilege, TablePrivilege
from .roles import Access, Object, Priority, Role

if TYPE_CHECKING:
    from .verifiers import Verifier


def access_to_json(access: Access) -> dict[str, Any]:
    """Encode a database's roles, grants, owners and row-level security as a JSON object."""
    identity_count = {"made": access.made} if access.made else {}
    secured = [
        {"object": list(key), **_row_security_to_json(security)}
        for key, security in sorted(access.row_security.items())
    ]
    return {
        **identity_count,
        **({"row_security": secured} if secured else {}),
        "roles": [_role_to_json(role) for _, role in sorted(access.roles.items())],
        "grants": [
            {"object": list(target), "role": role, "rights": sorted(privileges)}
            for target, granted in sorted(access.grants.items())
            for role, privileges in sorted(granted.items())
        ],
        "owners": [
            {"object": list(target), "role": owner} for target, owner in sorted(access.owners.items())
        ],
    }


def access_from_json(value: Any) -> Access:
    """Decode roles, grants, owners and row-level security from JSON. Raises ValueError, KeyError or TypeError."""
    grants: dict[Object, dict[str, frozenset[TablePrivilege]]] = {}
    for each in _list(value["grants"]):
        granted = grants.setdefault(_object(each["object"]), {})
        granted[_text(each["role"])] = frozenset(
            TablePrivilege(privilege) for privilege in _list(each["rights"])
        )
    roles = [_role_from_json(role) for role in _list(value["roles"])]
    owners = {_object(each["object"]): _text(each["role"]) for each in _list(value["owners"])}
    identity_count = value.get("made", 0)
    if not isinstance(identity_count, int):
        raise ValueError("role count is not a number")
    secured = {_object(each["object"]): _row_security(each) for each in _list(value.get("row_security", []))}
    return Access({role.name: role for role in roles}, grants, owners, identity_count, secured)


def _row_security_to_json(security: RowSecurity) -> dict[str, Any]:
    """Encode row-level security flags and policies. `is_barrier` is omitted if false, as in earlier formats."""
    return {name: value for name, value in asdict(security).items() if value or name != "is_barrier"}


def _row_security(value: Any) -> RowSecurity:
    """Decode a table's row-level security flags and policies from JSON."""
    policies = tuple(
        Policy(
            _text(policy["name"]),
            _text(policy["command"]),
            _boolean(policy["is_permissive"]),
            tuple(map(_text, policy["roles"])),
            _text(policy["using"]),
            _text(policy["check"]),
        )
        for policy in value["policies"]
    )
    return RowSecurity(
        _boolean(value["is_enabled"]),
        _boolean(value["is_forced"]),
        _boolean(value["is_invoker"]),
        policies,
        _boolean(value.get("is_barrier", False)),
    )


def _role_to_json(role: Role) -> dict[str, Any]:
    """Encode a role as a JSON object, omitting optional attributes that have their defaults."""
    # Omit empty settings, so that versions without role settings can still open the file.
    settings = {"settings": dict(sorted(role.settings.items()))} if role.settings else {}
    identity = {"identity": role.identity} if role.identity != role.name else {}
    limit = {"statement_limit_ms": role.statement_limit_ms} if role.statement_limit_ms else {}
    concurrency = {"concurrency_limit": role.concurrency_limit} if role.concurrency_limit else {}
    priority = {"priority": role.priority.name} if role.priority else {}
    return {
        "name": role.name,
        "verifier": None if role.verifier is None else str(role.verifier),
        "login": role.login,
        "superuser": role.superuser,
        "connection_limit": role.connection_limit,
        "valid_until": None if role.valid_until is None else role.valid_until.isoformat(),
        "members_of": sorted(role.members_of),
        "system": sorted(role.system),
        **settings,
        **identity,
        **limit,
        **concurrency,
        **priority,
        **({"bypasses_policies": True} if role.bypasses_policies else {}),
        **({} if role.inherits else {"inherits": False}),
        **({"locked_settings": dict(sorted(role.locked_settings.items()))} if role.locked_settings else {}),
    }


def _role_from_json(value: Any) -> Role:
    """Decode a role from its JSON object, with defaults for missing optional attributes."""
    until = value["valid_until"]
    return Role(
        name=_text(value["name"]),
        verifier=None if value["verifier"] is None else _verifier(value["verifier"]),
        login=_boolean(value["login"]),
        superuser=_boolean(value["superuser"]),
        connection_limit=_limit(value["connection_limit"]),
        valid_until=None if until is None else datetime.fromisoformat(_text(until)),
        members_of=frozenset(_text(name) for name in _list(value["members_of"])),
        system=frozenset(Privilege(privilege) for privilege in _list(value["system"])),
        settings={_text(name): _text(setting) for name, setting in dict(value.get("settings", {})).items()},
        identity=_text(value.get("identity", "")),
        statement_limit_ms=_limit(value.get("statement_limit_ms")),
        concurrency_limit=_limit(value.get("concurrency_limit")),
        priority=Priority[_text(value["priority"])] if "priority" in value else None,
        bypasses_policies=_boolean(value.get("bypasses_policies", False)),
        inherits=_boolean(value.get("inherits", True)),
        locked_settings={
            _text(name): _text(setting) for name, setting in dict(value.get("locked_settings", {})).items()
        },
    )


def _limit(value: Any) -> int | None:
    """Return a JSON value unchanged if it is an integer or None (no limit). Raises ValueError."""
    if value is not None and (not isinstance(value, int) or isinstance(value, bool)):
        raise ValueError(f"expected a limit, found {value!r}")
    return value


def _verifier(text: Any) -> Verifier:
    """Parse the text of a stored password verifier. Raises ValueError."""
    from .verifiers import Verifier  # Imported lazily: few databases have passwords.

    found = Verifier.parse(_text(text))
    if found is None:
        raise ValueError("invalid password verifier")
    return found


def _object(value: Any) -> Object:
    """Decode a JSON list into an object's (kind, schema, name). Raises ValueError."""
    kind, schema, name = _list(value)
    return _text(kind), _text(schema), _text(name)


def _list(value: Any) -> list[Any]:
    """Return a JSON value unchanged if it is a list. Raises ValueError."""
    if not isinstance(value, list):
        raise ValueError(f"expected a list, found {value!r}")
    return value


def _text(value: Any) -> str:
    """Return a JSON value unchanged if it is a string. Raises ValueError."""
    if not isinstance(value, str):
        raise ValueError(f"expected a string, found {value!r}")
    return value


def _boolean(value: Any) -> bool:
    """Return a JSON value unchanged if it is a boolean. Raises ValueError."""
    if not isinstance(value, bool):
        raise ValueError(f"expected true or false, found {value!r}")
    return value
