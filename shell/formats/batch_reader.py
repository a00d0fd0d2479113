"""A result is fetched as batches for the formats, by the fastest path that is exact.

Python cannot represent all DuckDB values: it lacks an INTERVAL's months, and a TIMESTAMP's nanoseconds and infinity.
Arrow has them but is slow to import. So Arrow is used for such types, for results expected to be large, and whenever it
is already imported. Switching to Arrow after the first rows is not an option, because DuckDB's client then holds the
whole result in memory.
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
    from duckraft.engine.api import Result, WantsArrow

VALUE_ROWS = 2048

_LOSSY_IN_PYTHON = re.compile(r"\b(?:INTERVAL|DATE|TIME|VARIANT|GEOMETRY)")
_LOSSY_IN_ARROW = regex(r"\b(?:U?HUGEINT|BIGNUM|BIT|TIME WITH TIME ZONE|TUPLE|UNION|VARIANT|GEOMETRY)\b")
"""These types are fetched as text, except a plain HUGEINT (any sum of integers), which `arrow_batch.py` handles."""
_OWN_JSON = regex(r"^(?:STRUCT|MAP|TUPLE|UNION|VARIANT|GEOMETRY)\b|\]$")
"""Only `values.py` can convert these types to JSON."""


def wants_arrow(expects_many: bool, takes_json: bool) -> WantsArrow:
    """Return the callback that tells a session whether to fetch a query's rows as Arrow.

    `expects_many` means that the result is probably large enough to justify importing Arrow. `takes_json` is the
    format's flag of that name.
    """
    is_worth_it = expects_many or "pyarrow" in sys.modules

    def wants(columns: Sequence[Column]) -> bool | Sequence[str]:
        if not _takes_arrow(columns, takes_json) or not (is_worth_it or _needs_arrow(columns)):
            return False
        return _types_in_arrow(columns)

    return wants


def _takes_arrow(columns: Sequence[Column], takes_json: bool) -> bool:
    """Return whether the rows can be formatted from Arrow: always, except for JSON output of nested types."""
    return not takes_json or not any(_OWN_JSON.search(column.type) for column in columns)


def _types_in_arrow(columns: Sequence[Column]) -> Sequence[str]:
    """Return each column's cast for an Arrow fetch: VARCHAR where Arrow would alter values, and otherwise ""."""
    return [
        "VARCHAR" if column.type != "HUGEINT" and _LOSSY_IN_ARROW.search(column.type) else ""
        for column in columns
    ]


def _needs_arrow(columns: Sequence[Column]) -> bool:
    """Return whether a column's type, such as INTERVAL or DATE, has values that Python cannot hold exactly."""
    return any(_LOSSY_IN_PYTHON.search(column.type) for column in columns)


def batches(result: Result, takes_json: bool = False) -> Iterator[Batch]:
    """Yield a result's remaining rows as printable batches, of Arrow or Python values. Raises errors.Error."""
    columns = result.columns
    # A point query does not consult `wants_arrow`, but it is cheap to run again.
    reruns_as_arrow = result.again is not None and _needs_arrow(columns) and _takes_arrow(columns, takes_json)
    if result.comes_as_arrow or reruns_as_arrow:
        from .arrow_batch import ArrowBatch, printer

        printing = printer(columns, takes_json)
        result.arrow_types = _types_in_arrow(columns)
        for rows in result.batches():
            yield ArrowBatch(rows, printing)
        return
    while values := result.fetchmany(VALUE_ROWS):
        yield batch_of_values(columns, values, takes_json)


def batch_of_values(columns: Sequence[Column], rows: Sequence[Row], takes_json: bool = False) -> Batch:
    """Wrap one or more rows of Python values in a batch that formats them as text or as JSON."""
    encoder = json_encoder if takes_json else text_encoder
    return ValueBatch(rows, [encoder(column.type) for column in columns])
