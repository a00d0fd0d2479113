"""This module runs the executions of one write with many sets of parameters as one change batch.

Each set becomes a row of the statement's source. That has the effect of the single executions as long as no two name
the same row, so a batch ends before the first repetition. Whatever is no change batch runs one by one.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from ...gateway.results.result import Result
from ...parser.classify import StatementKind
from ...parser.dml import DmlParts
from ...parser.edits import with_parameters_replaced
from ...parser.insert import InsertParts
from ...parser.parameters import parameter_names
from ...parser.reader import Reader
from ...parser.statement import Statement
from ...storage.rows import INPUT_ROWS
from ...types import quote_identifier
from ..context import Context
from .listed_rows import NO_BATCH, DoubtfulError, as_arrow, parameter_texts
from .uploaded_rows import with_uploaded_rows

MIN_SETS = 4
_MIN_POINT_SETS = 32
"""Fewer executions are faster one by one, in general and if the point path takes them."""
MAX_SETS = 4096
_ALIAS = '"duckraft parameters"'


def run_repeated(
    context: Context, sql: str, sets: Sequence[Sequence[Any]], run: Callable[[str], Result]
) -> list[int]:
    """Run a write in DuckDB's dialect for the first of these sets of parameters, and return the row count of each.

    The result is empty if nothing was run. `run` executes a statement in the session. Raises errors.Error.
    """
    gateway, sets = context.gateway, sets[:MAX_SETS]
    if len(sets) < (_MIN_POINT_SETS if context.execution.is_point else MIN_SETS):
        return []
    if gateway.catalog.grouped or not (gateway.cluster is None or gateway.cluster.is_primary):
        return []
    statement, width = Statement(sql).numbered, len(sets[0])
    if any(len(one) != width for one in sets) or parameter_names(statement.text) != {
        str(at + 1) for at in range(width)
    }:
        return []
    try:
        columns = [parameter_texts(values, "") for values in zip(*sets, strict=True)]
    except DoubtfulError:
        return []
    listed = ", ".join(
        f'CAST(c{at} AS {kind}) AS "duckraft {at + 1}"' for at, (_, kind) in enumerate(columns)
    )
    text = _with_source(statement, f"(SELECT {listed} FROM {quote_identifier(INPUT_ROWS)}) AS {_ALIAS}")
    if text is None or (rows := as_arrow([texts for texts, _ in columns])) is None:
        return []
    counts: list[int] = []
    result = with_uploaded_rows(context, rows, lambda: run(text), is_optional=True, row_counts=counts)
    return [] if result.tag == NO_BATCH else counts


def _with_source(statement: Statement, source: str) -> str | None:
    """Return a write that takes its parameters from the rows of a FROM item, or None if it has no such form."""
    if statement.returning is not None:
        return None
    if statement.kind is StatementKind.INSERT and statement.insert is not None:
        text = _insert(statement.text, statement.insert, source)
    elif statement.kind in (StatementKind.UPDATE, StatementKind.DELETE) and statement.change is not None:
        text = _change(statement.text, statement.change, source)
    else:
        return None
    return text and with_parameters_replaced(text, lambda mark: f'{_ALIAS}."duckraft {mark}"')


def _insert(sql: str, parts: InsertParts, source: str) -> str | None:
    """Turn the one row of an INSERT … VALUES into a query of the source."""
    reader = Reader(parts.body)
    start = reader.find(0, "VALUES") if parts.is_values and not parts.prefix else None
    rows = None if start is None else reader.rows(start + 1)
    if start is None or not rows or rows[1:] or None in rows[0] or parameter_names(parts.tail):
        return None
    head = sql[: parts.body_start + reader.lexemes[start].start]
    return f"{head}SELECT {', '.join(map(str, rows[0]))}\nFROM {source} {parts.tail}"


def _change(sql: str, parts: DmlParts, source: str) -> str | None:
    """Add the source to an UPDATE or DELETE that has none."""
    reader = Reader(sql)
    if parts.source is not None or parts.prefix.text.strip() or (where := reader.find(0, "WHERE")) is None:
        return None
    at = reader.lexemes[where].start
    return f"{sql[:at]}{'FROM' if parts.verb == 'UPDATE' else 'USING'} {source} {sql[at:]}"
