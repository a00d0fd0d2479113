"""Generated columns are computed by SQL for rows that are not in their table."""

from __future__ import annotations

from collections.abc import Mapping

from ...catalog.objects import Table
from ...parser.constraints import uses_column
from ...types import fold, quote_identifier


def with_generated(table: Table, generated: Mapping[str, str], rows: str) -> str:
    """Return a query of a table's stored columns with its generated columns added, each after those that it uses."""
    types, waiting = {column.name: column.type for column in table.columns}, dict(generated)
    while waiting:
        name = min(
            waiting, key=lambda name: any(uses_column(waiting[name], fold(other)) for other in waiting)
        )
        rows = f"SELECT *, CAST(({waiting.pop(name)}) AS {types[name]}) AS {quote_identifier(name)} FROM ({rows})"
    return rows
