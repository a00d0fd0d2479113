"""This format prints each result as a JSON array, with one object per row and line."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from duckraft.engine.types import Column

from . import json_lines
from .batch import Batch
from .format import Format, Style


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:
    """Yield the rows as a JSON array. An error leaves it unclosed, so that no parser takes it for complete."""
    opening = "[\n"
    for lines in json_lines.render(columns, batches, style):
        yield opening + lines[:-1].replace("\n", ",\n")
        opening = ",\n"
    yield "[]\n" if opening == "[\n" else "\n]\n"


FORMAT = Format(render, takes_json=True)
