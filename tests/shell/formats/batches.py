"""Batches for the output format tests hold the same rows as Python values or as Arrow."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate, pairwise

from duckraft.engine.gateway.results.arrow import rows_of_values
from duckraft.engine.types import Column, Row
from duckraft.shell.formats import FORMATS, Style
from duckraft.shell.formats.arrow_batch import ArrowBatch, printer
from duckraft.shell.formats.batch import Batch
from duckraft.shell.formats.batch_reader import batch_of_values

KINDS = ("values", "arrow")


def make(kind: str, columns: Sequence[Column], rows: Sequence[Row], takes_json: bool = False) -> Batch:
    """Build a batch of these rows, backed by Python values or by Arrow, as `kind` selects."""
    if kind == "values":
        return batch_of_values(columns, rows, takes_json)
    waiting = [list(rows)]
    read = rows_of_values(columns, lambda _: waiting.pop() if waiting else [], len(rows)).read(len(rows))
    assert read is not None
    return ArrowBatch(read, printer(columns, takes_json))


def render(
    name: str,
    columns: Sequence[Column],
    *batches: Sequence[Row],
    style: Style = Style(),  # noqa: B008  (it is frozen)
    kind: str = "values",
) -> str:
    """Return the text that the named output format renders for these batches, none of which may be empty."""
    form = FORMATS[name]
    made = []
    if batches:
        whole = make(kind, columns, [row for rows in batches for row in rows], form.takes_json)
        ends = list(accumulate(map(len, batches), initial=0))
        made = [whole.part(start, stop) for start, stop in pairwise(ends)]
    return "".join(form.render(columns, made, style))
