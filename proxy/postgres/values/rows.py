"""Result rows are encoded as messages of PostgreSQL's protocol.

An encoder is built once per statement and is cheap for a few rows. Large results arrive as Arrow and are encoded a
batch at a time. `scalars.py`, `arrays.py` and `json_text.py` encode the values, and `backend.py` sends the messages.
"""

from __future__ import annotations

import json
import re
import struct
from collections.abc import Sequence
from decimal import Decimal
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any

from duckraft.engine.errors import OperationalError
from duckraft.engine.postgres.api import pg_type, pg_type_and_modifier, split_array_type, types
from duckraft.engine.types import Column

from ..writer import MAX_COLUMNS, Field
from .arrays import array_binary, array_text
from .framing import checked_length
from .json_text import json_text
from .numbers import numeric_binary, numeric_text, without_padding
from .scalars import Encoder, binary_encoder, iso_interval_text, text_encoder

if TYPE_CHECKING:
    import pyarrow as pa

    from ..origin_resolver import Origin


_QUOTED = r"""("(?:[^"]|"")*"|'(?:[^']|'')*')"""
"""Quoted names and strings within a type are matched first, so that their content is not mistaken for a type."""
_LOSSY_TYPE = re.compile(rf"{_QUOTED}|\b(BIT|UHUGEINT|BIGNUM|TIME WITH TIME ZONE)(?=[\[,)]|$)")
_NESTED_CASTS = {
    "BIT": "VARCHAR",
    "UHUGEINT": "BIGNUM",
    "BIGNUM": "VARCHAR",
    "TIME WITH TIME ZONE": "VARCHAR",
}
_VARIANT_INSIDE = re.compile(r"\bVARIANT(?=[\[,)])")
_SENT_AS_JSON = re.compile(r"\b(?:STRUCT|MAP|UNION|TUPLE)\(")

ISO_INTERVAL = "interval in ISO 8601"
"""Used as a column's declared type, this marker makes the encoder write ISO 8601 intervals."""

_NULL = b"\xff\xff\xff\xff"
_length = struct.Struct("!i").pack
_LENGTHS = tuple(map(_length, range(256)))

_INEXACT_AS_VALUES = re.compile(r"\b(?:INTERVAL|DATE|TIMESTAMP)")
"""Python cannot represent all values of these types: it lacks interval months and infinite dates."""


def wants_arrow(columns: Sequence[Column]) -> bool | Sequence[str]:
    """Decide whether to fetch a result as Arrow, because Python would alter its dates, timestamps or intervals.

    Return the type to cast each column to ("" for none), or False if Arrow is not needed or not possible.
    """
    return any(_INEXACT_AS_VALUES.search(column.type) for column in columns) and takes_arrow(columns)


def takes_arrow(columns: Sequence[Column]) -> bool | Sequence[str]:
    """Return the type to cast each column to for an Arrow fetch ("" for none), or False if Arrow is unusable."""
    return arrow_types(columns) or False


def fields(
    columns: Sequence[Column], formats: Sequence[int] = (), origins: Sequence[Origin] = ()
) -> list[Field]:
    """Return the RowDescription fields of `columns`, with their `origins` if known.

    `formats` has no entry (all text), one for all columns, or one per column. Raises OperationalError 08P01 otherwise.
    """
    codes = _formats(len(columns), formats)
    known: Sequence[Origin | None] = origins or [None] * len(columns)
    return [_field(*each) for each in zip(columns, codes, known, strict=True)]


def _field(column: Column, code: int, origin: Origin | None) -> Field:
    """Return a column's RowDescription field: name, PostgreSQL type, format and source column."""
    kind, modifier = pg_type_and_modifier(column.declared or column.type)
    if types.is_unbounded(split_array_type(column.type)[0]):
        modifier = -1
    if origin is None:
        return Field(column.name, kind.oid, kind.length, modifier, code)
    return Field(column.name, kind.oid, kind.length, modifier, code, origin.table_oid, origin.number)


class RowEncoder:
    """A `RowEncoder` encodes one statement's rows as DataRow messages. It is thread-safe.

    `formats` is as in `fields`. The attributes `wants_arrow` and `arrow_types` hold the result of `wants_arrow()`.
    """

    def __init__(self, columns: Sequence[Column], formats: Sequence[int] = ()) -> None:
        wanted = wants_arrow(columns)
        self.wants_arrow = bool(wanted)
        self.arrow_types = wanted if isinstance(wanted, Sequence) else ()
        self._kinds = tuple(map(kind_of, columns))
        self._formats = _formats(len(columns), formats)
        declared = (column.declared for column in columns)
        self._encoders = tuple(map(encoder, self._kinds, self._formats, declared, strict=False))
        self._count = struct.pack("!H", min(len(columns), MAX_COLUMNS))
        self.encoding = json.dumps([[(column.type, column.declared) for column in columns], formats])
        """Another node makes an equal encoder from this text."""

    @staticmethod
    @lru_cache(256)
    def of_encoding(encoding: str) -> tuple[list[str], RowEncoder]:
        """Return the column types of an `encoding`, and its encoder."""
        columns, formats = json.loads(encoding)
        return [kind for kind, _ in columns], RowEncoder([Column("", *column) for column in columns], formats)

    def rows(self, rows: Sequence[Sequence[Any]]) -> bytes:
        """Encode rows of Python values as DataRow messages. Raises DataError for an unrepresentable value."""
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
            messages += (b"D", _length(checked_length(len(body) + 4)), body)
        return b"".join(messages)

    def batch(self, batch: pa.RecordBatch) -> bytes:
        """Encode an Arrow batch as DataRow messages. Raises DataError for an unrepresentable value.

        `takes_arrow` must have accepted the columns.
        """
        from .batches import batch_messages

        return batch_messages(batch, self._kinds, self._formats, self._encoders, self._count)


def kind_of(column: Column) -> str:
    """Return the type that selects a column's encoder: its DuckDB type, or JSONB if it was declared so."""
    return "JSONB" if column.declared == "jsonb" else column.type


@lru_cache(maxsize=4096)
def encoder(kind: str, code: int, declared: str = "") -> Encoder:
    """Return the encoder for non-NULL values of DuckDB type `kind`. `code` is 0 for text and 1 for binary.

    `declared` is the type reported to clients if that differs, or `ISO_INTERVAL`.
    """
    style, declared = (declared, "") if declared == ISO_INTERVAL else ("", declared)
    known = pg_type_and_modifier(declared)[0] if declared else pg_type(kind)
    if style and not code and known.oid == types.INTERVAL:
        return iso_interval_text
    if known.element:
        element, dimensions = split_array_type(kind)
        inner = encoder("JSONB" if known.element == types.JSONB else element, code, style)
        if code:
            return partial(array_binary, element=inner, element_oid=known.element, dimensions=len(dimensions))
        return partial(array_text, element=inner, dimensions=len(dimensions))
    if known.oid == types.JSON and kind != "JSON":
        return _json
    if types.is_unbounded(kind):
        return _trimmed_numeric_binary if code else _trimmed_numeric_text
    return binary_encoder(known.oid) if code else text_encoder(known.oid)


def _json(value: Any) -> bytes:
    """Encode a nested value, such as a struct or map, as UTF-8 JSON."""
    return json_text(value).encode()


def _trimmed_numeric_text(value: Decimal) -> bytes:
    """Encode a `numeric` that has no declared scale as text, without trailing fractional zeros."""
    return numeric_text(without_padding(value)).encode()


def _trimmed_numeric_binary(value: Decimal) -> bytes:
    """Encode a `numeric` that has no declared scale as binary, without trailing fractional zeros."""
    return numeric_binary(without_padding(value))


def _formats(count: int, formats: Sequence[int]) -> tuple[int, ...]:
    """Expand Bind's result format codes to one per column. Raises OperationalError (08P01) if invalid."""
    if any(code not in (0, 1) for code in formats):
        raise OperationalError("format code must be 0 or 1", sqlstate="08P01")
    if len(formats) <= 1:
        return tuple(formats) * count if formats else (0,) * count
    if len(formats) != count:
        raise OperationalError(
            f"bind message has {len(formats)} result formats but query has {count} columns", sqlstate="08P01"
        )
    return tuple(formats)


def arrow_types(columns: Sequence[Column]) -> Sequence[str] | None:
    """Return the type to cast each column to for a lossless Arrow export, with "" where no cast is needed.

    Return None if some column cannot go through Arrow.

    Unlike Python's types, Arrow preserves the months of intervals and infinite dates and timestamps. It loses a time's
    UTC offset and some nested types, so those are cast to text, BIGNUM or JSON.
    """
    types = [_arrow_type(column.type) for column in columns]
    return None if None in types else [kind or "" for kind in types]


def _arrow_type(kind: str) -> str | None:
    """Return the type to cast to for an exact Arrow export, "" if no cast is needed, or None if none helps."""
    if kind == "VARIANT":
        return "JSON"
    if _VARIANT_INSIDE.search(kind):
        return None
    if not _SENT_AS_JSON.search(
        kind
    ):  # `columns.py` knows the DuckDB type of a list element, but not of a struct field.
        return re.sub(r"^TIME WITH TIME ZONE", "VARCHAR", kind) if kind.startswith("TIME WITH") else ""
    found = _LOSSY_TYPE.sub(lambda part: part[1] or _NESTED_CASTS[part[2]], kind)
    return "" if found == kind else found
