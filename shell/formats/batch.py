"""Rows as columns of texts: what formats work on, whether the rows came as Python values or as Arrow.

Promises: a format is written once and is fast for both. Values become texts only when a format asks for them, so that
rows that are merely counted cost next to nothing.
Leaves to others: the two kinds (`value_batch.py`, `arrow_batch.py`), and which of them a result gives (`reading.py`).
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import Any


class Texts(ABC):
    """The texts of one column; NULL is none of them."""

    @abstractmethod
    def filled(self, null: str) -> Texts:
        """The same with a text for NULL."""

    @abstractmethod
    def changed(self, special: re.Pattern[str], change: Callable[[str], str]) -> Texts:
        """The same, but changed where `special` is found. NULL stays.

        special: what Python's and RE2's regular expressions both know.
        """

    @abstractmethod
    def enclosed(self, before: str, after: str) -> Texts:
        """The same with a text before and after each. NULL stays."""

    @abstractmethod
    def padded(self, width: int, right: bool) -> Texts:
        """The same, filled with blanks to `width` columns of a terminal, at the left if `right`. It has no NULL."""

    @abstractmethod
    def width(self) -> int:
        """How many columns of a terminal the widest takes. It has no NULL."""

    @abstractmethod
    def to_list(self) -> list[str | None]:
        """One by one."""


class Batch(ABC):
    """Some rows of a result, at least one."""

    @abstractmethod
    def __len__(self) -> int:
        """How many."""

    @abstractmethod
    def part(self, start: int, stop: int) -> Batch:
        """The rows from `start` to before `stop`."""

    @abstractmethod
    def followed_by(self, others: Sequence[Any]) -> Batch:
        """Its rows and those of others of the same result, as one. They are of the same class."""

    @abstractmethod
    def texts(self) -> Sequence[Texts]:
        """The columns."""

    def cells(self) -> list[list[str | None]]:
        """The same, for who looks at each text of a few rows."""
        return [texts.to_list() for texts in self.texts()]

    @abstractmethod
    def joined(self, columns: Sequence[Texts], between: Sequence[str]) -> str:
        """All rows as one text: `between[0]`, a cell of the first column, `between[1]`, and so on. None has NULL."""


def every(separator: str, count: int, before: str = "", after: str = "\n") -> list[str]:
    """What `joined` puts between `count` columns, if that is always the same."""
    return [before, *[separator] * (count - 1), after]
