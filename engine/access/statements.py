"""The access control parser reads role DDL, GRANT, REVOKE and OWNER TO.

    CREATE USER|ROLE [IF NOT EXISTS] name [WITH] [PASSWORD 'text'|NULL] [[NO]LOGIN] [[NO]SUPERUSER]
        [CONNECTION LIMIT n] [STATEMENT LIMIT 'duration'|NULL] [VALID UNTIL 'time'] [IN ROLE name, …]
        [CONCURRENCY LIMIT n|NULL] [PRIORITY LOW|NORMAL|HIGH|NULL] [[NO]BYPASSRLS] [[NO]INHERIT]
    ALTER USER|ROLE name [WITH] the same options, or RENAME TO name
    ALTER USER|ROLE name SET setting TO|= value [LOCKED]|DEFAULT, or RESET setting|ALL
    DROP USER|ROLE [IF EXISTS] name, …
    GRANT|REVOKE privilege [(column, …)], … ON [TABLE] name, … | ALL TABLES|SEQUENCES IN SCHEMA name
        TO|FROM role|PUBLIC, …
    GRANT USAGE ON SCHEMA name TO role, …; GRANT CONNECT ON DATABASE name TO role, …
    ALTER DEFAULT PRIVILEGES [FOR ROLE role, …] [IN SCHEMA name, …]
        GRANT|REVOKE privilege, … ON TABLES|SEQUENCES TO|FROM …
    GRANT|REVOKE privilege, … ON SYSTEM TO|FROM role, …
    GRANT|REVOKE role, … TO|FROM role, …
    ALTER TABLE|VIEW|SEQUENCE|… name OWNER TO role

Errors never quote a password. The parser checks neither that the roles and tables exist, nor the user's privileges.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from ..errors import NotSupportedError, ProgrammingError
from ..lazy import dataclass
from ..parser.durations import milliseconds
from ..parser.lexer import Kind
from ..parser.words import Words
from .privileges import Privilege, TablePrivilege
from .roles import COLUMN_PRIVILEGES, NEW_SEQUENCES, NEW_TABLES, Priority

_ROLE_USAGE = (
    "CREATE USER name [PASSWORD 'text'] [[NO]LOGIN] [[NO]SUPERUSER] [CONNECTION LIMIT n] [VALID UNTIL 'time']"
    " [STATEMENT LIMIT 'duration'] [CONCURRENCY LIMIT n] [PRIORITY LOW | NORMAL | HIGH] [IN ROLE name]"
    " [[NO]BYPASSRLS] [[NO]INHERIT];"
    " ALTER USER takes the same, RENAME TO, SET setting = value [LOCKED] and RESET setting."
)
_GRANT_USAGE = (
    f"GRANT {' | '.join(TablePrivilege)} | ALL ON [TABLE] name TO role;"
    f" GRANT {' | '.join(Privilege)} | ALL ON SYSTEM TO role;"
    " GRANT role TO role; REVOKE … FROM role."
)
DEFAULT_USAGE = (
    "ALTER DEFAULT PRIVILEGES [FOR ROLE role [, …]] [IN SCHEMA schema [, …]] {GRANT | REVOKE} privilege [, …]"
    " ON {TABLES | SEQUENCES} {TO | FROM} role [, …]"
)
_IMPLICIT_PRIVILEGES = {
    "SCHEMA": ("USAGE",),
    "SCHEMAS": ("USAGE",),
    "DATABASE": ("CONNECT", "TEMP", "TEMPORARY"),
    "FUNCTIONS": ("EXECUTE", "ALL", "ALL PRIVILEGES"),
    "ROUTINES": ("EXECUTE", "ALL", "ALL PRIVILEGES"),
    "TYPES": ("USAGE", "ALL", "ALL PRIVILEGES"),
}
"""PostgreSQL grants these privileges on each kind of object. In duckraft, every role has them."""
_ROLE_WORDS = ("USER", "ROLE", "GROUP")
_SWITCHES: dict[str, tuple[str, bool]] = {
    "LOGIN": ("login", True),
    "NOLOGIN": ("login", False),
    "SUPERUSER": ("superuser", True),
    "NOSUPERUSER": ("superuser", False),
    "BYPASSRLS": ("bypasses_policies", True),
    "NOBYPASSRLS": ("bypasses_policies", False),
    "INHERIT": ("inherits", True),
    "NOINHERIT": ("inherits", False),
}
_MAX_LIMIT = 1_000_000


@dataclass(frozen=True, slots=True)
class CreateRole:
    """This is a parsed CREATE USER or CREATE ROLE. The new role becomes a member of `in_roles`.

    `changes` holds `Role` fields by name, except that the password is text under `password`.
    """

    name: str
    changes: Mapping[str, Any]
    if_not_exists: bool
    in_roles: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class AlterRole:
    """This is a parsed ALTER USER. `changes` has only the given options, and `new_name` comes from RENAME TO."""

    name: str
    changes: Mapping[str, Any]
    new_name: str | None = None


@dataclass(frozen=True, slots=True)
class SetForRole:
    """This is a parsed ALTER USER … SET or RESET.

    `setting` is case-folded, or None for all settings. A `value` of None removes the role's own value.
    """

    name: str
    setting: str | None
    value: str | None
    is_locked: bool = False


@dataclass(frozen=True, slots=True)
class DropRoles:
    """This is a parsed DROP USER or DROP ROLE."""

    names: tuple[str, ...]
    if_exists: bool


@dataclass(frozen=True, slots=True)
class GrantOnTables:
    """This grants table privileges, or revokes them if `gives` is false.

    `tables` holds qualified names, or is None for all tables in `schema`.
    """

    gives: bool
    rights: tuple[TablePrivilege, ...]
    tables: tuple[tuple[str, ...], ...] | None
    schema: str
    roles: tuple[str, ...]
    only_sequences: bool = False
    columns: tuple[tuple[TablePrivilege, str], ...] = ()
    """These privileges are on single columns."""


@dataclass(frozen=True, slots=True)
class AlterDefaultPrivileges:
    """This is a parsed ALTER DEFAULT PRIVILEGES.

    `kind` is NEW_TABLES or NEW_SEQUENCES. Empty `makers` means the current user, and empty `schemas` all schemas.
    """

    gives: bool
    rights: tuple[TablePrivilege, ...]
    kind: str
    roles: tuple[str, ...]
    makers: tuple[str, ...]
    schemas: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class RedundantGrant:
    """This is a GRANT of a privilege that every role already has, such as USAGE on a schema."""

    roles: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class GrantOnSystem:
    """This grants system privileges, or revokes them if `gives` is false."""

    gives: bool
    rights: tuple[Privilege, ...]
    roles: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class GrantRoles:
    """This grants `roles` membership in `groups`, or revokes it if `gives` is false."""

    gives: bool
    groups: tuple[str, ...]
    roles: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ChangeOwner:
    """This is a parsed ALTER … OWNER TO. `kind` is the word after ALTER."""

    kind: str
    target: tuple[str, ...]
    owner: str


AccessStatement = (
    CreateRole
    | AlterRole
    | SetForRole
    | DropRoles
    | GrantOnTables
    | GrantOnSystem
    | GrantRoles
    | ChangeOwner
    | AlterDefaultPrivileges
    | RedundantGrant
)


def parse_access(text: str) -> AccessStatement:
    """Parse role DDL, GRANT, REVOKE, ALTER DEFAULT PRIVILEGES or OWNER TO. Raises ProgrammingError."""
    words = Words(text, _ROLE_USAGE)
    verb = words.name().upper()
    if verb in ("GRANT", "REVOKE"):
        words.usage = _GRANT_USAGE
        statement: AccessStatement = _grant(words, verb == "GRANT")
    elif verb == "ALTER" and words.take("DEFAULT", "PRIVILEGES"):
        words.usage = DEFAULT_USAGE
        statement = _default_privileges(words)
    elif verb == "ALTER" and words.take_one(*_ROLE_WORDS) is None:
        statement = _change_owner(words)
    else:
        statement = _role_ddl(words, verb)
    words.finish()
    return statement


def _role_ddl(words: Words, verb: str) -> CreateRole | AlterRole | SetForRole | DropRoles:
    """Parse the rest of a CREATE, ALTER or DROP of a user or role."""
    if verb == "ALTER":
        name = words.name()
        if words.take("RENAME", "TO"):
            return AlterRole(name, {}, _new_name(words))
        if words.take("SET") or words.take("RESET"):
            return _setting(words, name, sets=words.lexemes[words.index - 1].upper == "SET")
        changes, groups = _options(words)
        if groups:
            raise ProgrammingError(
                "ALTER USER does not accept IN ROLE", sqlstate="42601", hint="Use GRANT role TO role."
            )
        return AlterRole(name, changes)
    is_user = words.take("USER")
    if not is_user and words.take_one(*_ROLE_WORDS) is None:
        raise words.error()
    if verb == "DROP":
        if_exists = words.take("IF", "EXISTS")
        return DropRoles(_names(words), if_exists)
    if_not_exists = words.take("IF", "NOT", "EXISTS")
    name = _new_name(words)
    changes, groups = _options(words)
    return CreateRole(name, {"login": is_user, **changes}, if_not_exists, groups)


def _setting(words: Words, role: str, *, sets: bool) -> SetForRole:
    """Parse what follows ALTER USER name SET, or RESET if `sets` is false."""
    if not sets and words.take("ALL"):
        return SetForRole(role, None, None)
    setting = "timezone" if words.take("TIME", "ZONE") else ".".join(words.qualified_name()).lower()
    if not sets:
        return SetForRole(role, setting, None)
    if not words.take("="):
        words.take("TO")
    value = None if words.take("DEFAULT") else words.value()
    return SetForRole(role, setting, value, value is not None and words.take("LOCKED"))


def _options(words: Words) -> tuple[dict[str, Any], tuple[str, ...]]:
    """Parse the options of CREATE or ALTER USER into changed role fields and the names after IN ROLE."""
    changes: dict[str, Any] = {}
    groups: tuple[str, ...] = ()
    words.take("WITH")
    while not words.at_end:
        switch = words.take_one(*_SWITCHES)
        if switch is not None:
            field, value = _SWITCHES[switch]
            changes[field] = value
        elif words.take("ENCRYPTED", "PASSWORD") or words.take("PASSWORD"):
            changes["password"] = _password(words)
        elif words.take("CONNECTION", "LIMIT"):
            changes["connection_limit"] = _limit(words)
        elif words.take("STATEMENT", "LIMIT"):
            changes["statement_limit_ms"] = _statement_limit_ms(words)
        elif words.take("CONCURRENCY", "LIMIT"):
            changes["concurrency_limit"] = _concurrency_limit(words)
        elif words.take("PRIORITY"):
            changes["priority"] = _priority(words)
        elif words.take("VALID", "UNTIL"):
            changes["valid_until"] = _valid_until(words)
        elif words.take("IN", "ROLE"):
            groups += _names(words)
        else:
            raise words.error()
    return changes, groups


def _password(words: Words) -> str | None:
    """Consume a password literal, or NULL as None. The error for anything else does not quote the input."""
    if words.take("NULL"):
        return None
    lexeme = words.next
    if lexeme is None or lexeme.kind is not Kind.STRING or not lexeme.text.startswith("'"):
        # `words.error()` would quote the password.
        raise ProgrammingError(
            "password must be a single-quoted string", sqlstate="42601", position=words.position
        )
    return words.string()


def _limit(words: Words) -> int | None:
    """Consume an integer limit, capped at a million. A negative number gives None, for no limit."""
    is_negative = words.take("-")
    lexeme = words.next
    if lexeme is None or not lexeme.text.isdecimal() or not lexeme.text.isascii():
        raise words.error()
    words.index += 1
    if is_negative:
        return None
    return min(int(lexeme.text[:9]), _MAX_LIMIT)


def _statement_limit_ms(words: Words) -> int | None:
    """Consume the duration of STATEMENT LIMIT, in milliseconds. NULL and 0 give None, for no limit."""
    return None if words.take("NULL") else milliseconds(words.value(), "STATEMENT LIMIT") or None


def _concurrency_limit(words: Words) -> int | None:
    """Consume the number of CONCURRENCY LIMIT. NULL or a negative number gives None, and 0 is an error."""
    position = words.position
    limit = None if words.take("NULL") else _limit(words)
    if limit == 0:
        raise ProgrammingError(
            "CONCURRENCY LIMIT must be at least 1",
            sqlstate="22023",
            position=position,
            hint="Use CONCURRENCY LIMIT NULL to remove the limit.",
        )
    return limit


def _priority(words: Words) -> Priority | None:
    """Consume LOW, NORMAL or HIGH as a role's priority, or NULL as None."""
    if (name := words.take_one("NULL", *Priority.__members__)) is None:
        raise words.error()
    return Priority.__members__.get(name)


def _valid_until(words: Words) -> datetime | None:
    """Consume the timestamp of VALID UNTIL, in UTC unless it has a zone. 'infinity' gives None."""
    position = words.position
    text = words.string()
    if text.lower() == "infinity":
        return None
    try:
        found = datetime.fromisoformat(text)
    except ValueError:
        raise ProgrammingError(
            f'invalid time: "{text}"',
            sqlstate="22007",
            hint="Use VALID UNTIL '2030-01-31 12:00+01' or 'infinity'. The default time zone is UTC.",
            position=position,
        ) from None
    return found if found.tzinfo is not None else found.replace(tzinfo=UTC)


def _grant(words: Words, is_grant: bool) -> GrantOnTables | GrantOnSystem | GrantRoles | RedundantGrant:
    """Parse the rest of a GRANT of privileges or roles, or of a REVOKE if `is_grant` is false."""
    columns: list[tuple[TablePrivilege, str]] = []
    named = _granted_names(words, columns)
    if columns:
        words.expect("ON")
        words.take("TABLE")
        return replace(_on_tables(words, _table_privileges(named), is_grant), columns=tuple(columns))
    if not words.take("ON"):
        groups = tuple(named)
        return GrantRoles(is_grant, groups, _grantees(words, is_grant))
    if words.take("SYSTEM"):
        return GrantOnSystem(is_grant, _system_privileges(named), _grantees(words, is_grant))
    if words.take("ALL", "TABLES", "IN", "SCHEMA"):
        return GrantOnTables(
            is_grant, _table_privileges(named), None, words.name(), _grantees(words, is_grant)
        )
    if words.take("ALL", "SEQUENCES", "IN", "SCHEMA"):
        privileges, schema = _sequence_privileges(named), words.name()
        return GrantOnTables(
            is_grant, privileges, None, schema, _grantees(words, is_grant), only_sequences=True
        )
    following = [lexeme.upper or lexeme.text for lexeme in words.lexemes[words.index + 1 : words.index + 2]]
    is_table = following in (["TO"], ["FROM"], [","], ["."])  # A table may be named `schema`.
    if not is_table and (kind := words.take_one("SCHEMA", "DATABASE")):
        _names(words)
        return _redundant_grant(words, named, kind, is_grant)
    is_sequence = words.take_one("TABLE", "SEQUENCE") == "SEQUENCE"
    return _on_tables(
        words, _sequence_privileges(named) if is_sequence else _table_privileges(named), is_grant
    )


def _on_tables(words: Words, privileges: tuple[TablePrivilege, ...], is_grant: bool) -> GrantOnTables:
    """Parse the table names and grantees that end a GRANT or REVOKE on tables."""
    tables = [words.qualified_name()]
    while words.take(","):
        tables.append(words.qualified_name())
    return GrantOnTables(is_grant, privileges, tuple(tables), "", _grantees(words, is_grant))


def _granted_names(words: Words, columns: list[tuple[TablePrivilege, str]] | None = None) -> list[str]:
    """Read the privileges or roles after GRANT or REVOKE. Privileges with a column list go to `columns` instead."""
    named: list[str] = []
    while not (named or columns) or words.take(","):
        named.append(words.name())
        # Some privileges have two words.
        while words.next is not None and words.next.upper in ("USERS", "FILES", "EXTENSIONS", "PRIVILEGES"):
            named[-1] += f" {words.name()}"
        if columns is not None and words.next is not None and words.next.text == "(":
            written = named.pop()
            if not (
                privileges := [
                    privilege for privilege in _table_privileges([written]) if privilege in COLUMN_PRIVILEGES
                ]
            ):
                raise _invalid_privilege([written], "a column", [*COLUMN_PRIVILEGES])
            columns += [(privilege, name) for name in words.names() for privilege in privileges]
    return named


def _default_privileges(words: Words) -> AlterDefaultPrivileges | RedundantGrant:
    """Parse the rest of ALTER DEFAULT PRIVILEGES."""
    creators: tuple[str, ...] = ()
    schemas: tuple[str, ...] = ()
    while not (verb := words.take_one("GRANT", "REVOKE")):
        if words.take("FOR", "ROLE") or words.take("FOR", "USER"):
            creators += _names(words)
        else:
            words.expect("IN", "SCHEMA")
            schemas += _names(words)
    is_grant, named = verb == "GRANT", _granted_names(words)
    words.expect("ON")
    if kind := words.take_one("SCHEMAS", "FUNCTIONS", "ROUTINES", "TYPES"):
        return _redundant_grant(words, named, kind, is_grant)
    if words.take("SEQUENCES"):
        return AlterDefaultPrivileges(
            is_grant,
            _sequence_privileges(named),
            NEW_SEQUENCES,
            _grantees(words, is_grant),
            creators,
            schemas,
        )
    words.expect("TABLES")
    return AlterDefaultPrivileges(
        is_grant, _table_privileges(named), NEW_TABLES, _grantees(words, is_grant), creators, schemas
    )


def _redundant_grant(words: Words, named: list[str], kind: str, is_grant: bool) -> RedundantGrant:
    """Parse a GRANT of privileges that all roles have implicitly, such as USAGE on a schema.

    Raises NotSupportedError for other privileges or REVOKE.
    """
    if not is_grant or any(name.upper() not in _IMPLICIT_PRIVILEGES[kind] for name in named):
        raise NotSupportedError(
            f"{'GRANT' if is_grant else 'REVOKE'} {', '.join(named).upper()} ON {kind} is not supported",
            hint=f"All roles have {_IMPLICIT_PRIVILEGES[kind][0]}."
            " Use GRANT DEFINE ON SYSTEM to allow creating objects.",
        )
    return RedundantGrant(_grantees(words, is_grant))


def _sequence_privileges(named: list[str]) -> tuple[TablePrivilege, ...]:
    """Parse sequence privileges. USAGE maps to UPDATE, which duckraft requires for drawing values."""
    return _table_privileges(["UPDATE" if name.upper() == "USAGE" else name for name in named])


def _system_privileges(named: list[str]) -> tuple[Privilege, ...]:
    """Convert names to system privileges, expanding ALL. Raises ProgrammingError (0LP01)."""
    if [name.upper() for name in named] in (["ALL"], ["ALL PRIVILEGES"]):
        return tuple(Privilege)
    try:
        return tuple(Privilege(name.upper()) for name in named)
    except ValueError:
        raise _invalid_privilege(named, "the system", [*Privilege]) from None


def _table_privileges(named: list[str]) -> tuple[TablePrivilege, ...]:
    """Convert names to table privileges, expanding ALL. Raises ProgrammingError (0LP01)."""
    if [name.upper() for name in named] in (["ALL"], ["ALL PRIVILEGES"]):
        return tuple(TablePrivilege)
    try:
        return tuple(TablePrivilege(name.upper()) for name in named)
    except ValueError:
        raise _invalid_privilege(named, "a table", [*TablePrivilege]) from None


def _invalid_privilege(named: list[str], target: str, known: list[str]) -> ProgrammingError:
    """Return the error (0LP01) for the first named privilege that is not valid for the target."""
    wrong = next(name for name in named if name.upper() not in known)
    return ProgrammingError(
        f'invalid privilege "{wrong}" for {target}',
        sqlstate="0LP01",
        hint=f"Valid privileges: {', '.join(known)}, ALL.",
    )


def _grantees(words: Words, is_grant: bool) -> tuple[str, ...]:
    """Consume TO (FROM in a REVOKE), and return the role names after it."""
    words.expect("TO" if is_grant else "FROM")
    return _names(words)


def _change_owner(words: Words) -> ChangeOwner:
    """Parse the rest of ALTER kind name OWNER TO role."""
    kind = words.name().upper()
    if kind == "MACRO" and words.take("TABLE"):
        kind = "MACRO TABLE"
    target = words.qualified_name()
    words.expect("OWNER", "TO")
    return ChangeOwner(kind, target, words.name())


def _names(words: Words) -> tuple[str, ...]:
    """Consume a comma-separated list of one or more identifiers."""
    found = [words.name()]
    while words.take(","):
        found.append(words.name())
    return tuple(found)


def _new_name(words: Words) -> str:
    """Consume a new role name, in lowercase. Raises ProgrammingError (42939) if it is reserved."""
    position = words.position
    name = words.name().lower()
    if name == "public" or name.startswith("duckraft") or not name:
        raise ProgrammingError(
            f'role name "{name}" is reserved',
            sqlstate="42939",
            hint="Choose another name.",
            position=position,
        )
    return name
