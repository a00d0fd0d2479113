r"""This format prints tab-separated values with the escapes of PostgreSQL's COPY.

Each row is one line. Tabs, line breaks and backslashes in a value become `\t`, `\n`, `\r` and `\\`, and NULL is `\N`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from duckraft.engine.types import Column

from .batch import Batch, uniform_separators
from .format import Format, Style

_SPECIAL = re.compile("[\\\\\t\n\r]")
_ESCAPES = {"\\": "\\\\", "\t": "\\t", "\n": "\\n", "\r": "\\r"}


def _field(text: str) -> str:
    """Escape the backslashes, tabs and line breaks in a TSV field, as PostgreSQL's COPY does."""
    return _SPECIAL.sub(lambda match: _ESCAPES[match[0]], text)


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:
    """Yield the result as tab-separated values: the header and then one line per row."""
    null = style.null_or("\\N")
    between = uniform_separators("\t", len(columns))
    if style.header:
        yield "\t".join(_field(column.name) for column in columns) + "\n"
    for batch in batches:
        yield batch.joined([texts.changed(_SPECIAL, _field).filled(null) for texts in batch.texts()], between)


FORMAT = Format(render)
