"""A table that fits a terminal: where there are too many rows or columns, some are left out.

Of the rows those in the middle are. Of the columns the first ones stay, which say most, and the last one, which is
often what a query adds to `*`.

Promises: no line is wider than the terminal, unless that is too narrow for one column; numbers are shown whole or not
at all; a text that was cut ends with `…`. The table says how many rows and columns there are, and how many it shows. A
result that is one long text is printed as that. Only the rows that are shown become texts, the others are counted.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from duckraft.engine.lazy import dataclass
from duckraft.engine.types import Column

from .aligned import DRAWN
from .batch import Batch
from .cells import cut, display_width, show_controls
from .format import Screen, Style
from .theme import Theme
from .value_types import parse_type

NARROW = 20
"""Columns are not cut to less than this before some are left out."""
_TYPE_WIDTH = 14
"""A longer name of a type than `decimal(38,10)` is cut rather than that it widens a column."""
_GAP = "⋮"


@dataclass(frozen=True, slots=True)
class _Shown:
    """A column as it is shown. cells: None for NULL. gap: it stands for those that were left out."""

    name: str
    type: str
    cells: Sequence[str | None]
    is_number: bool
    gap: bool = False

    def natural_width(self, null: str) -> int:
        """How wide it would be with everything in it."""
        texts = (null if cell is None else cell for cell in self.cells)
        return max(display_width(self.name), min(len(self.type), _TYPE_WIDTH), *map(display_width, texts), 1)


_LEFT_OUT = _Shown("…", "…", (), False, gap=True)


def render(
    columns: Sequence[Column], batches: Iterable[Batch], style: Style, screen: Screen
) -> Iterator[str]:
    """The table, in one piece."""
    top, bottom, count = _ends(batches, screen.max_rows)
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
    columns_shown = sum(not one.gap for one in fitting)
    told = _count(count, rows_shown, "row")
    if columns_shown < len(columns):
        told += f"; {_count(len(columns), columns_shown, 'column')}: \\x shows all"
    elif rows_shown < count:
        told += ": \\pset max_rows 0 shows all"
    yield style.theme.paint(style.theme.quiet, f"({told})") + "\n"


def has_room(columns: Sequence[Column], rows: Batch, style: Style, screen: Screen) -> bool:
    """Whether a table that begins with these rows shows all columns."""
    shown = _columns(columns, [rows.part(0, min(len(rows), screen.max_rows or len(rows)))])
    fitting, _ = fit(shown, show_controls(style.null_or("NULL")), screen.width)
    return not any(one.gap for one in fitting)


def _count(count: int, shown: int, what: str) -> str:
    return f"{count:,} {what}{'' if count == 1 else 's'}" + (f", {shown:,} shown" if shown < count else "")


def _ends(batches: Iterable[Batch], max_rows: int) -> tuple[list[Batch], list[Batch], int]:
    """The rows to show, those before and those after the gap, and how many there are. Without a gap all are before."""
    first: list[Batch] = []
    last: deque[Batch] = deque()
    count = in_last = 0
    bottom_rows = max_rows // 2
    for batch in batches:
        room = len(batch) if max_rows == 0 else max(max_rows - count, 0)
        count += len(batch)
        if room:
            first.append(batch.part(0, min(room, len(batch))))
        if room < len(batch):
            last.append(batch.part(room, len(batch)))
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
    """Rows of several batches, chosen as from a list."""
    total = sum(map(len, batches))
    first, beyond, _ = slice(start, stop).indices(total)
    found, at = [], 0
    for batch in batches:
        begin, end = max(first - at, 0), min(beyond - at, len(batch))
        if begin < end:
            found.append(batch.part(begin, end))
        at += len(batch)
    return found


def _columns(columns: Sequence[Column], batches: Sequence[Batch]) -> list[_Shown]:
    cells: list[list[str | None]] = [[] for _ in columns]
    if batches:
        # All at once: to make texts of a few rows costs as much as of many.
        cells = [
            [text if text is None else show_controls(text) for text in texts]
            for texts in batches[0].followed_by(batches[1:]).cells()
        ]
    return [
        _Shown(
            show_controls(column.name),
            column.type.strip('"').lower(),
            found,
            parse_type(column.type).is_number,
        )
        for column, found in zip(columns, cells, strict=True)
    ]


def fit(columns: Sequence[_Shown], null: str, available: int) -> tuple[list[_Shown], list[int]]:
    """The columns that fit into a line, and their widths."""
    chosen = list(columns)
    natural = [column.natural_width(null) for column in columns]
    least = [
        width if column.is_number else min(width, NARROW)
        for column, width in zip(columns, natural, strict=True)
    ]
    while len(chosen) > 1 and sum(least) + 3 * len(chosen) + 1 > available:
        gap = max(len(chosen) - 2, 1)
        if chosen[gap].gap:
            left_out = gap - 1 if gap > 1 else -1
            del chosen[left_out], natural[left_out], least[left_out]
        else:
            chosen[gap], natural[gap], least[gap] = _LEFT_OUT, 1, 1
    room = available - 3 * len(chosen) - 1
    # All texts are cut to the same width, the largest that leaves room for the others.
    cap = max(natural)
    cuttable = [not column.is_number and not column.gap for column in chosen]

    def widths(limit: int) -> list[int]:
        return [min(width, limit) if cuts else width for width, cuts in zip(natural, cuttable, strict=True)]

    low = 1
    if sum(widths(cap)) > room:
        while low < cap:
            middle = (low + cap + 1) // 2
            low, cap = (middle, cap) if sum(widths(middle)) <= room else (low, middle - 1)
    return chosen, widths(cap)


def _lines(
    columns: Sequence[_Shown], widths: Sequence[int], gap_after: int | None, null: str, style: Style
) -> Iterator[str]:
    """The lines of the table. gap_after: how many rows are before those that were left out."""
    theme = style.theme
    border = theme.paint(theme.quiet, DRAWN.between)

    def line(cells: Iterable[tuple[str, str, bool]]) -> str:
        """A line of cells: text, colour, whether it stands at the right."""
        parts = [
            _painted(theme, colour, cut(text, width), width, right)
            for (text, colour, right), width in zip(cells, widths, strict=True)
        ]
        return f"{border} {f' {border} '.join(parts)} {border}\n"

    def rule(ends: str) -> str:
        return theme.paint(theme.quiet, DRAWN.rule(ends, widths)[:-1]) + "\n"

    yield rule(DRAWN.top)
    if style.header:
        yield line((column.name, theme.header, column.is_number) for column in columns)
        yield line((column.type, theme.quiet, column.is_number) for column in columns)
        yield rule(DRAWN.under_header)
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
    yield rule(DRAWN.bottom)


def _painted(theme: Theme, colour: str, text: str, width: int, right: bool) -> str:
    """A cell of `width` columns; only its text is painted, not the blanks."""
    blanks = " " * (width - display_width(text))
    painted = theme.paint(colour, text)
    return blanks + painted if right else painted + blanks
