"""A text format is a function from columns and batches of rows to pieces of text.

Formats perform no I/O. They yield newline-terminated text as rows arrive, so a large result needs memory for only a few
batches, apart from the sample in `aligned.py`. `output.py` writes the text, and `values.py` and
`engine/adapter/printer.py` format single values.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import field

from duckraft.engine.lazy import dataclass
from duckraft.engine.types import Column, quote_identifier

from .batch import Batch
from .theme import MONO, Theme


@dataclass(frozen=True, slots=True)
class Screen:
    """A `Screen` describes the terminal that a result must fit.

    `max_rows` limits the rows shown, with 0 for all. `expands` switches to one value per line if not all columns fit.
    """

    width: int
    max_rows: int = 40
    expands: bool = False


@dataclass(frozen=True, slots=True)
class Style:
    """A `Style` holds the output options for one result.

    `null` is the text for NULL, or None for the format's default. `separator` is the CSV separator, and `formulas`
    leaves spreadsheet formulas in CSV unescaped. `screen` is None without a terminal. `table` is the quoted table name
    for INSERT. `is_live` marks a live stream, whose rows must not be buffered.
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
        """Return the configured text for NULL, or else the format's `default`."""
        return default if self.null is None else self.null


def table_name(text: str) -> str:
    """Quote a table name for SQL, treating a dot as the separator between schema and name."""
    return ".".join(map(quote_identifier, text.split(".")))


type Render = Callable[[Sequence[Column], Iterable[Batch], Style], Iterator[str]]


@dataclass(frozen=True, slots=True)
class Format:
    """A `Format` is a text format's render function and its properties.

    `counts_rows` requests a row count, for formats that people read. `takes_json` requests cells encoded as JSON.
    `paints` means that the format applies the theme and escapes control characters itself; the output of other formats
    is escaped before it reaches a terminal.
    """

    render: Render
    counts_rows: bool = False
    takes_json: bool = False
    paints: bool = False
