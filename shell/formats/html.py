"""This format prints an HTML table fragment. NULL is `<em>NULL</em>`, which no value can produce."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from duckraft.engine.types import Column

from .batch import Batch, uniform_separators
from .cells import CONTROLS, show_controls
from .format import Format, Style

_ESCAPES = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&#39;"})
"""This replaces Python's `html` module, which would load all entity names on import."""
_SPECIAL = re.compile(f"{CONTROLS.pattern}|[&<>\"']")


def _cell(text: str) -> str:
    """Escape a value for an HTML cell, with `<br>` for line breaks and visible control characters."""
    return "<br>".join(show_controls(line) for line in text.translate(_ESCAPES).split("\n"))


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:
    """Yield the HTML table, with one line per row."""
    null = f"<em>{_cell(style.null_or('NULL'))}</em>"
    between = uniform_separators("</td><td>", len(columns), "<tr><td>", "</td></tr>\n")
    yield "<table>\n"
    if style.header:
        yield f"<tr>{''.join(f'<th>{_cell(column.name)}</th>' for column in columns)}</tr>\n"
    for batch in batches:
        yield batch.joined([texts.changed(_SPECIAL, _cell).filled(null) for texts in batch.texts()], between)
    yield "</table>\n"


FORMAT = Format(render)
