"""This format prints one `name = value` per line, with a blank line between rows. It suits wide rows."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from duckraft.engine.types import Column

from .batch import Batch
from .cells import CONTROLS, display_width, pad, show_controls
from .format import Format, Style


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:
    """Yield each row as one `name = value` line per column, with a blank line between rows.

    The lines of a multi-line value are aligned with its first.
    """
    theme = style.theme
    names = [show_controls(column.name) for column in columns] if style.header else [""] * len(columns)
    width = max(map(display_width, names))
    equals = " = " if style.header else ""
    heads = [theme.paint(theme.header, pad(name, width, right=True)) + equals for name in names]
    next_line = "\n" + " " * (width + len(equals))
    null = theme.paint(theme.null, style.null_or("NULL"))
    between = ["\n" + heads[0], *("\n" + head for head in heads[1:]), "\n"]

    def lines(text: str) -> str:
        return next_line.join(map(show_controls, text.split("\n")))

    is_first = True
    for batch in batches:
        text = batch.joined([texts.changed(CONTROLS, lines).filled(null) for texts in batch.texts()], between)
        yield text[1:] if is_first else text
        is_first = False


FORMAT = Format(render, counts_rows=True, paints=True)
