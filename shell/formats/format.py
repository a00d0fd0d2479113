"""What a format is: a function from columns and batches of rows to pieces of text.

Promises: formats know neither files nor terminals; they yield text, which ends with a newline, as the rows come, so
that a large result needs the memory of a few batches (`aligned.py` says what it keeps beyond that).
Leaves to others: where the text goes (`output.py`), how one value looks (`values.py`, `engine/storage/printing.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import field
from typing import TypeAlias

from duckraft.engine.lazy import dataclass
from duckraft.engine.types import Column, quote_identifier

from .batch import Batch
from .theme import MONO, Theme


@dataclass(frozen=True, slots=True)
class Screen:
    """The terminal that a result is for.

    max_rows: how many rows are shown; 0 for all. expands: one value a line where not all columns fit.
    """

    width: int
    max_rows: int = 40
    expands: bool = False


@dataclass(frozen=True, slots=True)
class Style:
    """What the user chose.

    null: text for NULL; None for the format's own. separator: between the values of csv. formulas: whether texts of csv
    may be such to a spreadsheet. screen: None if there is no terminal. table: the name for INSERT, as SQL has it.
    is_live: rows come as things happen, so none may wait for later ones.
    """

    header: bool = True
    null: str | None = None
    separator: str = ","
    screen: Screen | None = None
    theme: Theme = field(default=MONO)
    table: str = '"results"'
    formulas: bool = True
    is_live: bool = False

    def null_or(self, default: str) -> str:
        """The text for NULL, where the format's own is `default`."""
        return default if self.null is None else self.null


def table_name(text: str) -> str:
    """A name of a table as SQL has it, whatever is in it. A dot stands between a schema and a name."""
    return ".".join(map(quote_identifier, text.split(".")))


Render: TypeAlias = Callable[[Sequence[Column], Iterable[Batch], Style], Iterator[str]]


@dataclass(frozen=True, slots=True)
class Format:
    """One format.

    counts_rows: people read it, so a row count helps them. takes_json: the texts of its cells are JSON.
    paints: it uses the theme, and lets no control character of a value through; a terminal gets no others as they are.
    """

    render: Render
    counts_rows: bool = False
    takes_json: bool = False
    paints: bool = False
