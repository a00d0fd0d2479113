"""This format prints all rows in a table with box-drawing lines."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from duckraft.engine.types import Column

from . import aligned
from .batch import Batch
from .format import Format, Style


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:
    """Yield all rows as an aligned table with box-drawing borders."""
    return aligned.render(columns, batches, style, aligned.BOX)


FORMAT = Format(render, counts_rows=True)
