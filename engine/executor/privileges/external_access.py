"""The external access check detects whether a query or write reaches outside the database, as for files or secrets.

It examines what the statement uses, also through views and macros, rather than its leading keywords. If DuckDB's parser
cannot report that, it searches the tokens. `object_checks.py` decides whether the access is permitted, and
`permission.py` handles statements whose kind already implies external access.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import TYPE_CHECKING

from ...access.builtin import FILE_READERS, SUPERUSER_SCALARS, privilege_to_call
from ...access.privileges import Privilege
from ...access.roles import RELATION
from ...adapter import duck
from ...errors import Error
from ...parser.bodies import macro_bodies
from ...parser.classify import StatementKind
from ...parser.lexer import Kind, significant
from ...parser.locks import without_row_locks
from ...parser.mentions import first_parentheses
from ...parser.show import parse_system_table_show
from ...parser.statement import Statement
from ...types import fold, fold_sql
from .uses import (
    Call,
    Name,
    Uses,
    query_of_view,
    uses_of_dml,
    uses_of_expressions,
    uses_of_merge,
    uses_of_query,
)

if TYPE_CHECKING:
    from ..context import Context

_Analyzer = Callable[[duck.Connection, str], Uses]

_CHANGES = frozenset({StatementKind.INSERT, StatementKind.UPDATE, StatementKind.DELETE})
_INTERNAL_SCHEMAS = frozenset({"duckraft", "duckraft_pg", "duckraft_information"})
_FILE = re.compile(r"[^\w$ ]|^(?:csv|tsv|json|jsonl|ndjson|parquet|db|duckdb|gz|zst|xlsx)$", re.IGNORECASE)
"""This matches a name part that makes DuckDB treat the name as a file path."""
_SECRET_SETTING = re.compile("secret|password|token|key|credential", re.IGNORECASE)
_BEFORE_RELATIONS = frozenset({"FROM", "JOIN", "PIVOT", "UNPIVOT", "SUMMARIZE", "DESCRIBE", "TABLE", "USING"})
_MACROS = (
    "SELECT function_type, macro_definition FROM system.main.duckdb_functions() WHERE NOT internal"
    f" AND macro_definition IS NOT NULL AND {fold_sql('function_name')} = {fold_sql('$1')}"
)
_TEMPORARY_VIEWS = (
    "SELECT sql FROM system.main.duckdb_views() WHERE temporary AND NOT internal"
    f" AND {fold_sql('view_name')} = {fold_sql('$1')}"
)


def has_external_access(context: Context, statement: Statement) -> bool:
    """Return whether a single statement that has a query or expressions uses anything outside the database."""
    try:
        with context.gateway.internal_connection() as connection:
            search = _ExternalAccessSearch(context, connection)
            return any(search.has(analyze(connection, text)) for analyze, text in _parts(statement))
    except Error as error:
        # An invalid statement accesses nothing.
        return error.sqlstate == "42501" and _names_files(statement.text)


def _parts(statement: Statement) -> Iterator[tuple[_Analyzer, str]]:
    """Yield the queries and expressions of a statement, each with the function that finds what it uses."""
    sql = statement.text
    match statement.kind:
        case StatementKind.QUERY | StatementKind.ROW_LOCKS | StatementKind.ADVISORY:
            yield uses_of_query, statement.call.query if statement.call else without_row_locks(sql)
        case StatementKind.SHOW_CATALOG:
            shown = parse_system_table_show(statement)
            yield uses_of_query, f"FROM {shown.relation} {sql[shown.rest_start :]}"
        case kind if kind in _CHANGES:
            yield uses_of_dml, sql
        case StatementKind.MERGE:
            parts = statement.change
            if parts is not None:
                yield lambda connection, _: uses_of_merge(connection, parts), sql
        case StatementKind.CREATE_TABLE:
            query = statement.create_table.query
            if query is not None:
                yield uses_of_query, query
        case StatementKind.CREATE_DEFINITION if statement.object_kind == "VIEW":
            yield uses_of_query, query_of_view(sql)
        case StatementKind.CREATE_DEFINITION if statement.object_kind in ("MACRO", "FUNCTION"):
            for body in macro_bodies(sql):
                yield uses_of_query if body.is_query else uses_of_expressions, sql[body.start : body.end]
        case StatementKind.SETTING:
            parsed = statement.configuration
            if parsed.assigns and "(" in parsed.value_sql:
                yield uses_of_expressions, parsed.value_sql
        case _:
            # EXECUTE and CREATE TYPE can have expressions only in parentheses.
            if enclosed := first_parentheses(sql):
                yield uses_of_expressions, enclosed


def _names_files(sql: str) -> bool:
    """Return whether the tokens include a file-reading function, or a file-like name in the position of a relation."""
    lexemes = significant(sql)
    for before, lexeme in pairwise(lexemes):
        is_name = lexeme.kind in (Kind.STRING, Kind.QUOTED)
        if fold(lexeme.identifier) in FILE_READERS:
            return True
        if (
            is_name
            and (before.upper in _BEFORE_RELATIONS or before.text == ",")
            and _FILE.search(lexeme.text[1:-1])
        ):
            return True
    return False


class _ExternalAccessSearch:
    """This class searches what a statement uses for external access. It visits each view and macro once."""

    def __init__(self, context: Context, connection: duck.Connection) -> None:
        self._context = context
        self._connection = connection
        self._seen: set[str] = set()

    def has(self, uses: Uses) -> bool:
        """Return whether any relation or call in `uses` leads outside the database."""
        names = uses.reads | {tuple(path) for _, *path in uses.shown if path}
        return any(map(self._is_file, names)) or any(map(self._is_external_call, uses.calls))

    def _is_file(self, name: Name) -> bool:
        """Return whether a relation name is a file path, or a view that accesses something outside the database."""
        gateway = self._context.gateway
        if fold(name[-1]) in self._context.temporaries.names and name[:-1] in ((), ("temp",)):
            rows = duck.rows(self._context.connections.gateway, _TEMPORARY_VIEWS, [name[-1]])
            return self._is_first_visit(f"temp {name[-1]}") and any(
                self._is_external_view(str(text)) for (text,) in rows
            )
        if gateway.is_elsewhere(name):
            return _FILE.search(name[-1]) is not None
        schema, last = (fold(part) for part in gateway.schema_and_name(name))
        if (RELATION, schema, last) not in gateway.catalog.objects():
            return any(map(_FILE.search, name[:1] if len(name) == 1 else name[-1:]))
        views = (
            definition
            for definition in gateway.catalog.definitions
            if definition.key == ("VIEW", schema, last)
        )
        return any(
            self._is_first_visit(f"{schema}.{last}") and self._is_external_view(view.sql) for view in views
        )

    def _is_external_view(self, text: str) -> bool:
        """Return whether the query of a CREATE VIEW statement accesses anything outside the database."""
        return self.has(uses_of_query(self._connection, query_of_view(text)))

    def _is_external_call(self, call: Call) -> bool:
        """Return whether a call may read files or secrets or needs a superuser, directly or through a macro."""
        *qualifiers, last = (fold(part) for part in call.name)
        if _INTERNAL_SCHEMAS.intersection(qualifiers):
            return False
        if self._context.temporaries.has_macros or self._context.gateway.has_macro(last):
            macros = duck.rows(self._context.connections.gateway, _MACROS, [last])
            if macros:
                return self._is_first_visit(f"{last}()") and any(
                    self._is_external_macro(*macro) for macro in macros
                )
        if call.is_table:
            return privilege_to_call(last) in (Privilege.READ_FILES, True)
        if last == "current_setting":
            return any(_SECRET_SETTING.search(name or "") for name in call.constants[:1])
        return last in SUPERUSER_SCALARS

    def _is_external_macro(self, kind: str, text: str) -> bool:
        """Return whether a macro's body accesses anything outside the database."""
        analyze = uses_of_query if kind == "table_macro" else uses_of_expressions
        return self.has(analyze(self._connection, text))

    def _is_first_visit(self, key: str) -> bool:
        """Mark a view or macro as visited, and return whether this is the first visit."""
        is_first = key not in self._seen
        self._seen.add(key)
        return is_first
