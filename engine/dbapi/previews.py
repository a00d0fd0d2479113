"""A preview shows a query's first rows in Python sessions, as DuckDB's text box or as an HTML table.

Values appear as DuckDB prints them, and are always escaped in HTML.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from html import escape
from typing import TYPE_CHECKING, Any

from ..adapter import duck
from ..adapter.printer import connection_for
from ..types import Column, quote_identifier

if TYPE_CHECKING:
    import pyarrow as pa

PREVIEW_ROWS = 10_000
"""A preview reads this many rows, at which DuckDB's box notes that there may be more."""

_EDGE_ROWS = 10
_CELL_CHARACTERS = 200
_NUMBERS = ("INT", "INTEGER", "FLOAT", "DOUBLE", "BIGNUM")
_LOST_IN_ARROW = re.compile(
    r"""("(?:[^"]|"")*"|'(?:[^']|'')*')|\b(?:BIT|BIGNUM|UHUGEINT|TIME WITH TIME ZONE)(?=[\[,)]|$)"""
)


def transport_type(kind: str) -> str:
    """Return the type in which to fetch a column, with VARCHAR wherever Arrow would be lossy."""
    return _LOST_IN_ARROW.sub(lambda part: part[1] or "VARCHAR", kind)


class Preview:
    """A `Preview` renders exported rows, whose original types are in `columns`. Raises errors.Error."""

    def __init__(self, columns: Sequence[Column], rows: pa.Table) -> None:
        self._columns = columns
        self._count: int = rows.num_rows
        self._connection = connection_for(rows.schema)
        # Columns of a result may have the same name; those of a table may not.
        numbered = rows.rename_columns([str(number) for number in range(rows.num_columns)])
        self._rows = duck.from_arrow(self._connection, numbered)

    def box(self) -> str:
        """Return the rows as DuckDB's text box."""
        return duck.guarded(lambda: str(self._typed()))

    def show(self, options: Mapping[str, Any]) -> None:
        """Print the rows with DuckDB's `show`, passing it `options`."""
        duck.guarded(lambda: self._typed().show(**options))

    def html(self) -> str:
        """Return an HTML table with the first and last rows, and the row count."""
        is_whole = self._count <= 2 * _EDGE_ROWS
        body = self._html_rows(self._count if is_whole else _EDGE_ROWS, 0)
        if not is_whole:
            body += "<tr>" + '<td style="text-align: center">⋮</td>' * len(self._columns) + "</tr>"
        if not is_whole and self._count < PREVIEW_ROWS:  # Otherwise the result's last rows were not read.
            body += self._html_rows(_EDGE_ROWS, self._count - _EDGE_ROWS)
        head = "".join(
            f'<th style="{_aligned(column)}">{escape(column.name)}<br>'
            f'<small style="font-weight: normal">{escape(_short(column.type.lower()))}</small></th>'
            for column in self._columns
        )
        count = f"{self._count:,} row{'s' * (self._count != 1)}{' or more' * (self._count >= PREVIEW_ROWS)}"
        return f"<table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table><small>{count}</small>"

    def _html_rows(self, count: int, offset: int) -> str:
        """Render `count` rows, starting at `offset`, as HTML table rows."""
        texts = ", ".join(f"CAST({value} AS VARCHAR)" for value in self._values())
        rows = duck.guarded(lambda: self._rows.limit(count, offset).project(texts).fetchall())
        return "".join(f"<tr>{''.join(map(_cell, self._columns, row, strict=False))}</tr>" for row in rows)

    def _values(self) -> list[str]:
        """Return an SQL cast to its original type for each preview column, since some types arrive as text."""
        return [f'CAST("{number}" AS {column.type})' for number, column in enumerate(self._columns)]

    def _typed(self) -> duck.Relation:
        """Return the preview's rows as a relation with their original column names and types."""
        names = (quote_identifier(column.name) for column in self._columns)
        return self._rows.project(", ".join(map("{} AS {}".format, self._values(), names, strict=False)))


def _cell(column: Column, text: str | None) -> str:
    """Return an HTML table cell with a value's escaped and truncated text, or a dimmed NULL."""
    shown = '<span style="opacity: 0.5">NULL</span>' if text is None else escape(_short(text))
    return f'<td style="{_aligned(column)}">{shown}</td>'


def _short(text: str) -> str:
    """Truncate a text to 200 characters, adding an ellipsis if it was longer."""
    return text if len(text) <= _CELL_CHARACTERS else text[:_CELL_CHARACTERS] + "…"


def _aligned(column: Column) -> str:
    """Return the CSS that aligns a numeric column to the right, and any other to the left."""
    is_decimal = column.type.startswith("DECIMAL(") and column.type.endswith(")")
    return f"text-align: {'right' if is_decimal or column.type.endswith(_NUMBERS) else 'left'}"
