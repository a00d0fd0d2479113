"""Checks a session's permission to run a statement, before any part of the statement runs.

The embedding program and superusers pay one comparison. For all other clients, every statement is analyzed on every
path, for what it reads, writes, calls and defines. A statement that cannot be analyzed is rejected (42501).

Privileges come from the catalog as of the start of the statement, so a REVOKE applies to the next statement. A
successful check is cached by the catalog version and the statement's shape (its text without numbers and compared
values). The `access` package defines the privileges, and the other modules here define what each statement kind needs.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from ...access import file_guard
from ...access.builtin import LOCAL_SETTINGS, SAFE_TABLE_FUNCTIONS
from ...access.principal import AnonymousPrincipal, Principal, RolePrincipal
from ...access.privileges import Privilege
from ...access.roles import NO_USER
from ...catalog.catalogs import CREATOR_ROLE
from ...catalog.sources import API, REQUEST_STATEMENTS
from ...errors import Error, IntegrityError, NoShardError
from ...gateway.services.access_control import EMBEDDED
from ...lazy import regex
from ...parser.classify import CREATE_OBJECT, ROW_WRITES, StatementKind
from ...parser.configuration import Configuration
from ...parser.lexer import Kind, Lexeme, scan
from ...parser.statement import Statement
from ...parser.table_lists import split_by_table
from ...parser.value_lists import without_rows
from ...settings import SESSION_SETTINGS
from ..settings.security_settings import is_security_setting
from .passed_checks import passed_checks
from .uses import unanalyzable_error

if TYPE_CHECKING:
    from ..context import Context

_UNICODE_SPACES = regex("[\xa0\u2000-\u200b\u202f\u205f\u2060\u3000\ufeff]")
_QUOTED = regex(r"""'[^']*(?:''[^']*)*'|"[^"]*\"""")
_HARD_TO_QUOTE = regex(r"\\|--|/\*")
"""After an escape or a comment, `_QUOTED` cannot determine where a string ends."""
_DOLLAR_QUOTE = regex(r"\$(?!\d)")
_KEY_VALUE = regex(r'(?s)key ".*"(?= does not exist| is still referenced)')
_COMPARISONS = frozenset({"=", "<", ">", "<=", ">=", "<>", "!="})
_AUDITED = frozenset(
    {
        StatementKind.ADMIN,
        StatementKind.ATTACHMENT,
        StatementKind.FILES,
        StatementKind.CHECKPOINT,
        StatementKind.DROP,
        StatementKind.ALTER,
        StatementKind.COPY_TO,
        StatementKind.COPY_FROM,
    }
)
"""These kinds are audited for remote users. Statements on roles and the archive are audited for all users."""
_AUDITED_IF_EXTERNAL = ROW_WRITES | {
    StatementKind.QUERY,
    StatementKind.ROW_LOCKS,
    StatementKind.ADVISORY,
    StatementKind.SHOW_CATALOG,
    StatementKind.CREATE_TABLE,
    StatementKind.CREATE_DEFINITION,
    StatementKind.SETTING,
    StatementKind.PREPARED,
}
"""These kinds are audited if they access files, secrets or the like."""
_INSIDE = "\0inside"
"""The permission cache records under this pseudo-user that a shape uses nothing outside the database."""


def _is_unambiguous(sql: str) -> bool:
    """Return whether SQL certainly has no Unicode space or dollar quote outside its single-quoted strings."""
    if _HARD_TO_QUOTE.search(sql):
        return False
    rest = _QUOTED.sub(lambda found: "''" if found[0][0] == "'" else found[0], sql)
    return _UNICODE_SPACES.search(rest) is None and _DOLLAR_QUOTE.search(rest) is None


def authorize(context: Context, statement: Statement) -> None:
    """Raise ProgrammingError unless the client may run a statement, which is about to run on its connections.

    If the statement may not read files, file access is also blocked in DuckDB while it runs.
    """
    is_embedded = context.client.protocol == EMBEDDED
    if context.call.is_secured or (is_embedded and not context.client.role):
        return
    if not is_embedded:
        context.gateway.access.enable_file_restrictions()
    sql = statement.written
    for single in split_by_table(sql):
        check(context, statement if single is sql else Statement(single))
    if is_embedded:
        return
    context.connections.permit_files(is_permitted=context.security.may_read_files)
    if not context.security.may_read_files:
        file_guard.check(sql)


def check(context: Context, statement: Statement) -> None:
    """Raise ProgrammingError unless the session's client may run a statement."""
    sql = statement.written
    client = context.client
    if context.gateway.access.is_unrestricted(client):
        context.security.note_file_access(is_permitted=True)
        return
    if _needs_no_privilege(statement, has_role=bool(client.role)):
        return
    if client.protocol == API and sql in REQUEST_STATEMENTS:
        return
    passed = passed_checks(context.gateway)
    principal = _principal(context)
    context.security.note_file_access(is_permitted=principal.may(Privilege.READ_FILES))
    is_shared = not context.temporaries.names and not context.temporaries.has_macros
    if is_shared and (principal.identity, sql) in passed:
        return
    if "$" in sql and _UNICODE_SPACES.search(sql) and not _is_unambiguous(sql):
        raise unanalyzable_error()  # In a possible dollar quote, DuckDB treats these spaces as letters.
    shape = shape_of(sql)
    if is_shared and (principal.identity, shape) in passed:
        return
    from .kinds import check_statement  # Imported lazily: the embedding program is not checked.

    try:
        is_cacheable = check_statement(context, principal, statement, None)
    except Error as error:
        if error.sqlstate == "42501":
            context.gateway.access.record(
                client, "refused", sql, error.sqlstate, session=context.connections.transactions.session
            )
        raise
    if is_cacheable and is_shared:
        # Cache the exact text as well, because prepared statements repeat it.
        passed.add(principal.identity, shape)
        passed.add(principal.identity, sql)


def _needs_no_privilege(statement: Statement, *, has_role: bool) -> bool:
    """Return whether a statement is exempt: SET or RESET of a security setting, or ROLLBACK under a role.

    A pool sends these for each request, and a session that has lost its role needs them to return to its user.
    """
    if statement.verb in ("SET", "RESET") and statement.kind is StatementKind.SETTING:
        parsed = statement.configuration
        return is_security_setting(parsed.name) and len(parsed.value) < 2
    return has_role and statement.verb in ("ROLLBACK", "ABORT")


def may_have_policies(context: Context) -> bool:
    """Return whether row-level security may apply to the session's statements."""
    gateway = context.gateway
    return bool(gateway.catalog.access.row_security) and not gateway.access.is_unrestricted(context.client)


def hide_values(context: Context, error: IntegrityError) -> None:
    """Remove the values from a constraint violation, if they may be those of hidden rows or columns."""
    if error.sqlstate == "23000" or not context.gateway.catalog.access.restricted_tables(
        context.client.current_user
    ):
        return
    error.detail = error.hint = None
    if error.sqlstate == "23505" or isinstance(error, NoShardError):
        name = f' "{error.violated.constraint}"' if error.violated and error.violated.constraint else ""
        is_duplicate = error.sqlstate == "23505"
        error.message = (
            f"duplicate key value violates unique constraint{name}"
            if is_duplicate
            else "no shard takes this row"
        )
    error.message = _KEY_VALUE.sub("a key", error.message)
    error.args = (error.message,)


def may_read_files(context: Context) -> bool:
    """Return whether the session's client has the privilege to read files, regardless of its current statement."""
    client = context.client
    if client.protocol == EMBEDDED or context.gateway.access.is_unrestricted(client):
        return True
    return _principal(context).may(Privilege.READ_FILES)


@contextmanager
def assign_ownership(context: Context, statement: Statement) -> Iterator[None]:
    """Make the session's user the owner of any object that the block creates."""
    user = context.client.current_user or NO_USER
    if statement.kind not in CREATE_OBJECT or statement.is_temporary:
        yield
        return
    before = CREATOR_ROLE.set(user)
    try:
        yield
    finally:
        CREATOR_ROLE.reset(before)


@contextmanager
def auditing(context: Context, statement: Statement) -> Iterator[None]:
    """Write the statement and the block's outcome to the audit log, if the statement is subject to auditing."""
    is_remote = context.client.protocol != EMBEDDED
    is_always_audited = statement.kind is StatementKind.ACCESS or (
        statement.kind is StatementKind.ADMIN and statement.object_kind == "ARCHIVE"
    )
    if not is_always_audited and not (is_remote and _is_audited(context, statement)):
        yield
        return
    outcome = "00000"
    try:
        yield
    except Error as error:
        outcome = error.sqlstate
        raise
    finally:
        session = context.connections.transactions.session
        context.gateway.access.record(context.client, "statement", statement.text, outcome, session=session)


def _is_audited(context: Context, statement: Statement) -> bool:
    """Return whether to audit a remote user's statement, because it uses more than its session and table rows."""
    if statement.kind in _AUDITED:
        return True
    if statement.kind in (StatementKind.EXPLAIN, StatementKind.EXPLAIN_ROUTE):
        return statement.kind is StatementKind.EXPLAIN and _is_audited(context, statement.explained)
    if statement.kind not in _AUDITED_IF_EXTERNAL:
        return False
    if statement.kind is StatementKind.SETTING and _affects_other_sessions(statement.configuration):
        return True
    if statement.kind is StatementKind.QUERY and statement.verb == "CREATE":
        return True  # CREATE SECRET
    if statement.verb == "PREPARE":
        return False  # Its EXECUTE is audited instead.
    return not _has_no_external_access(context, statement)


def _affects_other_sessions(parsed: Configuration) -> bool:
    """Return whether a SET, PRAGMA or similar statement affects more than its session."""
    verb, scope, name = parsed.verb, parsed.scope, parsed.name
    is_global = scope == "GLOBAL" or (name in SESSION_SETTINGS and SESSION_SETTINGS[name].is_global)
    is_own = (
        scope == "VARIABLE"
        or name in SESSION_SETTINGS
        or name in LOCAL_SETTINGS
        or name in SAFE_TABLE_FUNCTIONS
    )
    return verb in ("INSTALL", "LOAD") or (verb != "USE" and (is_global or not is_own))


def _has_no_external_access(context: Context, statement: Statement) -> bool:
    """Return whether a statement accesses no files, secrets or other external resources. True is cached."""
    sql = statement.text
    passed = passed_checks(context.gateway)
    is_shared = not context.temporaries.names and not context.temporaries.has_macros
    if statement.kind is StatementKind.INSERT:
        sql = without_rows(sql)
    if is_shared and (_INSIDE, sql) in passed:
        return True
    shape = shape_of(sql)
    if is_shared and (_INSIDE, shape) in passed:
        return True
    from .external_access import has_external_access  # Imported lazily: the embedding program is not checked.

    if has_external_access(context, statement.with_text(sql)):
        return False
    if is_shared:
        passed.add(_INSIDE, shape)
        passed.add(_INSIDE, sql)
    return True


def _principal(context: Context) -> Principal:
    """Return the principal for the session's current role, or an anonymous one if there is no user or role."""
    control = context.gateway.access
    if not control.has_users and not context.client.role:
        return AnonymousPrincipal()
    role = control.current_role(context.client)
    return RolePrincipal(control.rules, role.name, control.allow_files)


def shape_of(sql: str) -> str:
    """Return a statement's permission cache key: its SQL with numbers and compared or inserted strings masked.

    Those literals cannot name objects.
    """
    return "\n".join("0" if is_value else lexeme.text for lexeme, is_value in _with_value_marks(sql))


def naming_strings(sql: str) -> list[int]:
    """Return the positions, among a statement's strings, of those that may name an object."""
    strings = (is_value for lexeme, is_value in _with_value_marks(sql) if lexeme.kind is Kind.STRING)
    return [at for at, is_value in enumerate(strings) if not is_value]


def _with_value_marks(sql: str) -> Iterator[tuple[Lexeme, bool]]:
    """Yield each lexeme, and whether it is a number or a string that is only compared or inserted."""
    before, lexemes = "", scan(sql)
    inserted = _inserted_values(lexemes)
    is_listed = False  # This is true within the constants of an IN list.
    for at, lexeme in enumerate(lexemes):
        # A string may be a receiver, as in 'ids'.nextval(), and a comment may precede the dot.
        is_argument = any(
            lexeme.text == "." or lexeme.kind is Kind.COMMENT for lexeme in lexemes[at + 1 : at + 2]
        )
        is_plain = lexeme.kind is Kind.STRING and lexeme.text.startswith("'") and not is_argument
        is_value = lexeme.kind is Kind.NUMBER or (
            is_plain and (is_listed or before in _COMPARISONS or at in inserted)
        )
        yield lexeme, is_value
        is_listed = (is_listed and (is_value or lexeme.text == ",")) or (
            lexeme.text == "(" and before.upper() == "IN"
        )
        before = lexeme.text


def _inserted_values(lexemes: Sequence[Lexeme]) -> set[int]:
    """Return the positions of the lexemes in INSERT … VALUES that form a whole value, apart from a cast."""
    found: set[int] = set()
    depth, are_rows = 0, False
    for at, lexeme in enumerate(lexemes if lexemes and lexemes[0].upper == "INSERT" else ()):
        if not are_rows:
            are_rows = not depth and lexeme.upper == "VALUES"
        elif lexeme.upper in ("SELECT", "FROM") or (not depth and lexeme.text not in ("(", ",")):
            break
        elif depth == 1 and lexemes[at - 1].text in ("(", ","):
            found.update([at] if at + 1 < len(lexemes) and lexemes[at + 1].text in (")", ",", "::") else ())
        depth += (lexeme.text == "(") - (lexeme.text == ")")
    return found
