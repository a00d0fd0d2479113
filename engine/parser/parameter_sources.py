"""A write of one row is rewritten to take each set of its parameters from a row of a relation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from .classify import StatementKind
from .dml import DmlParts
from .edits import with_parameters_replaced
from .insert import InsertParts
from .lexer import Kind, scan
from .parameters import parameter_names
from .reader import Reader
from .statement import Statement

_ALIAS = '"duckraft parameters"'


def parameters_used_once(statement: Statement) -> set[str]:
    """Return the numbered parameters that occur only once, as they are written."""
    uses = Counter(lexeme.text for lexeme in scan(statement.text) if lexeme.kind is Kind.PARAMETER)
    return {mark for mark, count in uses.items() if count == 1}


def value_rows(parts: InsertParts) -> Sequence[Sequence[str | None]]:
    """Return the rows of an INSERT … VALUES, and none for any other INSERT."""
    reader = Reader(parts.body)
    start = reader.find(0, "VALUES") if parts.is_values and not parts.prefix else None
    return () if start is None else reader.rows(start + 1) or ()


def with_parameter_source(statement: Statement, columns: Sequence[str], rows: str) -> str | None:
    """Return a write that takes its parameters from a relation, or None if it has no such form.

    `columns` has an expression over the relation `rows` for each numbered parameter.
    """
    if statement.returning is not None:
        return None
    listed = ", ".join(f'{value} AS "duckraft {number}"' for number, value in enumerate(columns, 1))
    source = f"(SELECT {listed} FROM {rows}) AS {_ALIAS}"
    if statement.kind is StatementKind.INSERT and statement.insert is not None:
        text = _insert(statement.text, statement.insert, source)
    elif statement.kind in (StatementKind.UPDATE, StatementKind.DELETE) and statement.change is not None:
        text = _change(statement.text, statement.change, source)
    else:
        return None
    return text and with_parameters_replaced(text, lambda mark: f'{_ALIAS}."duckraft {mark}"')


def _insert(sql: str, parts: InsertParts, source: str) -> str | None:
    """Turn the one row of an INSERT … VALUES into a query of the source."""
    rows, reader = value_rows(parts), Reader(parts.body)
    if len(rows) != 1 or None in rows[0] or parameter_names(parts.tail):
        return None
    head = sql[: parts.body_start + reader.lexemes[reader.find(0, "VALUES") or 0].start]
    return f"{head}SELECT {', '.join(map(str, rows[0]))}\nFROM {source} {parts.tail}"


def _change(sql: str, parts: DmlParts, source: str) -> str | None:
    """Add the source to an UPDATE or DELETE that has none."""
    reader = Reader(sql)
    if parts.source is not None or parts.prefix.text.strip() or (where := reader.find(0, "WHERE")) is None:
        return None
    at = reader.lexemes[where].start
    return f"{sql[:at]}{'FROM' if parts.verb == 'UPDATE' else 'USING'} {source} {sql[at:]}"
