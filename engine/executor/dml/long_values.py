"""This module loads a long `INSERT … VALUES` of literals like a query's rows, bypassing DuckDB's parser.

`parser/value_rows.py` decides which lists qualify.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from ...gateway.results.result import Result
from ...parser.value_rows import LONG_INSERT_LENGTH, ValuesList, insert_head
from ..context import Context
from ..privileges.permission import may_have_policies
from .insert_batches import target_of
from .uploaded_rows import with_uploaded_rows

MIN_SQL_CHARS = LONG_INSERT_LENGTH
_BATCH_ROWS = 16_384


def run_long_values(
    context: Context, sql: str, check: Callable[[str], object], run: Callable[[str], Result]
) -> Result | None:
    """Run a long INSERT … VALUES of literals without DuckDB's parser, or return None for any other statement.

    `check` gets a short INSERT of the same form, and raises errors.Error if the client may not run it. `run` executes
    the equivalent INSERT … SELECT from Arrow.
    """
    if (found := insert_head(sql)) is None or (target := target_of(context, found[1])) is None:
        return None
    head, given = found[0], target.columns
    listed = ValuesList(sql, len(head), tuple(column.type for column in given))
    if not listed.has_only_safe_literals():
        return None
    check(f"{head}({', '.join(['NULL'] * len(given))})")
    from .point.execution import run_point  # Imported lazily: it needs sqlglot.

    if not may_have_policies(context) and (result := run_point(context, sql, None)) is not None:
        return result
    text = target.from_texts(_text(f"c{at}", listed, column.type) for at, column in enumerate(given))
    rows = target.text_rows(zip(*some, strict=True) for some in listed.rows(_BATCH_ROWS))
    return with_uploaded_rows(context, rows, partial(run, text))


def _text(name: str, listed: ValuesList, type_: str) -> str:
    """Return the SQL that reads a column of literal texts, unescaping quotes if needed."""
    return f"replace({name}, '''''', '''')" if listed.has_quotes and type_ == "VARCHAR" else name
