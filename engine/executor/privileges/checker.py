"""What the checks of all kinds of statements share.

Leaves to others: what names mean (`object_checks.py`), which kinds there are (`kinds.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ...access.native import native_names
from ...access.principal import Principal
from ...access.rights import Right
from ...parser.lexer import Kind, Lexeme, significant
from ...parser.statement import Statement
from ...storage import duck
from .object_checks import Judge
from .uses import Name, unreadable, uses_of_expressions, uses_of_query

if TYPE_CHECKING:
    from ..context import Context

QUERY_WORDS = frozenset({"SELECT", "FROM", "WITH"})
"""Words that a definition has only where there is a query in it."""
_WITH_FROM = frozenset({"EXTRACT", "OVERLAY", "SUBSTRING", "TRIM"})


class Checker:
    """Checks one statement, and those inside it.

    connection: for questions. check_statement: checks a statement inside of another.
    """

    def __init__(
        self,
        context: Context,
        connection: duck.Connection,
        principal: Principal,
        check_statement: Callable[[Context, Principal, Statement], object],
    ) -> None:
        from ...admin.commands.show import OF_BACKUPS, RIGHTS

        self.context = context
        self.connection = connection
        self.principal = principal
        self._check_statement = check_statement
        self.judge = Judge(
            context.gateway,
            connection,
            native_names(),
            principal,
            lambda name: (
                Right.BACKUP
                if name in OF_BACKUPS and principal.may(Right.BACKUP)
                else RIGHTS.get(name, Right.MONITOR)
            ),
            context.temporaries,
            self._view_texts,
        )

    def inner(self, sql: str) -> None:
        """Check a statement inside of another."""
        self._check_statement(self.context, self.principal, Statement(sql))

    def query(self, sql: str) -> None:
        """Check a query."""
        self.judge.check(uses_of_query(self.connection, sql))

    def expressions(self, lexemes: list[Lexeme], sql: str) -> None:
        """Check the expressions from the first of these lexemes to the last."""
        if lexemes:
            text = sql[lexemes[0].start : lexemes[-1].end]
            self.judge.check(uses_of_expressions(self.connection, text))

    def words(self, sql: str) -> None:
        """Check a definition by its words: no queries in it, and no calls that are not permitted."""
        lexemes = significant(sql)
        for index, lexeme in enumerate(lexemes):
            opening = lexemes[index + 1] if index + 1 < len(lexemes) else None
            if _begins_query(lexemes, index) or lexeme.kind is Kind.UNFINISHED:
                raise unreadable()
            if opening is not None and opening.text == "(" and lexeme.kind in (Kind.WORD, Kind.QUOTED):
                constant = text_at(lexemes, index + 2)
                self.judge.check_word(lexeme.identifier.lower(), constant)

    def _view_texts(self, name: str) -> list[str]:
        rows = duck.rows(
            self.context.connections.gateway,
            "SELECT view_name, sql FROM system.main.duckdb_views() WHERE temporary AND NOT internal",
        )
        # DuckDB's `lower` folds other letters than Python's: what is not found would not be looked into.
        return [str(sql) for known, sql in rows if str(known).lower() == name.lower()]


def _begins_query(lexemes: list[Lexeme], index: int) -> bool:
    """Whether a word of a definition may begin a query."""
    word = lexemes[index].upper
    if word not in QUERY_WORDS:
        return False
    before = [one.upper for one in lexemes[max(index - 2, 0) : index]]
    after = [one.upper or one.text for one in lexemes[index + 1 : index + 3]]
    if word == "WITH":
        is_clause = before[-1:] in (["COLOCATE"], ["START"], ["RESTART"]) or after[:1] in (
            ["("],
            ["="],
            ["&&"],
        )
        return not is_clause and after != ["TIME", "ZONE"]
    if word == "SELECT":
        return True
    return (
        before not in (["IS", "DISTINCT"], ["NOT", "DISTINCT"])
        and _function_around(lexemes, index) not in _WITH_FROM
    )


def _function_around(lexemes: list[Lexeme], index: int) -> str:
    """The word before the innermost parenthesis around a lexeme."""
    depth = 0
    for at in range(index - 1, 0, -1):
        depth += (lexemes[at].text == ")") - (lexemes[at].text == "(")
        if depth < 0:
            return lexemes[at - 1].upper
    return ""


def in_database(name: Name) -> Name:
    """A name where a temporary table of the session is never meant."""
    return name if len(name) > 1 else ("main", *name)


def text_at(lexemes: list[Lexeme], index: int) -> str | None:
    """The value of the text that stands at `index`, if one does."""
    found = lexemes[index] if index < len(lexemes) else None
    if found is None or found.kind is not Kind.STRING or not found.text.startswith("'"):
        return None
    return found.value
