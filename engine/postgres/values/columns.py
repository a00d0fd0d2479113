"""Text in Arrow is normalized a column at a time.

Plain text is recognized without a Python call per row, and a column that has nothing else is returned as it is. Each
distinct other text is parsed once.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from contextlib import suppress

import numpy as np
import pyarrow as pa

from ...adapter.arrow_types import compute, joined, parse_uuids
from ...errors import DataError
from ...types import INTEGER_TYPES, Column
from ..column_bounds import bound_of
from . import scalars
from .inputs import Input, element_type, input_of, is_plain, normalized
from .options import InputOptions

_DIGITS = b"0123456789"
_ONLY_ONES = bytes.maketrans(_DIGITS, b"1" * len(_DIGITS))
_MANY_DIGITS = r"[.]\d{11}|\d{29}|[eE]"
_TRAILING_COMMA = re.compile(rb",\s*[\]}]")
_MAX_NUMBER_CHARS = 38
_FEW_ROWS = 128
"""Python checks this many texts in the time that Arrow needs to compile a pattern."""


Report = Callable[[DataError, int], None]
"""This gets the error and the index of an invalid text. Unless it raises, the others are still checked."""


def _fail(error: DataError, _row: int) -> None:
    """Raise the error of the first invalid text."""
    raise error from None


def normalized_column(
    texts: pa.Array,
    kind: str,
    options: InputOptions,
    report: Report = _fail,
) -> pa.Array:
    """Return a string array in the form that `cast_sql` converts to PostgreSQL's values of the DuckDB type `kind`.

    Bytes are decoded, and arrays become JSON. An invalid text becomes NULL.
    """
    reader = input_of(kind)
    if not kind.endswith("]") and (reader is None or _is_evidently_plain(texts, kind, reader)):
        return texts
    is_partial = reader is not None and kind != "BLOB" and len(texts) > _FEW_ROWS
    mask = _needs_parser(texts, kind, reader) if reader and is_partial else texts.is_valid()
    if not mask.true_count and kind != "BLOB":
        return texts
    encoded = texts.filter(mask).dictionary_encode()
    values: list[str | bytes | None] = []
    for text in encoded.dictionary.to_pylist():
        try:
            values.append(_array(text, kind, options) if reader is None else _scalar(text, reader, options))
        except DataError as error:
            values.append(None)
            for row in compute.indices_nonzero(compute.equal(texts, text)).to_pylist():
                report(error, row)
    result = texts.cast(pa.binary()) if kind == "BLOB" else texts
    return compute.replace_with_mask(result, mask, pa.array(values, result.type).take(encoded.indices))


def check_bound(texts: pa.Array, column: Column, report: Report, *, rounds: bool) -> None:
    """Report the texts that a column would truncate, such as a number with too many decimals."""
    if (bound := bound_of(column, rounds=rounds) if column.declared else None) is None:
        return
    if bound.length:
        doubtful = compute.greater(compute.utf8_length(texts), bound.length)
    else:
        doubtful = compute.match_substring_regex(texts, _MANY_DIGITS)
    for row in compute.indices_nonzero(doubtful).to_pylist():
        try:
            bound.fits(texts[row].as_py())
        except DataError as error:
            report(error, row)


def column_sql(name: str, column: Column) -> str:
    """Return SQL that converts checked and normalized texts to a column's type and length."""
    value, bound = cast_sql(name, column.type), bound_of(column)
    return value if bound is None or not bound.length else bound.cut(value)


def cast_sql(column: str, kind: str) -> str:
    """Return SQL that converts a result of `normalized_column` to its DuckDB type."""
    if kind in ("VARCHAR", "BLOB"):
        return column
    if kind.endswith("]") or kind.startswith(("STRUCT", "MAP", "UNION")):
        column = f"CAST({column} AS JSON)"
        if (element := element_type(kind)) in ("BLOB", "JSON"):  # The strings hold the text of these values.
            column = f"CAST({column} AS VARCHAR{kind.removeprefix(element)})"
    return f"CAST({column} AS {kind})"


def _is_evidently_plain(texts: pa.Array, kind: str, reader: Input) -> bool:
    """Return whether a check that is cheaper than a pattern shows that DuckDB can cast all texts as they are."""
    if kind == "BLOB":
        return False
    present = texts.drop_null() if texts.null_count else texts
    if len(present) <= _FEW_ROWS:
        return all(is_plain(text, kind) for text in present.to_pylist())
    if kind == "UUID":
        with suppress(ValueError):
            return bool(parse_uuids(present))
        return False
    data, lengths = joined(present)
    if kind == "JSON":
        return not _TRAILING_COMMA.search(data) and not any(word in data.lower() for word in (b"nan", b"inf"))
    width = int(lengths.max())
    if kind in INTEGER_TYPES:
        return not data.translate(None, b"-" + _DIGITS)
    if kind.startswith(("DOUBLE", "FLOAT", "DECIMAL")):  # So few digits can neither overflow nor vanish.
        return width <= _MAX_NUMBER_CHARS and not data.translate(None, b"-." + _DIGITS)
    if not kind.startswith(("DATE", "TIME")) or len(data) != width * len(present) or not width:
        return False
    # If the texts differ only in digits, the lowest and highest digits at each position decide.
    matrix = np.frombuffer(data, np.uint8).reshape(-1, width).T.copy()
    low, high = matrix.min(axis=1).tobytes(), matrix.max(axis=1).tobytes()
    is_uniform = low.translate(_ONLY_ONES) == high.translate(_ONLY_ONES)
    return is_uniform and all(reader.is_plain(bound.decode("latin-1")) for bound in (low, high))


def _needs_parser(texts: pa.Array, kind: str, reader: Input) -> pa.Array:
    """Return a mask of the texts that are neither NULL nor plain."""
    if kind == "JSON":
        return compute.match_substring_regex(texts, scalars.JSON_EXTENSION).fill_null(False)
    return compute.invert(compute.match_substring_regex(texts, f"^(?:{reader.plain})$")).fill_null(False)


def _scalar(text: str, reader: Input, options: InputOptions) -> str | bytes:
    """Normalize a text, or decode it if it is `bytea`. Raises DataError."""
    try:
        return scalars.parse_bytea(text) if reader.name == "bytea" else reader.read(text, options)
    except ValueError as cause:
        raise reader.error(text, cause) from None


def _array(text: str, kind: str, options: InputOptions) -> str:
    """Convert an array to a JSON array of normalized strings. JSON is left to DuckDB. Raises DataError."""
    items = normalized(text, kind, options)
    return items if isinstance(items, str) else json.dumps(items)
