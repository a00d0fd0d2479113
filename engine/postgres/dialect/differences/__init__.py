"""Translation of syntax that both PostgreSQL and DuckDB accept with different meanings.

The output is plain SQL with DuckDB's own functions, and does not depend on connection settings. SQL that is an error in
PostgreSQL and is not recognized here passes through unchanged, for DuckDB to accept or reject.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ....parser.classify import StatementKind, classify
from ....parser.edits import Edit, text_at
from ....parser.lexer import matching_parenthesis
from ....parser.reader import Reader
from ....types import fold
from ..additions.reserved_words import WORDS
from .casts import cast
from .names import names, quoted, star
from .operators import descending, divide, limit, quantified, series
from .patterns import like, similar
from .statement import Rule, Statement


def _strip_include(statement: Statement, index: int) -> Iterator[Edit]:
    """Remove INCLUDE from a primary key or unique constraint. It only adds columns to PostgreSQL's index."""
    lexemes = statement.lexemes
    if text_at(lexemes, index - 1) != ")" or text_at(lexemes, index + 1) != "(":
        return
    opening = max(at for at in range(index) if lexemes[at].text == "(" or at == 0)
    end = matching_parenthesis(lexemes, index + 1)
    if end is not None and text_at(lexemes, opening - 1).upper() in ("KEY", "UNIQUE"):
        start, stop = lexemes[index].start, lexemes[end].end
        yield Edit(start, stop, " " * (stop - start))


_RULES: dict[str, Rule] = {
    "*": star,
    "/": divide,
    "/-": divide,
    "/+": divide,
    "::": cast,
    "ALL": quantified,
    "ANY": quantified,
    "AS": cast,
    "DESC": descending,
    "GENERATE_SERIES": series,
    "ILIKE": like,
    "INCLUDE": _strip_include,
    "LIKE": like,
    "LIMIT": limit,
    "OFFSET": limit,
    "SIMILAR": similar,
    "~~": like,
    "~~*": like,
    "!~~": like,
    "!~~*": like,
}
_NAMES = sorted(WORDS - {"BY"})
_MAY_DIFFER = re.compile(
    rf"/|::|~~|[.][*]|\b(?:all|any|desc|i?like|include|returning|similar|cast|{fold('|'.join(_NAMES))})\b|\bselect\b[^']*\(",
    re.IGNORECASE,
)
"""A statement that does not match this pattern means the same in both dialects."""
_EXPRESSIONLESS_KINDS = frozenset(
    {
        StatementKind.SETTING,
        StatementKind.TRANSACTION,
        StatementKind.ACCESS,
        StatementKind.LOCK,
        StatementKind.ATTACHMENT,
        StatementKind.FILES,
        StatementKind.SHOW_CATALOG,
    }
)
"""These kinds of statements contain no expressions."""


def may_differ(sql: str) -> bool:
    """Return whether a statement may need translation. The check takes a microsecond or two."""
    return _MAY_DIFFER.search(sql) is not None


def edits(sql: str) -> Iterator[Edit]:
    """Yield the edits that give a statement PostgreSQL's semantics and column names in DuckDB.

    Raises errors.Error for SQL that only PostgreSQL would reject.
    """
    kind = classify(sql).kind
    if kind in _EXPRESSIONLESS_KINDS:
        return
    statement = Statement(sql, kind, _RULES)
    if kind is not StatementKind.ADMIN:  # Yield aliases first, so that they follow other closing edits.
        yield from names(statement)
        yield from quoted(statement)
    yield from statement.edits()


def table_edits(sql: str) -> Iterator[Edit]:
    """Yield the edits without which DuckDB rejects a CREATE or ALTER TABLE. They apply in either dialect.

    pg_dump writes `CHECK (state IN (…))` as `= ANY (ARRAY[…])`, and a column such as `at` without quotes.
    """
    statement = Statement(
        sql, classify(sql).kind, {"ALL": quantified, "ANY": quantified, "INCLUDE": _strip_include}
    )
    has_query = statement.kind is StatementKind.CREATE_TABLE and Reader(sql).find(0, "AS") is not None
    if statement.kind in (StatementKind.CREATE_TABLE, StatementKind.ALTER) and not has_query:
        yield from quoted(statement)
        yield from statement.edits()
