"""Statements that read and change data: what DuckDB's parser tells of them is checked."""

from __future__ import annotations

from ...access.rights import Right, TableRight
from ...access.roles import RELATION
from ...parser.advisory import parse_advisory
from ...parser.dml import parse_change
from ...parser.insert import without_conflict_target
from ...parser.lexer import Kind, Lexeme, matching_parenthesis, significant
from ...parser.locking import LockTable, without_row_locks
from ...parser.names import name_at
from ...parser.show import parse_shown_list
from ...parser.statement import Statement
from ...parser.table_lists import restarts_identity, truncations
from ...storage import duck
from .checker import Checker, in_database
from .uses import unreadable, uses_of_change, uses_of_merge, uses_of_query

_LITERALS = frozenset({"NULL", "TRUE", "FALSE", "DEFAULT"})


def query(checker: Checker, statement: Statement) -> None:
    sql = statement.text
    lexemes = significant(sql)
    first = lexemes[0].upper
    if first == "CALL":
        checker.query(f"SELECT * FROM\n{sql[lexemes[0].end :].rstrip().rstrip(';')}\n")
    else:
        checker.query(sql)


def advisory(checker: Checker, statement: Statement) -> None:
    sql = statement.text
    call = parse_advisory(sql)
    if call is None:
        query(checker, statement)
        return
    lexemes = significant(sql)
    opening = next(index for index, lexeme in enumerate(lexemes) if lexeme.text == "(")
    closing = matching_parenthesis(lexemes, opening)
    checker.expressions(lexemes[opening + 1 : closing], sql)


def row_locks(checker: Checker, statement: Statement) -> None:
    bare = without_row_locks(statement.text)
    uses = uses_of_query(checker.connection, bare)
    if bare != statement.text:
        uses.updates |= {name for name in uses.reads if checker.judge.is_table(name)}
    checker.judge.check(uses)


def explain(checker: Checker, statement: Statement) -> None:
    checker.inner(statement.text[statement.explain.body_start :])


def explain_route(checker: Checker, statement: Statement) -> None:
    checker.inner(statement.text[statement.body_start :])


def show_catalog(checker: Checker, statement: Statement) -> None:
    shown = parse_shown_list(statement)
    head = f"FROM {shown.relation}\n"
    query = f"{head}{statement.text[shown.rest_start :]}\n"
    checker.judge.check(uses_of_query(checker.connection, query, len(head) - shown.rest_start))


def change(checker: Checker, statement: Statement) -> None:
    # A subquery that locks rows is checked for that when it runs, as a statement of its own.
    sql = without_row_locks(without_conflict_target(statement.text))
    checker.judge.check(uses_of_change(checker.connection, _short(sql)))


def _short(sql: str) -> str:
    """An INSERT of constants alone with one row of them: the parser need not read a thousand."""
    lexemes = significant(sql)
    if not lexemes or lexemes[0].upper != "INSERT":
        return sql
    at = next((index for index, lexeme in enumerate(lexemes) if lexeme.upper == "VALUES"), None)
    before = [lexeme.text for lexeme in lexemes[:at]]
    rows = lexemes[at + 1 :] if at is not None else []
    if at is None or not rows or before.count("(") != before.count(")") or not all(map(_is_constant, rows)):
        return sql
    return f"{sql[: lexemes[at].end]} (NULL)"


def _is_constant(lexeme: Lexeme) -> bool:
    """Whether a lexeme in the rows of an INSERT is a constant, or stands between them."""
    is_text = lexeme.kind is Kind.STRING and lexeme.text.startswith("'")
    is_between = lexeme.text in ("(", ")", ",", "-", ";")
    return is_text or is_between or lexeme.kind in (Kind.NUMBER, Kind.PARAMETER) or lexeme.upper in _LITERALS


def truncate(checker: Checker, statement: Statement) -> None:
    for text in truncations(statement.text):
        for name in uses_of_change(checker.connection, text).deletes:
            checker.judge.check_relation(name, TableRight.TRUNCATE)
            if restarts_identity(statement.text):
                checker.judge.owner(RELATION, name)


def merge(checker: Checker, statement: Statement) -> None:
    parts = parse_change(statement.text)
    if parts is None:
        duck.parse(checker.connection, statement.text)  # A syntax error is reported as one.
        raise unreadable()
    checker.judge.check(uses_of_merge(checker.connection, parts))


def copy_from(checker: Checker, statement: Statement) -> None:
    checker.judge.require(Right.READ_FILES)
    checker.words(statement.text)
    if statement.target is None:
        raise unreadable()
    checker.judge.check_relation(statement.target, TableRight.INSERT)


def copy_to(checker: Checker, statement: Statement) -> None:
    sql = statement.text
    checker.judge.require(Right.WRITE_FILES)
    lexemes = significant(sql)
    if len(lexemes) > 1 and lexemes[1].text == "(":
        closing = matching_parenthesis(lexemes, 1)
        if closing is None:
            raise unreadable()
        checker.inner(sql[lexemes[1].end : lexemes[closing].start])
        checker.words(sql[lexemes[closing].end :])
        return
    found = name_at(lexemes, 1)
    if found is None:
        raise unreadable()
    checker.judge.check_relation(found[0], TableRight.SELECT)
    checker.words(sql)


def prepared(checker: Checker, statement: Statement) -> None:
    command = statement.prepared
    if statement.verb == "PREPARE":
        checker.inner(command.body)
    if statement.verb == "EXECUTE" and (known := checker.context.prepared.get(command.key)):
        checker.inner(known.sql)  # EXPLAIN would not come by here again with what it runs.
    if len(rest := list(command.arguments)) > 1:
        if rest[0].text != "(" or matching_parenthesis(rest, 0) != len(rest) - 1:
            raise unreadable()
        # The arguments may have names: `EXECUTE q(a := 1)`, as those of a function.
        checker.query(f"SELECT row{command.body}\n")


def lock(checker: Checker, statement: Statement) -> None:
    asked = statement.lock
    if isinstance(asked, LockTable):
        for name in asked.tables:
            checker.judge.check_relation(in_database(name), TableRight.UPDATE)
