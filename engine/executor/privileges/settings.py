"""Checks the privileges for settings, pragmas, extensions and administrative commands."""

from __future__ import annotations

from ...access.builtin import LOCAL_SETTINGS, OPERATOR_SETTINGS, privilege_to_call
from ...access.privileges import Privilege
from ...access.roles import RELATION
from ...parser.configuration import Configuration
from ...parser.resharding import ALTER_VERBS, TASK_VERBS, Request, Verb
from ...parser.statement import Statement
from ...settings import SESSION_SETTINGS
from ...types import fold
from ..settings.security_settings import is_security_setting
from .checker import Checker
from .refusals import denied
from .statistics import check_shows_no_values
from .uses import unanalyzable_error


def setting(checker: Checker, statement: Statement) -> None:
    """Check the privileges for SET, RESET, PRAGMA, INSTALL or LOAD. USE needs none."""
    parsed = statement.configuration
    if parsed.verb in ("INSTALL", "LOAD"):
        checker.object_checker.require(Privilege.LOAD_EXTENSIONS)
    elif parsed.verb == "PRAGMA":
        _pragma(checker, parsed)
    elif parsed.verb != "USE":
        if parsed.constant is None:
            checker.expressions(parsed.value_sql)
        _check_setting(checker, parsed)


def _check_setting(checker: Checker, parsed: Configuration) -> None:
    """Raise ProgrammingError unless the principal may change a setting or variable.

    Known session settings need no privilege, known global ones need OPERATE, and all others need a superuser.
    """
    name, is_global = parsed.name, parsed.scope == "GLOBAL"
    if parsed.scope == "VARIABLE":
        if name.startswith("duckraft"):
            raise denied(f'variable "{name}" is internal to duckraft')
        return
    if is_security_setting(name):
        return
    if name in SESSION_SETTINGS and not is_global and not SESSION_SETTINGS[name].is_global:
        return
    if name in SESSION_SETTINGS or name in OPERATOR_SETTINGS or (name in LOCAL_SETTINGS and is_global):
        checker.object_checker.require(Privilege.OPERATE)
    elif name not in LOCAL_SETTINGS:
        raise denied(f'permission denied to set "{name}"', hint="Only superusers can set it.")


def _pragma(checker: Checker, parsed: Configuration) -> None:
    """Check the privileges for a PRAGMA, as a setting if it assigns, and otherwise as a function call."""
    name = parsed.name
    if parsed.assigns:
        _check_setting(checker, parsed)
    elif name == "force_checkpoint":
        checker.object_checker.require(Privilege.OPERATE)
    else:
        check_shows_no_values(checker.context.gateway.catalog, checker.principal, name)
        needed = privilege_to_call(name)
        if needed is True:
            raise denied(f"permission denied for PRAGMA {name}", hint="Only superusers can run it.")
        if isinstance(needed, Privilege):
            checker.object_checker.require(needed)
    checker.words(parsed.value_sql)


def operate(checker: Checker, statement: Statement) -> None:
    """Require the OPERATE privilege for CHECKPOINT and similar maintenance statements."""
    if statement.verb == "FORCE" and statement.maintenance is None:
        raise unanalyzable_error()  # FORCE INSTALL
    checker.object_checker.require(Privilege.OPERATE)
    checker.words(statement.text)


def _resharding(checker: Checker, request: Request) -> None:
    """Check a resharding request. Owners may reshard their tables and control the task; cascading needs OPERATE."""
    catalog = checker.context.gateway.catalog
    for expression in request.expressions:
        checker.expressions(expression)
    if request.verb is Verb.STEP or checker.principal.may(Privilege.OPERATE):
        return  # A step is checked by its handler.
    task = catalog.resharding.task(request.numbers[0]) if request.verb in TASK_VERBS else None
    if task is None and (request.verb not in ALTER_VERBS or request.cascades):
        checker.object_checker.require(Privilege.OPERATE)
    for name in [request.table] if task is None else task.names:
        checker.object_checker.owner(RELATION, name)


def admin(checker: Checker, statement: Statement) -> None:
    """Require the privilege that an administrative command is registered with, or that resharding needs."""
    from ...admin import registry

    if statement.object_kind == "TASK":
        _resharding(checker, statement.resharding)
        return
    command = registry.command_of(statement.text)
    if command is not None and command.is_for_superusers:
        raise denied(
            f"permission denied: only superusers can run {' '.join(command.words)}",
            hint="If the database has no users, start the server with --allow-files to allow this.",
        )
    if command is not None and command.right is not None:
        checker.object_checker.require(command.right)
    if command is not None and command.words == ("RESTORE", "TABLE"):
        names = command.grammar.parse(statement.text).names
        if "name" in names and not _is_default_restore_name(names["name"], names["table"]):
            checker.object_checker.require(
                Privilege.DEFINE
            )  # A new name can hide a file, or a name in another schema.


def _is_default_restore_name(name: tuple[str, ...], table: tuple[str, ...]) -> bool:
    """Return whether a restored table is named `<table>_before`, optionally numbered, in the same schema."""
    is_same_schema = len(name) == 1 or name[:-1] == table[:-1]
    return is_same_schema and fold(name[-1]).rstrip("0123456789") == f"{fold(table[-1])}_before"
