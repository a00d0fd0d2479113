"""Each statement kind maps to its privilege check."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ...access.principal import Principal
from ...adapter import duck
from ...errors import Error
from ...parser.classify import StatementKind
from ...parser.statement import Statement
from . import ddl, queries_and_dml, settings, triggers
from .checker import Checker
from .refusals import denied
from .uses import Trace, unanalyzable_error

if TYPE_CHECKING:
    from ..context import Context

_Check = Callable[[Checker, Statement], None]

_EXEMPT = frozenset(
    {
        *(StatementKind.EMPTY, StatementKind.TRANSACTION, StatementKind.ACCESS),
        *(StatementKind.PARTITIONS, StatementKind.SUBSCRIBE, StatementKind.MATERIALIZED),
    }
)
"""These kinds need no privilege, or are checked by their handlers."""

_CHECKS: dict[StatementKind, _Check] = {
    StatementKind.QUERY: queries_and_dml.query,
    StatementKind.ADVISORY: queries_and_dml.advisory,
    StatementKind.ROW_LOCKS: queries_and_dml.row_locks,
    StatementKind.EXPLAIN: queries_and_dml.explain,
    StatementKind.EXPLAIN_ROUTE: queries_and_dml.explain,
    StatementKind.SHOW_CATALOG: queries_and_dml.show_catalog,
    StatementKind.INSERT: queries_and_dml.change,
    StatementKind.UPDATE: queries_and_dml.change,
    StatementKind.DELETE: queries_and_dml.change,
    StatementKind.MERGE: queries_and_dml.merge,
    StatementKind.TRUNCATE: queries_and_dml.truncate,
    StatementKind.COPY_FROM: queries_and_dml.copy_from,
    StatementKind.COPY_TO: queries_and_dml.copy_to,
    StatementKind.CREATE_TABLE: ddl.create_table,
    StatementKind.CREATE_DEFINITION: ddl.create_definition,
    StatementKind.CREATE_SEQUENCE: ddl.create_sequence,
    StatementKind.CREATE_INDEX: ddl.check_ownership,
    StatementKind.DROP: ddl.check_ownership,
    StatementKind.ALTER: ddl.check_ownership,
    StatementKind.COMMENT: ddl.check_ownership,
    StatementKind.SETTING: settings.setting,
    StatementKind.PREPARED: queries_and_dml.prepared,
    StatementKind.CHECKPOINT: settings.operate,
    StatementKind.LOCK: queries_and_dml.lock,
    StatementKind.ADMIN: settings.admin,
}
"""Kinds that are neither here nor in `_EXEMPT` need a superuser: ATTACH, EXPORT, IMPORT, COPY FROM DATABASE."""

_PARSED_WHOLE = frozenset(
    {
        StatementKind.QUERY,
        StatementKind.INSERT,
        StatementKind.UPDATE,
        StatementKind.DELETE,
        StatementKind.TRANSACTION,
    }
)
"""DuckDB parses the whole text for the check of these kinds, so it is known to be one statement."""
_CACHEABLE = _PARSED_WHOLE | {StatementKind.MERGE}
"""For these kinds, the outcome of the check depends only on the text and the catalog."""


def check_statement(
    context: Context, principal: Principal, statement: Statement, trace: Trace | None
) -> bool:
    """Raise ProgrammingError unless a principal may run a statement. `trace` collects what the statement uses.

    Return whether the permission may be cached for all sessions, and for the same SQL with other literals.
    """
    is_trigger = statement.object_kind == "TRIGGER"
    check = triggers.define_trigger if is_trigger else _CHECKS.get(statement.kind)
    if statement.kind in _EXEMPT:
        return True
    if check is None:
        raise denied(
            f"permission denied: only superusers can run {statement.verb}",
            hint="If the database has no users, start the server with --allow-files to allow this.",
        )
    with context.gateway.internal_connection() as connection:
        if statement.kind not in _PARSED_WHOLE:
            _check_single_statement(connection, statement.text)
        checker = Checker(context, connection, principal, check_statement, trace)
        check(checker, statement)
    if checker.object_checker.reads_files_as_owner:
        context.security.note_file_access(is_permitted=True)
        return False
    return statement.kind in _CACHEABLE


def _check_single_statement(connection: duck.Connection, sql: str) -> None:
    """Reject a text that DuckDB parses as several statements."""
    try:
        statement = duck.parse(connection, sql)
    except Error:
        return  # The statement is duckraft's own syntax, or invalid.
    if statement is None:
        raise unanalyzable_error()
