"""Checks the privileges to create a trigger, and those to run its body.

A body runs with the privileges that the trigger's owner has when it fires, regardless of whose statement fires it. No
temporary object of that session can take the place of an object that the body names.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...access.native import native_names
from ...access.principal import RolePrincipal
from ...access.privileges import Privilege, TablePrivilege
from ...access.roles import RELATION
from ...adapter import duck
from ...catalog.triggers import TRIGGER, Trigger, trigger_catalog_name
from ...errors import NotSupportedError, ProgrammingError
from ...parser.classify import StatementKind
from ...parser.dml import parse_dml
from ...parser.settable_operators import reinterpreting
from ...parser.statement import Statement
from ...parser.triggers import TriggerParts
from ...types import fold
from .checker import Checker
from .object_checks import ObjectChecker
from .passed_checks import passed_checks
from .refusals import denied
from .uses import Uses, unanalyzable_error, uses_of_dml, uses_of_merge

if TYPE_CHECKING:
    from ..context import Context

_TEMPORARY = """
    SELECT sequence_name FROM system.main.duckdb_sequences() WHERE temporary
    UNION ALL SELECT type_name FROM system.main.duckdb_types() WHERE database_name = 'temp' AND NOT internal
"""


def define_trigger(checker: Checker, statement: Statement) -> None:
    """Check CREATE TRIGGER or DROP TRIGGER. The user must own the table, and have the privileges for a new body."""
    found = statement.trigger_head
    if found is None:
        raise unanalyzable_error()
    name, table = found
    object_checker = checker.object_checker
    object_checker.owner(RELATION, table, must_exist=True)
    if statement.kind is StatementKind.DROP:
        return
    parts = statement.trigger
    if parts is None:
        raise unanalyzable_error()
    target = None if object_checker.is_temporary(table) else object_checker.target(RELATION, table)
    if target is None:
        # DuckDB would fire this trigger itself, so its owner's privileges could not be checked at that time.
        raise denied("must be superuser to manage triggers on temporary tables or in other databases")
    object_checker.require(Privilege.DEFINE)
    if statement.or_replace:  # The trigger keeps its owner, whose privileges the new body would get.
        object_checker.owner(TRIGGER, (target[1], trigger_catalog_name(name, target[2])), is_made=True)
    object_checker.check_stored(_uses(checker.connection, parts))


def check_may_fire(context: Context, trigger: Trigger) -> None:
    """Raise errors.Error unless a trigger's owner has the privileges for its body.

    It also raises if row-level security applies to the body, or if a temporary object or a setting changes its meaning.
    """
    _check_not_shadowed(context, trigger)
    if name := reinterpreting(context.connections.nondefault_settings(), [trigger.definition.sql]):
        raise NotSupportedError(f"{name} would change the meaning of the trigger", hint=f"Run RESET {name}.")
    gateway = context.gateway
    passed, catalog = passed_checks(gateway), gateway.catalog
    owner = catalog.access.owners.get(trigger.definition.key, "")
    if not owner or catalog.access.is_superuser(owner):
        return
    text = f"\0{trigger.definition.sql}"  # No statement begins with NUL, so this cache key is distinct.
    principal = RolePrincipal(catalog.access, owner)
    if (principal.identity, text) in passed:
        return
    with gateway.internal_connection() as connection:
        object_checker = ObjectChecker(
            gateway, connection, native_names(), principal, lambda _: Privilege.MONITOR, lends=True
        )
        try:
            object_checker.check_relation(trigger.table[1:], TablePrivilege.SELECT)
            object_checker.trace.protected.clear()  # The rows of the firing write have already passed the policies.
            object_checker.check(_uses(connection, trigger.parts))
        except ProgrammingError as error:
            error.detail = f'A trigger runs with the privileges of its owner, "{owner}".'
            raise
    if object_checker.trace.protected:
        raise NotSupportedError(
            f'a trigger cannot use "{min(object_checker.trace.protected)[2]}",'
            f' whose policies apply to its owner, "{owner}"',
            hint="Give the owner BYPASSRLS, or create the trigger as a superuser.",
        )
    passed.add(principal.identity, text)


def _uses(connection: duck.Connection, parts: TriggerParts) -> Uses:
    """Return the relations and functions that a trigger's body uses, apart from the rows that fire it."""
    body = parts.body_with_transition_tables("SELECT 1", "SELECT 1")
    merged = parse_dml(body) if Statement(body).kind is StatementKind.MERGE else None
    return uses_of_dml(connection, body) if merged is None else uses_of_merge(connection, merged)


def _check_not_shadowed(context: Context, trigger: Trigger) -> None:
    """Raise NotSupportedError if a temporary object of the session shadows one that the trigger uses."""
    if not context.temporaries.has_state and not context.temporaries.names:
        return
    own = {
        *context.temporaries.names,
        *(name for (name,) in duck.rows(context.connections.gateway, _TEMPORARY)),
    }
    hidden = {fold(name) for name in own} & {name for _, _, name in trigger.definition.needs}
    if hidden:
        raise NotSupportedError(
            f'a temporary object hides "{min(hidden)}", which a trigger uses',
            hint="Drop or rename the temporary object.",
        )
