"""Rows of Python values are formatted as columns of strings, without any slow imports."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Any

from duckraft.engine.types import Row

from .batch import Batch, Texts
from .cells import display_width, pad


class ValueTexts(Texts):
    """`ValueTexts` is a column of strings in a Python list."""

    def __init__(self, texts: Sequence[str | None]) -> None:
        self._texts = texts

    def filled(self, null: str) -> Texts:
        """Return the column with each NULL replaced by `null`."""
        return ValueTexts([null if text is None else text for text in self._texts])

    def changed(self, special: re.Pattern[str], change: Callable[[str], str]) -> Texts:
        """Return the column with `change` applied to each value in which `special` matches. NULLs are kept."""
        found = special.search
        return ValueTexts(
            [text if text is None or found(text) is None else change(text) for text in self._texts]
        )

    def enclosed(self, before: str, after: str) -> Texts:
        """Return the column with a prefix and a suffix added to each non-NULL value."""
        return ValueTexts([None if text is None else f"{before}{text}{after}" for text in self._texts])

    def padded(self, width: int, right: bool) -> Texts:
        """Return the column padded with spaces to a display width, right-aligned if `right`."""
        return ValueTexts([pad(text or "", width, right) for text in self._texts])

    def width(self) -> int:
        """Return the display width of the widest value."""
        return max(display_width(text or "") for text in self._texts)

    def to_list(self) -> list[str | None]:
        """Return the strings as a new list, with None for NULL."""
        return list(self._texts)


class ValueBatch(Batch):
    """A `ValueBatch` wraps rows from a cursor. `encoders` format each column's non-NULL values."""

    def __init__(self, rows: Sequence[Row], encoders: Sequence[Callable[[Any], str]]) -> None:
        self._rows = rows
        self._encoders = encoders

    def __len__(self) -> int:
        return len(self._rows)

    def part(self, start: int, stop: int) -> Batch:
        """Return the rows from `start` up to but excluding `stop`."""
        return ValueBatch(self._rows[start:stop], self._encoders)

    def concat(self, others: Sequence[ValueBatch]) -> Batch:
        """Return one batch of these rows followed by those of `others`."""
        return ValueBatch([row for batch in (self, *others) for row in batch._rows], self._encoders)

    def texts(self) -> Sequence[Texts]:
        """Format each non-NULL value with its column's encoder, and return the columns of strings."""
        return [
            ValueTexts([None if value is None else encode(value) for value in values])
            for encode, values in zip(self._encoders, zip(*self._rows, strict=True), strict=True)
        ]

    def joined(self, columns: Sequence[Texts], between: Sequence[str]) -> str:
        """Join all rows into one string, with each row's cells interleaved with the separators `between`."""
        # The operator % is by far the fastest way to lay out a row.
        template = "%s".join(text.replace("%", "%%") for text in between)
        return "".join(
            [template % row for row in zip(*(column.to_list() for column in columns), strict=True)]
        )
