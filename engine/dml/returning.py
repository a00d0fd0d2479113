"""Delivers the rows of RETURNING in the form that the client wants.

They are Python values, unless the client needs exact ones. Then they stay in Arrow
(`gateway/results/row_references.py`).
"""

from __future__ import annotations

from collections.abc import Sequence

from ..adapter.returning import INEXACT, as_arrow
from ..catalog.objects import Table
from ..gateway.results import query_start
from ..gateway.results.query_start import WantsArrow
from ..parser.lexer import Kind, significant
from ..types import Column, fold


def needs_exact(wants: WantsArrow | None, columns: Sequence[Column]) -> bool:
    """Return whether RETURNING rows must stay in Arrow: the client demands it, or Python would alter a type."""
    return wants == query_start.exact_arrow or any(INEXACT.search(column.type) for column in columns)


def wants_exact(wants: WantsArrow | None, sql: str, table: Table | None) -> WantsArrow | None:
    """Return the callback that requests Arrow if RETURNING may have values that Python would alter, else None.

    `wants` is the client's callback, and `table` the target, if it is a catalog table.
    """
    if wants is None or "returning" not in sql.lower():
        return None
    lexemes = list(significant(sql))
    starts = [at for at, lexeme in enumerate(lexemes) if lexeme.upper == "RETURNING"]
    if not starts:
        return None
    if wants == query_start.exact_arrow:
        return as_arrow  # The rows go back into DuckDB on another node.
    types = {fold(column.name): column.type for column in table.columns} if table is not None else {}
    for lexeme in lexemes[starts[-1] + 1 :]:
        found: Sequence[str | None] = ()
        if lexeme.text == "*":
            found = list(types.values()) or [None]
        elif lexeme.kind in (Kind.WORD, Kind.QUOTED):
            found = [types.get(fold(lexeme.identifier))]
        if any(kind is None or INEXACT.search(kind) for kind in found):
            return wants  # An expression may have any type.
    return None
