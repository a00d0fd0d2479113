"""A table is fitted to the terminal by omitting rows and columns.

The middle rows are omitted. The first columns stay, as they are the most informative, and so does the last, which is
often what a query adds to `*`.

No line is wider than the terminal, unless not even one column fits. Numbers are shown whole or not at all, and
truncated text ends with `…`. A footer gives the total and shown counts. A result that is one long string is printed
without a table. Only the rows shown are formatted; the others are just counted.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from duckraft.engine.lazy import dataclass
from duckraft.engine.types import Column

from .aligned import BOX
from .batch import Batch
from .cells import display_width, show_controls, truncate
from .format import Screen, Style
from .theme import Theme
from .value_types import parse_type

NARROW = 20
"""Columns are truncated down to this width before any is omitted."""
_TYPE_WIDTH = 14
"""A type name longer than `decimal(38,10)` is truncated rather than widening its column."""
_GAP = "⋮"


@dataclass(frozen=True, slots=True)
class _DisplayColumn:
    """`_DisplayColumn` is a displayed column. A cell of None is NULL; `gap` marks the placeholder for omitted
    columns."""

    name: str
    type: str
    cells: Sequence[str | None]
    is_number: bool
    gap: bool = False

    def natural_width(self, null: str) -> int:
        """Return the width that the column needs without truncation."""
        texts = (null if cell is None else cell for cell in self.cells)
        return max(display_width(self.name), min(len(self.type), _TYPE_WIDTH), *map(display_width, texts), 1)


_OMITTED_COLUMNS = _DisplayColumn("…", "…", (), False, gap=True)


def render(
    columns: Sequence[Column], batches: Iterable[Batch], style: Style, screen: Screen
) -> Iterator[str]:
    """Yield a table that omits middle rows and columns to fit the terminal, and then a footer with its counts.

    A result of one long or multi-line value is yielded as plain text instead.
    """
    top, bottom, count = _head_and_tail(batches, screen.max_rows)
    if len(columns) == count == 1:
        text = top[0].cells()[0][0] or ""
        if "\n" in text or display_width(text) > screen.width - 4:
            yield "\n".join(map(show_controls, text.split("\n"))) + "\n"
            return
    shown = _columns(columns, [*top, *bottom])
    null = show_controls(style.null_or("NULL"))
    fitting, widths = fit(shown, null, screen.width)
    gap_after = sum(map(len, top)) if bottom else None
    yield "".join(_lines(fitting, widths, gap_after, null, style))
    rows_shown = sum(map(len, chain(top, bottom)))
    columns_shown = sum(not column.gap for column in fitting)
    footer = _count(count, rows_shown, "row")
    if columns_shown < len(columns):
        footer += f"; {_count(len(columns), columns_shown, 'column')}: \\x shows all"
    elif rows_shown < count:
        footer += ": \\pset max_rows 0 shows all"
    yield style.theme.paint(style.theme.quiet, f"({footer})") + "\n"


def fits_all_columns(columns: Sequence[Column], rows: Batch, style: Style, screen: Screen) -> bool:
    """Return whether a table that begins with these rows can show all columns."""
    shown = _columns(columns, [rows.part(0, min(len(rows), screen.max_rows or len(rows)))])
    fitting, _ = fit(shown, show_controls(style.null_or("NULL")), screen.width)
    return not any(column.gap for column in fitting)


def _count(count: int, shown: int, what: str) -> str:
    """Format a footer count, such as `1,000 rows`, adding `, 40 shown` if some are omitted."""
    return f"{count:,} {what}{'' if count == 1 else 's'}" + (f", {shown:,} shown" if shown < count else "")


def _head_and_tail(batches: Iterable[Batch], max_rows: int) -> tuple[list[Batch], list[Batch], int]:
    """Consume the batches, and return the first and last rows, `max_rows` in all, and the total row count.

    If all rows fit, or `max_rows` is 0, they are all in the first part.
    """
    first: list[Batch] = []
    last: deque[Batch] = deque()
    count = in_last = 0
    bottom_rows = max_rows // 2
    for batch in batches:
        space = len(batch) if max_rows == 0 else max(max_rows - count, 0)
        count += len(batch)
        if space:
            first.append(batch.part(0, min(space, len(batch))))
        if space < len(batch):
            last.append(batch.part(space, len(batch)))
            in_last += len(last[-1])
            while in_last - len(last[0]) >= bottom_rows and len(last) > 1:
                in_last -= len(last.popleft())
    if not last:
        return first, [], count
    top_rows = max_rows - bottom_rows
    return (
        _slice(first, 0, top_rows),
        _slice([*first, *last], -bottom_rows, None) if bottom_rows else [],
        count,
    )


def _slice(batches: Sequence[Batch], start: int, stop: int | None) -> list[Batch]:
    """Return the rows `[start:stop]` of the concatenated batches."""
    total = sum(map(len, batches))
    first, beyond, _ = slice(start, stop).indices(total)
    found, at = [], 0
    for batch in batches:
        begin, end = max(first - at, 0), min(beyond - at, len(batch))
        if begin < end:
            found.append(batch.part(begin, end))
        at += len(batch)
    return found


def _columns(columns: Sequence[Column], batches: Sequence[Batch]) -> list[_DisplayColumn]:
    """Return the columns for display, each with its name, type and formatted cells, control characters escaped."""
    cells: list[list[str | None]] = [[] for _ in columns]
    if batches:
        # Format all batches at once, because a few rows cost as much as many.
        cells = [
            [text if text is None else show_controls(text) for text in texts]
            for texts in batches[0].concat(batches[1:]).cells()
        ]
    return [
        _DisplayColumn(
            show_controls(column.name),
            show_controls(column.type.strip('"').lower()),
            found,
            parse_type(column.type).is_number,
        )
        for column, found in zip(columns, cells, strict=True)
    ]


def fit(
    columns: Sequence[_DisplayColumn], null: str, available: int
) -> tuple[list[_DisplayColumn], list[int]]:
    """Return the columns that fit in `available` terminal columns, and their widths."""
    chosen = list(columns)
    natural = [column.natural_width(null) for column in columns]
    min_widths = [
        width if column.is_number else min(width, NARROW)
        for column, width in zip(columns, natural, strict=True)
    ]
    while len(chosen) > 1 and sum(min_widths) + 3 * len(chosen) + 1 > available:
        gap = max(len(chosen) - 2, 1)
        if chosen[gap].gap:
            left_out = gap - 1 if gap > 1 else -1
            del chosen[left_out], natural[left_out], min_widths[left_out]
        else:
            chosen[gap], natural[gap], min_widths[gap] = _OMITTED_COLUMNS, 1, 1
    space = available - 3 * len(chosen) - 1
    # All text columns are truncated to the same width: the largest at which the table fits.
    cap = max(natural)
    cuttable = [not column.is_number and not column.gap for column in chosen]

    def widths(limit: int) -> list[int]:
        return [min(width, limit) if cuts else width for width, cuts in zip(natural, cuttable, strict=True)]

    low = 1
    if sum(widths(cap)) > space:
        while low < cap:
            middle = (low + cap + 1) // 2
            low, cap = (middle, cap) if sum(widths(middle)) <= space else (low, middle - 1)
    return chosen, widths(cap)


def _lines(
    columns: Sequence[_DisplayColumn], widths: Sequence[int], gap_after: int | None, null: str, style: Style
) -> Iterator[str]:
    """Yield the lines of the table. `gap_after` is the number of rows before the omitted ones."""
    theme = style.theme
    border = theme.paint(theme.quiet, BOX.between)

    def line(cells: Iterable[tuple[str, str, bool]]) -> str:
        """Render a line from cells given as (text, color, right-aligned)."""
        parts = [
            _styled_cell(theme, colour, truncate(text, width), width, right)
            for (text, colour, right), width in zip(cells, widths, strict=True)
        ]
        return f"{border} {f' {border} '.join(parts)} {border}\n"

    def rule(ends: str) -> str:
        return theme.paint(theme.quiet, BOX.rule(ends, widths)[:-1]) + "\n"

    yield rule(BOX.top)
    if style.header:
        yield line((column.name, theme.header, column.is_number) for column in columns)
        yield line((column.type, theme.quiet, column.is_number) for column in columns)
        yield rule(BOX.under_header)
    for row in range(max(len(column.cells) for column in columns)):
        if row == gap_after:
            yield line((_GAP, theme.quiet, column.is_number) for column in columns)
        yield line(
            ("…", theme.quiet, False)
            if column.gap
            else (null, theme.null, column.is_number)
            if (cell := column.cells[row]) is None
            else (cell, "", column.is_number)
            for column in columns
        )
    yield rule(BOX.bottom)


def _styled_cell(theme: Theme, colour: str, text: str, width: int, right: bool) -> str:
    """Pad a cell to `width` columns, coloring only its text."""
    blanks = " " * (width - display_width(text))
    painted = theme.paint(colour, text)
    return blanks + painted if right else painted + blanks
