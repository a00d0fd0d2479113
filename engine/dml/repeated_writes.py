"""The executions of one write with many sets of parameters run as one change batch.

Each set becomes a row of the statement's source. That has the effect of the single executions as long as no two name
the same row, so a batch ends before the first repetition. Whatever is no change batch runs one by one.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Any

from ..executor.context import Context
from ..gateway.results.result import Result
from ..parser.classify import StatementKind
from ..parser.parameter_sources import parameters_used_once, value_rows, with_parameter_source
from ..parser.parameters import parameter_names
from ..parser.statement import Statement
from ..types import fold, quote_identifier
from ..wal.rows import INPUT_ROWS
from .insert_batches import target_of
from .listed_columns import DoubtfulError, as_array, parameter_texts
from .uploaded_rows import with_uploaded_rows

MIN_SETS = 4
_MIN_POINT_SETS = 32
"""Fewer executions are faster one by one, in general and if the point path takes them."""
MAX_SETS = 4096


def run_repeated(
    context: Context, sql: str, sets: Sequence[Sequence[Any]], run: Callable[[str], Result]
) -> list[int | None]:
    """Run a write in DuckDB's dialect for the first of these sets of parameters, and return the row count of each.

    The result is empty if nothing was run. The caller must run next the executions whose count is None, which one
    replication group has declined. `run` executes a statement in the session. Raises errors.Error.
    """
    sets = sets[:MAX_SETS]
    if len(sets) < (_MIN_POINT_SETS if context.execution.is_point else MIN_SETS):
        return []
    statement, width = Statement(sql).numbered, len(sets[0])
    if any(len(values) != width for values in sets) or parameter_names(statement.text) != {
        str(at + 1) for at in range(width)
    }:
        return []
    given = list(zip(*sets, strict=True))
    mixed = {f"${at + 1}" for at, values in enumerate(given) if _has_several_scales(values)}
    if mixed and not mixed <= _stored_as_numbers(context, statement):
        return []
    try:
        columns = [parameter_texts(values, "") for values in given]
        arrays = {f"c{at}": as_array(texts) for at, (texts, _) in enumerate(columns)}
    except DoubtfulError:
        return []
    casts = [f"CAST(c{at} AS {kind})" for at, (_, kind) in enumerate(columns)]
    text = with_parameter_source(statement, casts, quote_identifier(INPUT_ROWS))
    if text is None or not arrays:
        return []
    import pyarrow as pa

    counts: list[int | None] = []
    with_uploaded_rows(
        context, pa.record_batch(arrays), lambda: run(text), is_optional=True, row_counts=counts
    )
    return counts


def _has_several_scales(values: Sequence[Any]) -> bool:
    """Return whether one type for all values of a parameter would add digits to some of them."""
    classes = set(map(type, values))
    scales = (
        {value.as_tuple().exponent for value in values if type(value) is Decimal}
        if Decimal in classes
        else set()
    )
    return len(scales) + (int in classes) > 1


def _stored_as_numbers(context: Context, statement: Statement) -> set[str]:
    """Return the parameters whose only use is to be the whole value of a DECIMAL column, where the scale is lost."""
    values: list[tuple[str, str]] = []
    if statement.kind is StatementKind.INSERT and (parts := statement.insert) is not None:
        into, rows = target_of(context, parts), value_rows(parts)
        if into is not None and rows:
            values = [(column.type, str(value)) for column, value in zip(into.columns, rows[0], strict=False)]
    elif (change := statement.change) is not None and (table := context.gateway.find_placed(change.target)):
        types, clause = {fold(column.name): column.type for column in table.columns}, change.clauses[0]
        pairs = zip(clause.columns or (), clause.values, strict=False)
        values = [(types.get(fold(name), ""), value.text) for name, value in pairs if value is not None]
    return {value.strip() for kind, value in values if kind.startswith("DECIMAL")} & parameters_used_once(
        statement
    )
