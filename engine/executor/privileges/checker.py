"""The checker has the helpers that the privilege checks of all statement kinds share.

`object_checks.py` resolves names, and `kinds.py` selects the check for each kind.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ...access.native import native_names
from ...access.principal import Principal
from ...access.privileges import Privilege
from ...adapter import duck
from ...parser.mentions import calls_in_definition
from ...parser.statement import Statement
from ...types import fold
from .object_checks import ObjectChecker
from .uses import Name, Trace, unanalyzable_error, uses_of_expressions, uses_of_query

if TYPE_CHECKING:
    from ..context import Context


class Checker:
    """A `Checker` checks the privileges for one statement and the statements nested in it.

    `connection` is used for parsing and catalog queries. `check_statement` checks a nested statement.
    """

    def __init__(
        self,
        context: Context,
        connection: duck.Connection,
        principal: Principal,
        check_statement: Callable[[Context, Principal, Statement, Trace], object],
        trace: Trace | None,
    ) -> None:
        from ...admin.commands.show import BACKUP_TABLES, REQUIRED_PRIVILEGES

        self.context = context
        self.connection = connection
        self.principal = principal
        self._check_statement = check_statement
        self.object_checker = ObjectChecker(
            context.gateway,
            connection,
            native_names(),
            principal,
            lambda name: (
                Privilege.BACKUP
                if name in BACKUP_TABLES and principal.may(Privilege.BACKUP)
                else REQUIRED_PRIVILEGES.get(name, Privilege.MONITOR)
            ),
            context.temporaries.names,
            lambda name: temporary_view_texts(context, name),
            trace=trace,
        )

    def inner(self, sql: str) -> None:
        """Raise ProgrammingError unless the principal may run a statement nested in this one."""
        self._check_statement(self.context, self.principal, Statement(sql), self.object_checker.trace)

    def query(self, sql: str) -> None:
        """Raise ProgrammingError unless the principal may use every relation and function in a query."""
        self.object_checker.check(uses_of_query(self.connection, sql))

    def expressions(self, text: str) -> None:
        """Raise ProgrammingError unless the principal may use everything in an expression list, which may be empty."""
        if text:
            self.object_checker.check(uses_of_expressions(self.connection, text))

    def words(self, sql: str) -> None:
        """Raise ProgrammingError if the tokens of DDL contain a query, or a call that the principal may not make."""
        if (calls := calls_in_definition(sql)) is None:
            raise unanalyzable_error()
        for name, constant in calls:
            self.object_checker.check_word(name, constant)


def temporary_view_texts(context: Context, name: str) -> list[str]:
    """Return the definitions of the session's temporary views that a name may mean."""
    rows = duck.rows(
        context.connections.gateway,
        "SELECT view_name, sql FROM system.main.duckdb_views() WHERE temporary AND NOT internal",
    )
    # Compare in Python: DuckDB's `lower` folds different letters, and a missed view would go unchecked.
    return [str(sql) for known, sql in rows if fold(str(known)) == fold(name)]


def schema_qualified(name: Name) -> Name:
    """Qualify a bare name with `main`, for contexts in which it never means a temporary table."""
    return name if len(name) > 1 else ("main", *name)
