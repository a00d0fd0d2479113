"""This format prints a GitHub Markdown table with right-aligned numbers. Markup in values is escaped."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from duckraft.engine.types import Column

from .batch import Batch, uniform_separators
from .cells import CONTROLS, show_controls
from .format import Format, Style
from .value_types import parse_type

_SPECIAL = re.compile(f"{CONTROLS.pattern}|[\\\\|`*_~$\\]<&]")
_MARKUP = re.compile(r"[\\|`*~$\]]|(?<![^\W_])_|_(?![^\W_])")
"""A `_` inside a word is not markup, nor is a `[` without a following `]`."""
_BEGINS_ENTITY = re.compile(r"&(?=#?\w+;)")
_BEGINS_LINK = re.compile(r":(?=//)|www(?=\.)")
"""This finds bare URLs, whose automatic links must be disabled because they would include the escapes."""


def _cell(text: str) -> str:
    """Escape the Markdown and HTML markup in a table cell, with `<br>` for line breaks."""
    escaped = _MARKUP.sub(r"\\\g<0>", _BEGINS_ENTITY.sub("&amp;", text)).replace("<", "&lt;")
    if escaped != text:
        escaped = _BEGINS_LINK.sub(r"\g<0>\\", escaped)
    return "<br>".join(show_controls(line) for line in escaped.split("\n"))


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:
    """Yield a Markdown table. Without a header it has only rows, which can be appended to another table."""
    null = _cell(style.null_or("NULL"))
    between = uniform_separators(" | ", len(columns), "| ", " |\n")
    if style.header:
        rules = ("---:" if parse_type(column.type).is_number else "---" for column in columns)
        yield f"| {' | '.join(_cell(column.name) for column in columns)} |\n| {' | '.join(rules)} |\n"
    for batch in batches:
        yield batch.joined([texts.changed(_SPECIAL, _cell).filled(null) for texts in batch.texts()], between)


FORMAT = Format(render)
