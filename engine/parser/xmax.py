"""PostgreSQL's users read `xmax` in the RETURNING list of an upsert, where it is 0 only for an inserted row.

The dialect replaces it by `XMAX`, which binds wherever the list does. Each path that knows what became of a row puts
its value there. Any other path evaluates it as it is, and so fails instead of giving a wrong answer.
"""

from __future__ import annotations

from ..types import quote_identifier
from .returning import with_qualified_stars

XMAX = "error('xmax is not available for this table')"
XMAX_COLUMN = "duckraft xmax"
"""Written rows have their `xmax` in this column if RETURNING is evaluated over them afterwards."""


def with_merge_xmax(returning: str) -> str:
    """Return the RETURNING list of an upsert for the MERGE that runs it."""
    return returning.replace(XMAX, "(merge_action = 'UPDATE')")


def query_with_xmax(returning: str, rows: str, alias: str, marked: str) -> str:
    """Return the query for a RETURNING list over the query `rows`.

    If the list needs it, the relation `marked` has `XMAX_COLUMN` for each of these rows, in their order.
    """
    name, column = quote_identifier(alias), quote_identifier(XMAX_COLUMN)
    if XMAX not in returning:
        return f"SELECT {returning}\nFROM ({rows}) AS {name}"
    listed = with_qualified_stars(returning, alias).replace(XMAX, column)
    return f"SELECT {listed}\nFROM ({rows}) AS {name} POSITIONAL JOIN (SELECT {column} FROM {marked})"
