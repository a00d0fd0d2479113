"""The aligned formats render all rows in columns, with plain or box-drawing lines.

The first `SAMPLE_ROWS` or more rows are buffered to fix the column widths. Later rows are streamed, and a wider value
overflows its column. A live result is never buffered: its columns grow, and the header is repeated. `fitted.py` renders
tables that must fit a terminal.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from duckraft.engine.lazy import dataclass
from duckraft.engine.types import Column

from .batch import Batch, Texts, uniform_separators
from .cells import CONTROLS, display_width, pad, show_controls
from .format import Style
from .value_types import parse_type

SAMPLE_ROWS = 10_000
"""This many rows are sampled before the column widths are fixed."""


@dataclass(frozen=True, slots=True)
class BorderStyle:
    """`BorderStyle` is a border style. Each rule is empty or four characters: left end, line, crossing, right end."""

    left: str
    between: str
    right: str
    top: str = ""
    under_header: str = ""
    bottom: str = ""

    def rule(self, ends: str, widths: Sequence[int]) -> str:
        """Return a horizontal rule across columns of these widths."""
        if not ends:
            return ""
        crossing = ends[2].join(ends[1] * (width + 2) for width in widths)
        return f"{ends[0]}{crossing}{ends[3]}".strip() + "\n"


PLAIN = BorderStyle("", "|", "", under_header=" -+ ")
BOX = BorderStyle("│", "│", "│", "┌─┬┐", "├─┼┤", "└─┴┘")


def render(
    columns: Sequence[Column], batches: Iterable[Batch], style: Style, lines: BorderStyle
) -> Iterator[str]:
    """Yield the text of an aligned table with the border style `lines`."""
    names = [show_controls(column.name) for column in columns]
    is_number = [parse_type(column.type).is_number for column in columns]
    null = style.null_or("NULL")
    rows = iter(batches)
    sample: list[tuple[Batch, list[Texts]]] = []
    count = 0
    for batch in rows:
        sample.append((batch, _cells(batch, null)))
        count += len(batch)
        if count >= SAMPLE_ROWS or style.is_live:
            break
    widths = [display_width(name) if style.header else 0 for name in names]
    for _, cells in sample:
        widths = _widened(widths, cells)
    between = uniform_separators(
        f" {lines.between} ", len(columns), f"{lines.left} ", f" {lines.right}".rstrip() + "\n"
    )

    def body(batch: Batch, cells: list[Texts]) -> str:
        padded = [
            texts if not (lines.right or right) and texts is cells[-1] else texts.padded(width, right)
            for texts, width, right in zip(cells, widths, is_number, strict=True)
        ]
        return batch.joined(padded, between)

    def head() -> Iterator[str]:
        yield lines.rule(lines.top, widths)
        if style.header:
            padded = [
                pad(name, width, right) for name, width, right in zip(names, widths, is_number, strict=True)
            ]
            line = between[0] + f" {lines.between} ".join(padded) + between[-1]
            yield line if lines.right else line.rstrip() + "\n"
            yield lines.rule(lines.under_header, widths)

    yield from head()
    for batch, cells in sample:
        yield body(batch, cells)
    sample.clear()
    for batch in rows:
        cells = _cells(batch, null)
        if style.is_live and (wider := _widened(widths, cells)) != widths:
            yield lines.rule(lines.bottom, widths)
            widths = wider
            yield from head()
        yield body(batch, cells)
    yield lines.rule(lines.bottom, widths)


def _widened(widths: Sequence[int], cells: Sequence[Texts]) -> list[int]:
    """Return the column widths, each enlarged to fit that column's widest cell in a batch."""
    return [max(width, texts.width()) for width, texts in zip(widths, cells, strict=True)]


def _cells(batch: Batch, null: str) -> list[Texts]:
    """Return a batch's columns as display text, with control characters escaped and `null` for NULL."""
    return [texts.changed(CONTROLS, show_controls).filled(null) for texts in batch.texts()]
