"""Checks the privileges for queries and DML, against what DuckDB's parser reports about them."""

from __future__ import annotations

from ...access.privileges import Privilege, TablePrivilege
from ...access.roles import RELATION
from ...adapter import duck
from ...parser.insert import with_one_row, without_conflict_target
from ...parser.lexer import matching_parenthesis
from ...parser.locks import LockTable, without_row_locks
from ...parser.show import parse_system_table_show
from ...parser.statement import Statement
from ...parser.table_lists import truncations
from .checker import Checker, schema_qualified
from .uses import unanalyzable_error, uses_of_dml, uses_of_merge, uses_of_query


def query(checker: Checker, statement: Statement) -> None:
    """Check the privileges on every relation and function that a query or CALL uses."""
    checker.query(statement.call.query if statement.call else statement.text)


def advisory(checker: Checker, statement: Statement) -> None:
    """Check the privileges for the arguments of an advisory lock call, or else for the whole query."""
    call = statement.advisory
    if call is None:
        query(checker, statement)
    else:
        checker.expressions(", ".join(argument.text for argument in call.arguments))


def row_locks(checker: Checker, statement: Statement) -> None:
    """Check the privileges for SELECT … FOR UPDATE or FOR SHARE, which also needs UPDATE on its tables."""
    bare = without_row_locks(statement.text)
    uses = uses_of_query(checker.connection, bare)
    if bare != statement.text:
        checker.object_checker.trace.locks_rows = True
        uses.updates |= {name for name in uses.reads if checker.object_checker.is_table(name)}
    checker.object_checker.check(uses)


def explain(checker: Checker, statement: Statement) -> None:
    """Require for EXPLAIN the privileges of the statement that it explains."""
    checker.inner(statement.explained.text)


def show_catalog(checker: Checker, statement: Statement) -> None:
    """Check the privileges for a SHOW that lists catalog objects, as a query of the underlying system table."""
    shown = parse_system_table_show(statement)
    head = f"FROM {shown.relation}\n"
    query = f"{head}{statement.text[shown.rest_start :]}\n"
    checker.object_checker.check(uses_of_query(checker.connection, query, len(head) - shown.rest_start))


def change(checker: Checker, statement: Statement) -> None:
    """Check the privileges on everything that an INSERT, UPDATE or DELETE reads, writes and calls."""
    # A subquery that locks rows is checked for that when it runs, as a statement of its own.
    sql = without_row_locks(without_conflict_target(statement.text))
    checker.object_checker.check(uses_of_dml(checker.connection, with_one_row(sql)))


def truncate(checker: Checker, statement: Statement) -> None:
    """Require the TRUNCATE privilege on each table, and ownership for RESTART IDENTITY."""
    for text in truncations(statement.text):
        for name in uses_of_dml(checker.connection, text).deletes:
            checker.object_checker.check_relation(name, TablePrivilege.TRUNCATE)
            if statement.restarts_identity:
                checker.object_checker.owner(RELATION, name)


def merge(checker: Checker, statement: Statement) -> None:
    """Check the privileges for a MERGE: SELECT on all that it reads, and one on the target for each action."""
    parts = statement.change
    if parts is None:
        duck.parse(checker.connection, statement.text)  # Raise the syntax error, if any.
        raise unanalyzable_error()
    checker.object_checker.trace.returns_rows = parts.returning is not None
    checker.object_checker.check(uses_of_merge(checker.connection, parts))


def copy_from(checker: Checker, statement: Statement) -> None:
    """Require READ_FILES, and INSERT on the target table, for COPY … FROM."""
    checker.object_checker.require(Privilege.READ_FILES)
    checker.words(statement.text)
    if statement.target is None:
        raise unanalyzable_error()
    checker.object_checker.check_relation(statement.target, TablePrivilege.INSERT)


def copy_to(checker: Checker, statement: Statement) -> None:
    """Require WRITE_FILES, and the privileges for the copied table or query, for COPY … TO."""
    sql = statement.text
    checker.object_checker.require(Privilege.WRITE_FILES)
    if (parts := statement.copy_to) is None:
        duck.parse(checker.connection, sql)  # Raise the syntax error, if any.
        raise unanalyzable_error()
    if parts.table:
        checker.query(parts.query)
    else:
        checker.inner(parts.query)
    checker.words(sql if parts.table else parts.rest)


def prepared(checker: Checker, statement: Statement) -> None:
    """Check the privileges for the statement that PREPARE defines or EXECUTE runs, and for its arguments."""
    command = statement.prepared
    if statement.verb == "PREPARE":
        checker.inner(command.body)
    if statement.verb == "EXECUTE" and (known := checker.context.session.prepared.get(command.key)):
        checker.inner(known.sql)  # Under EXPLAIN, the prepared statement would not be checked again.
    if len(rest := list(command.arguments)) > 1:
        if rest[0].text != "(" or matching_parenthesis(rest, 0) != len(rest) - 1:
            raise unanalyzable_error()
        # The arguments may be named like those of a function: `EXECUTE q(a := 1)`.
        checker.query(f"SELECT row{command.body}\n")


def lock(checker: Checker, statement: Statement) -> None:
    """Require the UPDATE privilege on each table of a LOCK TABLE."""
    asked = statement.lock
    if isinstance(asked, LockTable):
        for name in asked.tables:
            checker.object_checker.check_relation(schema_qualified(name), TablePrivilege.UPDATE)
