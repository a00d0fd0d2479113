"""Formats work on columns of strings, whether rows are Python values or Arrow.

Each format is thus written once and is fast for both. Values are converted only on demand, so rows that are merely
counted are almost free. `value_batch.py` and `arrow_batch.py` are the implementations, and `batch_reader.py` chooses
between them.
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import Any


class Texts(ABC):
    """`Texts` holds the formatted values of one column, with NULL distinct from any string."""

    @abstractmethod
    def filled(self, null: str) -> Texts:
        """Return the column with each NULL replaced by `null`."""

    @abstractmethod
    def changed(self, special: re.Pattern[str], change: Callable[[str], str]) -> Texts:
        """Return the column with `change` applied to each value in which `special` matches. NULLs are kept.

        `special` must be valid in both Python's `re` and RE2.
        """

    @abstractmethod
    def enclosed(self, before: str, after: str) -> Texts:
        """Return the column with a prefix and a suffix added to each value. NULLs are kept."""

    @abstractmethod
    def padded(self, width: int, right: bool) -> Texts:
        """Return the column padded to display width `width`, right-aligned if `right`. It must have no NULLs."""

    @abstractmethod
    def width(self) -> int:
        """Return the display width of the widest value. The column must have no NULLs."""

    @abstractmethod
    def to_list(self) -> list[str | None]:
        """Return the values as a list, with None for NULL."""


class Batch(ABC):
    """A `Batch` holds one or more rows of a result."""

    @abstractmethod
    def __len__(self) -> int:
        """Return the number of rows."""

    @abstractmethod
    def part(self, start: int, stop: int) -> Batch:
        """Return the rows from `start` up to but excluding `stop`."""

    @abstractmethod
    def concat(self, others: Sequence[Any]) -> Batch:
        """Return this batch concatenated with `others`, which are of the same class and result."""

    @abstractmethod
    def texts(self) -> Sequence[Texts]:
        """Format every value as text, and return one column of strings per result column."""

    def cells(self) -> list[list[str | None]]:
        """Return the formatted columns as lists, for callers that inspect each value of a few rows."""
        return [texts.to_list() for texts in self.texts()]

    @abstractmethod
    def joined(self, columns: Sequence[Texts], between: Sequence[str]) -> str:
        """Join all rows into one string, with each row's cells interleaved with `between`. No cell may be NULL."""


def uniform_separators(separator: str, count: int, before: str = "", after: str = "\n") -> list[str]:
    """Return the strings around a row's `count` cells: `before`, `separator` between cells, and `after`."""
    return [before, *[separator] * (count - 1), after]
