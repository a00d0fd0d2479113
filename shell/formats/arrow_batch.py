"""Arrow rows are formatted without creating Python objects: DuckDB makes the strings, and Arrow joins them.

Python handles individual values only if they need escaping, or if display widths are needed for non-ASCII text.
"""

from __future__ import annotations

import re
from array import array
from collections.abc import Callable, Iterable, Sequence
from itertools import accumulate
from typing import Any

import pyarrow as pa

from duckraft.engine.data_api import Printer
from duckraft.engine.types import Column

from .batch import Batch, Texts
from .cells import display_width, pad
from .value_types import parse_type


def _compute() -> Any:
    """Return `pyarrow.compute`. Imported lazily: it is slow to load, and a fitted table does not need it."""
    import pyarrow.compute

    return pyarrow.compute


def _array(texts: Iterable[str]) -> pa.Array:
    """Build a string array without `pa.array`, which imports pandas if it is installed."""
    values = [text.encode() for text in texts]
    offsets = array("q", accumulate(map(len, values), initial=0))
    return pa.LargeStringArray.from_buffers(
        len(values), pa.py_buffer(offsets), pa.py_buffer(b"".join(values))
    )


def _scalar(text: str) -> pa.Scalar:
    """Build an Arrow string scalar without importing pandas."""
    return _array([text])[0]


_NOTHING = _scalar("")


class ArrowTexts(Texts):
    """`ArrowTexts` is a column of strings in an Arrow array."""

    def __init__(self, texts: pa.Array) -> None:
        self.array = texts

    def filled(self, null: str) -> Texts:
        """Return the column with each NULL replaced by `null`."""
        return ArrowTexts(_compute().fill_null(self.array, _scalar(null))) if self.array.null_count else self

    def changed(self, special: re.Pattern[str], change: Callable[[str], str]) -> Texts:
        """Return the column with `change` applied to each value in which `special` matches. NULLs are kept."""
        pc = _compute()
        found = pc.match_substring_regex(self.array, special.pattern)
        found = pc.coalesce(found, pc.is_valid(found))
        chosen = self.array.filter(found).to_pylist()
        if not chosen:
            return self
        return ArrowTexts(pc.replace_with_mask(self.array, found, _array(map(change, chosen))))

    def enclosed(self, before: str, after: str) -> Texts:
        """Return the column with a prefix and a suffix added to each non-NULL value."""
        pc = _compute()
        return ArrowTexts(
            pc.binary_join_element_wise(_scalar(before), self.array, _scalar(after), _scalar(""))
        )

    def padded(self, width: int, right: bool) -> Texts:
        """Return the column padded with spaces to a display width, right-aligned if `right`."""
        pc = _compute()
        if self._is_ascii():
            return ArrowTexts((pc.utf8_lpad if right else pc.utf8_rpad)(self.array, width))
        return ArrowTexts(_array(pad(text, width, right) for text in self.array.to_pylist()))

    def width(self) -> int:
        """Return the display width of the widest value."""
        pc = _compute()
        if self._is_ascii():
            return int(pc.max(pc.binary_length(self.array)).as_py())
        return max(map(display_width, self.array.to_pylist()))

    def to_list(self) -> list[str | None]:
        """Return the strings as a Python list, with None for NULL."""
        return list(self.array.to_pylist())

    def _is_ascii(self) -> bool:
        """Return whether all values are ASCII, so that their byte lengths are their display widths."""
        pc = _compute()
        return bool(pc.all(pc.string_is_ascii(self.array)).as_py())


class ArrowBatch(Batch):
    """An `ArrowBatch` wraps a record batch, which `printer` converts to strings."""

    def __init__(self, rows: pa.RecordBatch, printer: Printer) -> None:
        self._rows = rows
        self._printer = printer

    def __len__(self) -> int:
        return int(self._rows.num_rows)

    def part(self, start: int, stop: int) -> Batch:
        """Return the rows from `start` up to but excluding `stop`, without copying them."""
        return ArrowBatch(self._rows.slice(start, stop - start), self._printer)

    def concat(self, others: Sequence[ArrowBatch]) -> Batch:
        """Return one batch of these rows followed by those of `others`."""
        return ArrowBatch(pa.concat_batches([self._rows, *(batch._rows for batch in others)]), self._printer)

    def texts(self) -> Sequence[Texts]:
        """Have DuckDB format each column, and return the columns of strings."""
        return [ArrowTexts(column) for column in self._printer.printed(self._rows)]

    def cells(self) -> list[list[str | None]]:
        """Return the formatted columns as lists, with None for NULL.

        Python formats a few integers and strings faster than DuckDB can prepare a query.
        """
        rows, expressions = self._rows, self._printer.expressions
        found = {
            at: [None if value is None else str(value) for value in rows.column(at).to_pylist()]
            for at, kind in enumerate(rows.schema.types)
            if expressions[at] == _TEXT_CAST and (pa.types.is_integer(kind) or pa.types.is_string(kind))
        }
        others = [at for at in range(rows.num_columns) if at not in found]
        for at, texts in zip(others, self._printer.printed(rows, others), strict=True):
            found[at] = texts.to_pylist()
        return [found[at] for at in range(rows.num_columns)]

    def joined(self, columns: Sequence[Texts], between: Sequence[str]) -> str:
        """Join all rows into one string, with each row's cells interleaved with the separators `between`."""
        arrays = [
            column.array
            if isinstance(column, ArrowTexts)
            else _array(text or "" for text in column.to_list())
            for column in columns
        ]
        pc = _compute()
        before, *inner, after = map(_scalar, between)
        if len(set(between[1:-1])) == 1:
            rows = pc.binary_join_element_wise(*arrays, inner[0])
        else:
            parts = [part for pair in zip(arrays, [*inner, _NOTHING], strict=True) for part in pair]
            rows = pc.binary_join_element_wise(*parts, _NOTHING)
        # An array's strings are contiguous, so its data buffer is the result.
        text = pc.binary_join_element_wise(before, rows, after, _NOTHING)
        return bytes(text.buffers()[2]).decode()


def printer(columns: Sequence[Column], as_json: bool) -> Printer:
    """Return a `Printer` that has DuckDB convert these Arrow columns to text, or with `as_json` to JSON.

    JSON is supported only for non-nested types, and matches that of `values.py`.
    """
    return Printer([_json(column.type) if as_json else _text_cast(column.type) for column in columns])


_TEXT_CAST = "CAST({} AS VARCHAR)"


def _text_cast(type_name: str) -> str:
    """Return the SQL template that casts a column of this type to DuckDB's text."""
    # A HUGEINT arrives as DECIMAL(38, 0), whose range excludes its smallest value.
    return "CAST(CAST({} AS HUGEINT) AS VARCHAR)" if type_name == "HUGEINT" else _TEXT_CAST


def _json(type_name: str) -> str:
    """Return the SQL template that formats a column of this non-nested type as single-line JSON."""
    kind = parse_type(type_name)
    if kind.name in ("FLOAT", "DOUBLE"):
        return (
            "CASE WHEN isfinite({0}) THEN CAST({0} AS VARCHAR) WHEN isnan({0}) THEN '\"NaN\"' "
            "WHEN {0} > 0 THEN '\"Infinity\"' WHEN {0} < 0 THEN '\"-Infinity\"' END"
        )
    if kind.is_number or kind.name == "BOOLEAN":
        return _text_cast(type_name)
    if kind.name == "JSON":
        # In JSON a line break can only occur between tokens, where a space is equivalent.
        return "translate(CAST({} AS VARCHAR), chr(10) || chr(13), '  ')"
    text = _TEXT_CAST
    if kind.name.startswith("TIMESTAMP"):
        text = "regexp_replace(CAST({} AS VARCHAR), ' (\\d)', 'T\\1')"
        if "ZONE" in kind.name or "TZ" in kind.name:
            text = f"regexp_replace({text}, '([+-]\\d\\d)$', '\\1:00')"
    return f"CAST(to_json({text}) AS VARCHAR)"
