"""The virtual database `admin` accepts only admin statements, as in pgbouncer.

User tables can be neither read nor written there. `SHOW DATABASES` has its admin meaning instead of DuckDB's. `proxy`
decides which sessions are in this database, and `access` defines the privileges.
"""

from __future__ import annotations

from ..errors import ProgrammingError
from ..gateway.settings.setting_macros import READABLE
from ..parser.classify import StatementKind, classify
from ..parser.lexer import Lexeme, significant
from . import registry

DATABASE = "admin"
"""Clients connect to the console under this database name."""

_ALLOWED_KINDS = frozenset(
    {
        StatementKind.ADMIN,
        StatementKind.SHOW_CATALOG,
        StatementKind.TRANSACTION,
        StatementKind.CHECKPOINT,
        StatementKind.EMPTY,
    }
)
"""These statement kinds run unchanged. BEGIN and COMMIT are included because drivers wrap everything in them."""


_TAIL = frozenset({"WHERE", "ORDER", "LIMIT", "OFFSET"})
_SETS = frozenset({"SELECT", "UNION", "INTERSECT", "EXCEPT"})
_QUERIES = _SETS | {"FROM", "WITH", "VALUES", "TABLE", "PIVOT", "UNPIVOT", "DESCRIBE", "SHOW", "SUMMARIZE"}
"""These words indicate a query: those in `_SETS` anywhere, and the rest only where a query can begin."""


def translated(sql: str) -> str:
    """Check that the `admin` console database accepts a statement, and return the SQL to run.

    Only SHOW DATABASES is rewritten. Raises ProgrammingError for a statement that is not allowed.
    """
    lexemes = significant(sql)
    words = [lexeme.upper for lexeme in lexemes]
    is_databases = words[:2] == ["SHOW", "DATABASES"]
    kind = StatementKind.SHOW_CATALOG if is_databases else classify(sql).kind
    if kind is StatementKind.SHOW_CATALOG:
        _check_tail(lexemes[2:])
    elif words[:2] == ["CHECK", "TABLE"]:  # Its result quotes values of rows.
        raise _not_allowed_error(1)
    elif kind is StatementKind.ADMIN:
        _reject_subqueries(lexemes[1:])
    elif kind not in _ALLOWED_KINDS and not _is_setting(words) and not _is_advisory_lock(kind, words):
        raise registry.unknown(sql) or _not_allowed_error(1)
    return f"FROM duckraft.databases{sql[lexemes[1].end :]}" if is_databases else sql


def _check_tail(tail: list[Lexeme]) -> None:
    """Raise ProgrammingError unless the rest of a SHOW follows its grammar and reads no other table."""
    if tail and tail[0].text != ";" and tail[0].upper not in _TAIL:
        raise _not_allowed_error(tail[0].start + 1)
    _reject_subqueries(tail)


def _reject_subqueries(lexemes: list[Lexeme]) -> None:
    """Raise ProgrammingError if the lexemes contain a query. `IS DISTINCT FROM` and `extract(… FROM …)` are allowed."""
    for before, lexeme in zip([None, *lexemes], lexemes, strict=False):
        begins = before is None or before.text == "(" or lexeme.upper in _SETS
        if lexeme.upper in _QUERIES and begins:
            raise _not_allowed_error(lexeme.start + 1)


def _is_setting(words: list[str]) -> bool:
    """Return whether the statement is SET, RESET, or SHOW of a duckraft setting."""
    is_ours = words[:1] == ["SHOW"] and "".join(words[1:]).lower() in READABLE
    return words[:1] in (["SET"], ["RESET"]) or is_ours


def _is_advisory_lock(kind: StatementKind, words: list[str]) -> bool:
    """Return whether the statement is LOCK RESOURCE or UNLOCK RESOURCE, on an advisory lock."""
    return kind is StatementKind.LOCK and words[1:2] == ["RESOURCE"]


def _not_allowed_error(position: int) -> ProgrammingError:
    """Return the error for a statement that the `admin` database does not accept."""
    return ProgrammingError(
        'database "admin" accepts only admin commands, without subqueries',
        sqlstate="42601",
        hint="HELP lists the commands. For other statements, connect to the database itself.",
        position=position,
    )
