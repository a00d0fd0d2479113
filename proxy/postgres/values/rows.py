"""Rows of a result as messages of PostgreSQL's protocol.

Promises: an encoder is made once for a statement and costs next to nothing for a few rows; many rows come as Arrow,
and become messages a batch at a time.
Leaves to others: sending them (`backend.py`), how values look (`scalars.py`, `arrays.py`, `json_text.py`).
"""

from __future__ import annotations

import re
import struct
from collections.abc import Sequence
from decimal import Decimal
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any

from duckraft.engine.errors import OperationalError
from duckraft.engine.postgres.pg_catalog import types
from duckraft.engine.postgres.pg_catalog.types import array_of, pg_type, told_type
from duckraft.engine.types import Column

from ..writer import MAX_COLUMNS, Field
from .arrays import array_binary, array_text
from .arrow_types import arrow_types
from .framing import checked
from .json_text import json_text
from .numbers import numeric_binary, numeric_text, without_padding
from .scalars import Encoder, binary_encoder, iso_interval_text, text_encoder

if TYPE_CHECKING:
    import pyarrow as pa

    from ..resolving import Origin

ISO_INTERVAL = "interval in ISO 8601"
"""In place of a declared type: has an encoder write intervals in this style."""

_NULL = b"\xff\xff\xff\xff"
_length = struct.Struct("!i").pack
_LENGTHS = tuple(map(_length, range(256)))

_INEXACT_AS_VALUES = re.compile(r"\b(?:INTERVAL|DATE|TIMESTAMP)")
"""Types of which Python has not all values: months of intervals, infinite moments."""


def wants_arrow(columns: Sequence[Column]) -> bool | Sequence[str]:
    """Whether rows of these columns must come as Arrow so that every value can be told from all others.

    If so, as which types (see `opening.WantsArrow`).
    """
    return any(_INEXACT_AS_VALUES.search(one.type) for one in columns) and takes_arrow(columns)


def takes_arrow(columns: Sequence[Column]) -> bool | Sequence[str]:
    """Whether rows of these columns may come as Arrow, and as which types."""
    return arrow_types(columns) or False


def fields(
    columns: Sequence[Column], formats: Sequence[int] = (), origins: Sequence[Origin] = ()
) -> list[Field]:
    """What RowDescription says of columns. formats: none for text, one for all, or one for each column.

    origins: where each comes from, if that is known. Raises OperationalError 08P01 for formats that are not so.
    """
    codes = _formats(len(columns), formats)
    known: Sequence[Origin | None] = origins or [None] * len(columns)
    return [_field(*each) for each in zip(columns, codes, known, strict=True)]


def _field(column: Column, code: int, origin: Origin | None) -> Field:
    kind, modifier = told_type(column.declared or column.type)
    if types.is_unbounded(array_of(column.type)[0]):
        modifier = -1
    if origin is None:
        return Field(column.name, kind.oid, kind.length, modifier, code)
    return Field(column.name, kind.oid, kind.length, modifier, code, origin.table_oid, origin.number)


class RowEncoder:
    """Makes messages of the rows of one statement. formats: as in `fields`. Safe for threads.

    wants_arrow, arrow_types: what the function `wants_arrow` says of the columns.
    """

    def __init__(self, columns: Sequence[Column], formats: Sequence[int] = ()) -> None:
        wanted = wants_arrow(columns)
        self.wants_arrow = bool(wanted)
        self.arrow_types = wanted if isinstance(wanted, Sequence) else ()
        self._kinds = tuple(map(kind_of, columns))
        self._formats = _formats(len(columns), formats)
        declared = (column.declared for column in columns)
        self._encoders = tuple(map(encoder, self._kinds, self._formats, declared))
        self._count = struct.pack("!H", min(len(columns), MAX_COLUMNS))

    def rows(self, rows: Sequence[Sequence[Any]]) -> bytes:
        """Messages of rows of Python's values. Raises DataError for a value that its format cannot have."""
        encoders, count = self._encoders, self._count
        messages: list[bytes] = []
        for row in rows:
            parts = [count]
            for value, encode in zip(row, encoders, strict=True):
                if value is None:
                    parts.append(_NULL)
                else:
                    data = encode(value)
                    size = len(data)
                    parts.append(_LENGTHS[size] if size < 256 else _length(size))
                    parts.append(data)
            body = b"".join(parts)
            messages += (b"D", _length(checked(len(body) + 4)), body)
        return b"".join(messages)

    def batch(self, batch: pa.RecordBatch) -> bytes:
        """Messages of rows of Arrow's, if `takes_arrow` says so of their columns. Raises as `rows` does."""
        from .batches import batch_messages

        return batch_messages(batch, self._kinds, self._formats, self._encoders, self._count)


def kind_of(column: Column) -> str:
    """The type by which values of a column are written: DuckDB's, or JSONB, which is JSON to it."""
    return "JSONB" if column.declared == "jsonb" else column.type


@lru_cache(maxsize=4096)
def encoder(kind: str, code: int, declared: str = "") -> Encoder:
    """What writes a value that is not NULL. kind: a DuckDB type. code: 0 for text, 1 for binary.

    declared: the type that clients are told, if that is another; or ISO_INTERVAL.
    """
    style, declared = (declared, "") if declared == ISO_INTERVAL else ("", declared)
    known = told_type(declared)[0] if declared else pg_type(kind)
    if style and not code and known.oid == types.INTERVAL:
        return iso_interval_text
    if known.element:
        element, dimensions = array_of(kind)
        inner = encoder("JSONB" if known.element == types.JSONB else element, code, style)
        if code:
            return partial(array_binary, element=inner, element_oid=known.element, dimensions=len(dimensions))
        return partial(array_text, element=inner, dimensions=len(dimensions))
    if known.oid == types.JSON and kind != "JSON":
        return _json
    if types.is_unbounded(kind):
        return _digits_binary if code else _digits_text
    return binary_encoder(known.oid) if code else text_encoder(known.oid)


def _json(value: Any) -> bytes:
    return json_text(value).encode()


def _digits_text(value: Decimal) -> bytes:
    return numeric_text(without_padding(value)).encode()


def _digits_binary(value: Decimal) -> bytes:
    return numeric_binary(without_padding(value))


def _formats(count: int, formats: Sequence[int]) -> tuple[int, ...]:
    if any(code not in (0, 1) for code in formats):
        raise OperationalError("format code must be 0 or 1", sqlstate="08P01")
    if len(formats) <= 1:
        return tuple(formats) * count if formats else (0,) * count
    if len(formats) != count:
        raise OperationalError(
            f"bind message has {len(formats)} result formats but query has {count} columns", sqlstate="08P01"
        )
    return tuple(formats)
