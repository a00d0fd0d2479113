"""Long `INSERT … VALUES` of literals: their rows go the way of those of a query, without DuckDB's parser.

Leaves to others: which lists can be read (`parser/value_rows.py`), and all other inserts.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from ...gateway.results.result import Result
from ...parser.value_rows import LONG, Listed, insert_head
from ..context import Context
from ..privileges.permission import may_have_policies
from .insert_batches import target_of
from .uploaded_rows import handed_in

SHORTEST_TEXT = LONG
_BATCH_ROWS = 16_384


def run_listed(
    context: Context, sql: str, check: Callable[[str], object], run: Callable[[str], Result]
) -> Result | None:
    """Run an INSERT of many literals; None if it is none.

    check: raises errors.Error if the client may not run an INSERT of this kind, of which it is given a short one. run:
    runs one of a query's rows.
    """
    if (found := insert_head(sql)) is None or (target := target_of(context, found[1])) is None:
        return None
    head, given = found[0], target.columns
    listed = Listed(sql, len(head), tuple(column.type for column in given))
    if not listed.is_certain():
        return None
    check(f"{head}({', '.join(['NULL'] * len(given))})")
    from .point.execution import run_point  # Late: it needs sqlglot.

    if not may_have_policies(context) and (result := run_point(context, sql, None)) is not None:
        return result
    text = target.from_texts(_text(f"c{at}", listed, column.type) for at, column in enumerate(given))
    rows = target.text_rows(zip(*some, strict=True) for some in listed.rows(_BATCH_ROWS))
    return handed_in(context, rows, partial(run, text))


def _text(name: str, listed: Listed, type_: str) -> str:
    """The SQL of a literal's text."""
    return f"replace({name}, '''''', '''')" if listed.has_quotes and type_ == "VARCHAR" else name
