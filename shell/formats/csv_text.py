"""This format prints RFC 4180 CSV, but with bare line feeds and a configurable separator.

NULL stays distinct from the empty string. It is printed as the NULL text, by default nothing, and a string that is
empty or equal to that text is quoted. DuckDB and PostgreSQL read this back correctly.

With `formulas` off, a `'` is prefixed to text that a spreadsheet would evaluate, and to text that already looks escaped
in this way. Removing the first `'` from each such value restores the original.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from duckraft.engine.types import Column

from .batch import Batch, uniform_separators
from .format import Format, Style
from .value_types import parse_type

_FORMULA = re.compile("^'*[-=+@\t\r\n\uff1d\uff0b\uff0d\uff20]")
"""The last four characters are the full-width forms of `=`, `+`, `-` and `@`."""
_NUMBER = re.compile(r"-(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?")


def _escape_formula(text: str) -> str:
    """Prefix formula-like text with `'`, so that spreadsheets do not run it. Negative numbers are kept."""
    return text if _NUMBER.fullmatch(text) else f"'{text}"


def _quote(text: str) -> str:
    """Enclose a CSV field in double quotes, doubling those inside it."""
    return '"' + text.replace('"', '""') + '"'


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:
    """Yield the result as CSV: the header and then one record per row."""
    null = style.null_or("")
    special = re.compile(f'["\r\n{re.escape(style.separator)}]|^$|^{re.escape(null)}$')
    is_number = [parse_type(column.type).is_number for column in columns]
    between = uniform_separators(style.separator, len(columns))
    if style.header:
        names = [column.name for column in columns]
        if not style.formulas:
            names = [_escape_formula(name) if _FORMULA.search(name) else name for name in names]
        yield style.separator.join(_quote(name) if special.search(name) else name for name in names) + "\n"
    for batch in batches:
        fields = batch.texts()
        if not style.formulas:
            fields = [
                texts if plain else texts.changed(_FORMULA, _escape_formula)
                for texts, plain in zip(fields, is_number, strict=True)
            ]
        fields = [
            (texts if plain and not null else texts.changed(special, _quote)).filled(null)
            for texts, plain in zip(fields, is_number, strict=True)
        ]
        yield batch.joined(fields, between)


FORMAT = Format(render)
