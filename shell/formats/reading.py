"""The rows of a result as batches for the formats, by the way that is exact, and the faster one of several.

Python has not all values of DuckDB: an INTERVAL has no months there, a TIMESTAMP no nanoseconds and no infinity. Arrow
has them, but it takes a while to load. So rows with such values come as Arrow, others if many are to be expected, or if
Arrow is there already. First values, and the rest as Arrow, is no way: DuckDB's client then keeps the whole result in
memory.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from duckraft.engine.lazy import regex
from duckraft.engine.types import Column, Row

from .batch import Batch
from .value_batch import ValueBatch
from .values import json_encoder, text_encoder

if TYPE_CHECKING:
    from duckraft.engine.gateway.results.query_start import WantsArrow
    from duckraft.engine.gateway.results.result import Result

VALUE_ROWS = 2048

_NOT_IN_PYTHON = re.compile(r"\b(?:INTERVAL|DATE|TIME|VARIANT|GEOMETRY)")
_NOT_IN_ARROW = regex(r"\b(?:U?HUGEINT|BIGNUM|BIT|TIME WITH TIME ZONE|TUPLE|UNION|VARIANT|GEOMETRY)\b")
"""They come as texts, but for a plain HUGEINT, the type of every sum of integers, which `arrow_batch.py` knows."""
_OWN_JSON = regex(r"^(?:STRUCT|MAP|TUPLE|UNION|VARIANT|GEOMETRY)\b|\]$")
"""Types of which only `values.py` makes JSON."""


def wants_arrow(expects_many: bool, takes_json: bool) -> WantsArrow:
    """Whether the rows of a query shall come as Arrow, to be asked by a session that runs it.

    expects_many: rows, so that it is worth while to load Arrow. takes_json: as a format says it.
    """
    is_worth_it = expects_many or "pyarrow" in sys.modules

    def wants(columns: Sequence[Column]) -> bool | Sequence[str]:
        if not _takes_arrow(columns, takes_json) or not (is_worth_it or _needs_arrow(columns)):
            return False
        return _types_in_arrow(columns)

    return wants


def _takes_arrow(columns: Sequence[Column], takes_json: bool) -> bool:
    return not takes_json or not any(_OWN_JSON.search(column.type) for column in columns)


def _types_in_arrow(columns: Sequence[Column]) -> Sequence[str]:
    """As which types they come: as texts where Arrow would change them."""
    return [
        "VARCHAR" if column.type != "HUGEINT" and _NOT_IN_ARROW.search(column.type) else ""
        for column in columns
    ]


def _needs_arrow(columns: Sequence[Column]) -> bool:
    return any(_NOT_IN_PYTHON.search(column.type) for column in columns)


def batches(result: Result, takes_json: bool = False) -> Iterator[Batch]:
    """The rows that are left of a result. Raises errors.Error."""
    columns = result.columns
    # A query for one row is not asked what it wants: it is cheap to run again.
    is_asked = result.again is not None and _needs_arrow(columns) and _takes_arrow(columns, takes_json)
    if result.comes_as_arrow or is_asked:
        from .arrow_batch import ArrowBatch, printer

        printing = printer(columns, takes_json)
        result.arrow_types = _types_in_arrow(columns)
        for rows in result.batches():
            yield ArrowBatch(rows, printing)
        return
    while values := result.fetchmany(VALUE_ROWS):
        yield batch_of_values(columns, values, takes_json)


def batch_of_values(columns: Sequence[Column], rows: Sequence[Row], takes_json: bool = False) -> Batch:
    """Rows that are Python values, at least one."""
    encoder = json_encoder if takes_json else text_encoder
    return ValueBatch(rows, [encoder(column.type) for column in columns])
