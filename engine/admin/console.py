"""The virtual database `admin`, for those who expect pgbouncer's convention: sessions in it take admin statements only.

Promises: nothing that a table of the user holds can be read or changed there. `SHOW DATABASES`, which is DuckDB's
elsewhere, has its admin meaning.
Leaves to others: which sessions are in it (`proxy`), rights (`access`).
"""

from __future__ import annotations

from ..errors import ProgrammingError
from ..gateway.setting_macros import READABLE
from ..parser.classify import StatementKind, classify
from ..parser.lexer import Lexeme, significant
from . import registry

DATABASE = "admin"
"""The name under which clients connect to it."""

_TAKEN = frozenset(
    {
        StatementKind.ADMIN,
        StatementKind.SHOW_CATALOG,
        StatementKind.TRANSACTION,
        StatementKind.CHECKPOINT,
        StatementKind.EMPTY,
    }
)
"""What runs as it stands. BEGIN and COMMIT are there because drivers send them around everything."""


_TAIL = frozenset({"WHERE", "ORDER", "LIMIT", "OFFSET"})
_SETS = frozenset({"SELECT", "UNION", "INTERSECT", "EXCEPT"})
_QUERIES = _SETS | {"FROM", "WITH", "VALUES", "TABLE", "PIVOT", "UNPIVOT", "DESCRIBE", "SHOW", "SUMMARIZE"}
"""Words of queries: those of `_SETS` wherever they stand, the others where a query begins."""


def translated(sql: str) -> str:
    """The statement to run for one that was sent to the database `admin`. Raises ProgrammingError for all others."""
    lexemes = significant(sql)
    words = [lexeme.upper for lexeme in lexemes]
    is_databases = words[:2] == ["SHOW", "DATABASES"]
    kind = StatementKind.SHOW_CATALOG if is_databases else classify(sql).kind
    if kind is StatementKind.SHOW_CATALOG:
        _check_tail(lexemes[2:])
    elif words[:2] == ["CHECK", "TABLE"]:  # Its result quotes values of rows.
        raise _refusal(1)
    elif kind is StatementKind.ADMIN:
        _check_none(lexemes[1:])
    elif kind not in _TAKEN and not _is_setting(words) and not _is_resource(kind, words):
        raise registry.unknown(sql) or _refusal(1)
    return f"FROM duckraft.databases{sql[lexemes[1].end :]}" if is_databases else sql


def _check_tail(tail: list[Lexeme]) -> None:
    """Raise ProgrammingError unless a SHOW goes on as its grammar says, and reads no other table."""
    if tail and tail[0].text != ";" and tail[0].upper not in _TAIL:
        raise _refusal(tail[0].start + 1)
    _check_none(tail)


def _check_none(lexemes: list[Lexeme]) -> None:
    """Raise ProgrammingError if there is a query within. `IS DISTINCT FROM` and `extract(… FROM …)` are none."""
    for before, lexeme in zip([None, *lexemes], lexemes, strict=False):
        begins = before is None or before.text == "(" or lexeme.upper in _SETS
        if lexeme.upper in _QUERIES and begins:
            raise _refusal(lexeme.start + 1)


def _is_setting(words: list[str]) -> bool:
    """Whether it is SET, RESET, or SHOW of a setting of ours."""
    is_ours = words[:1] == ["SHOW"] and "".join(words[1:]).lower() in READABLE
    return words[:1] in (["SET"], ["RESET"]) or is_ours


def _is_resource(kind: StatementKind, words: list[str]) -> bool:
    return kind is StatementKind.LOCK and words[1:2] == ["RESOURCE"]


def _refusal(position: int) -> ProgrammingError:
    return ProgrammingError(
        'database "admin" accepts only admin commands, without subqueries',
        sqlstate="42601",
        hint="HELP lists the commands. For other statements, connect to the database itself.",
        position=position,
    )
