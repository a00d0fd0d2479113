"""GENERATED ALWAYS AS IDENTITY columns reject explicit values, unless OVERRIDING is given.

    INSERT INTO t (id, n) OVERRIDING SYSTEM VALUE VALUES (7, 'a')      INSERT INTO t (id, n) VALUES (7, 'a')
    INSERT INTO t (id, n) OVERRIDING USER VALUE VALUES (7, 'a')        INSERT INTO t (id, n) VALUES (DEFAULT, 'a')

COPY may supply values, as in PostgreSQL. So may DuckDB's SQL, which sees ordinary columns with a default.
`duckraft.engine.postgres.ddl.serial_columns` creates the columns.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from ....catalog.objects import Table
from ....errors import NotSupportedError, ProgrammingError
from ....executor.context import Context
from ....gateway.sequences.auto_increment import column_sequences
from ....parser.dml import Action, parse_dml
from ....parser.edits import Edit, edited
from ....parser.insert import InsertParts, parse_conflict, parse_insert
from ....parser.lexer import significant
from ....parser.reader import Piece, Reader
from ....types import fold
from .tables import table_named

_SETS_DEFAULT = r'(?:^|,)\s*"?{}"?\s*=\s*default\b'


def without_overriding(context: Context, sql: str) -> str:
    """Check a write's values for identity columns, and return its SQL without the OVERRIDING clause.

    OVERRIDING USER VALUE replaces those values by DEFAULT. Raises ProgrammingError (428C9) for a forbidden one.
    """
    sql, overriding = _strip_overriding(sql)
    parts = parse_insert(sql)
    change = parse_dml(sql) if parts is None else None
    name = parts.name if parts is not None else None if change is None else change.target
    table = None if name is None else table_named(context, name)
    kinds = {} if table is None else _identities(context, table)
    if table is None or not kinds:
        return sql
    inserted: list[tuple[str, Piece]] = []
    updated: list[str] = []
    if parts is not None:
        inserted, updated = list(_inserted(parts, table)), list(_updated(parts))
    for clause in () if change is None else change.clauses:
        given = _explicit_values(clause.columns or [column.name for column in table.columns], clause.values)
        if clause.action is Action.INSERT:
            inserted += given
        else:
            updated += [column for column, _ in given]
    _check(updated, kinds, 'column "{}" can only be updated to DEFAULT', None)
    if overriding == "USER":
        return edited(sql, [_default(value) for column, value in inserted if column in kinds])
    if not overriding:
        message = 'cannot insert a non-DEFAULT value into column "{}"'
        _check([column for column, _ in inserted], kinds, message, "Use OVERRIDING SYSTEM VALUE to override.")
    return sql


def _strip_overriding(sql: str) -> tuple[str, str]:
    """Return the statement with OVERRIDING … VALUE blanked out, and the clause's SYSTEM or USER."""
    lexemes = significant(sql)
    for first, whose, last in zip(lexemes, lexemes[1:], lexemes[2:], strict=False):
        if (first.upper, last.upper) == ("OVERRIDING", "VALUE") and whose.upper in ("SYSTEM", "USER"):
            return sql[: first.start] + " " * (last.end - first.start) + sql[last.end :], whose.upper
    return sql, ""


def _identities(context: Context, table: Table) -> dict[str, str]:
    """Return ALWAYS or BY DEFAULT for each identity column, by folded name."""
    if not any(
        sequence.identity and sequence.owner == table.key for sequence in context.gateway.catalog.sequences
    ):
        return {}
    found = column_sequences(context.gateway, table)
    return {
        column: sequence.identity
        for column, sequence in found.items()
        if sequence.identity and sequence.owner == table.key
    }


def _inserted(parts: InsertParts, table: Table) -> Iterator[tuple[str, Piece]]:
    """Yield (column name, SQL text) for each non-DEFAULT value of an INSERT.

    A query's values are empty placeholders.
    """
    body = Reader(parts.body)
    start = body.find(0, "VALUES") if parts.is_values else None
    names = parts.columns or [column.name for column in table.columns]
    if start is None and not parts.is_values and not parts.by_name:
        yield from _explicit_values(names, [Piece("", None)] * len(names))
    for first, last in () if start is None else body.listed(start + 1, body.end):
        for column, value in _explicit_values(
            names, [body.value(*span) for span in body.listed(first + 1, last - 1)]
        ):
            yield column, Piece(value.text, (value.offset or 0) + parts.body_start)


def _updated(parts: InsertParts) -> Iterator[str]:
    """Yield the folded names of the columns that ON CONFLICT DO UPDATE sets to anything but DEFAULT."""
    conflict = parse_conflict(parts.tail)
    for column in () if conflict is None else conflict.columns:
        if conflict is not None and not re.search(
            _SETS_DEFAULT.format(re.escape(column)), conflict.sets, re.IGNORECASE
        ):
            yield fold(column)


def _explicit_values(names: Sequence[str], values: Sequence[Piece | None]) -> list[tuple[str, Piece]]:
    """Pair folded column names with their values, omitting those that are DEFAULT."""
    return [(fold(name), value) for name, value in zip(names, values, strict=False) if value is not None]


def _check(columns: Sequence[str], kinds: dict[str, str], message: str, hint: str | None) -> None:
    """Raise ProgrammingError (428C9) if any of the columns is GENERATED ALWAYS AS IDENTITY."""
    for column in columns:
        if kinds.get(column) == "ALWAYS":
            detail = f'Column "{column}" is an identity column defined as GENERATED ALWAYS.'
            raise ProgrammingError(message.format(column), sqlstate="428C9", detail=detail, hint=hint)


def _default(value: Piece) -> Edit:
    """Return the edit that replaces a value by DEFAULT. Raises NotSupportedError for a query or parameter."""
    if value.offset is None or "$" in value.text:
        raise NotSupportedError(
            "OVERRIDING USER VALUE is not supported with a query or a parameter",
            hint="Omit the identity column from the statement.",
        )
    return Edit(value.offset, value.offset + len(value.text), "DEFAULT")
