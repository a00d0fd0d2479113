"""This format prints multi-row INSERT statements, one row per line, for duckraft, DuckDB and PostgreSQL."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from duckraft.engine.types import Column, quote_identifier

from .batch import Batch, uniform_separators
from .format import Format, Style
from .value_types import parse_type

ROWS = 500
"""Each statement has this many rows. The overhead of a statement is about that of a dozen rows."""
_QUOTE = re.compile("'")
_NEEDS_ESCAPE = re.compile("[\r\n\\x00]")
"""Editors and other shells may alter or mishandle these characters."""
_SPECIAL_FLOAT = re.compile("^(?:-?[in]|-0(?:\\.0)?$)")
"""These floats have no numeric literal and must be quoted: `inf`, `-inf`, `nan` and negative zero."""


def has_literal(type_name: str) -> bool:
    """Return whether values of this DuckDB type are valid SQL as printed, without quotes."""
    kind = parse_type(type_name)
    return kind.is_number or kind.name == "BOOLEAN"


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:
    """Yield the rows as multi-row INSERT statements, which list the columns only if `style.header` is set."""
    names = f" ({', '.join(quote_identifier(column.name) for column in columns)})" if style.header else ""
    between = uniform_separators(", ", len(columns), ",\n(", ")")
    is_bare = [has_literal(column.type) for column in columns]
    count = 0  # This counts the rows in the current statement.
    for batch in batches:
        start = 0
        while start < len(batch):
            part = batch.part(start, min(start + ROWS - count, len(batch)))
            literals = [
                texts.changed(_SPECIAL_FLOAT, lambda text: f"'{text}'")
                if bare
                else texts.changed(_QUOTE, _escape_quotes)
                .enclosed("'", "'")
                .changed(_NEEDS_ESCAPE, _escaped_literal)
                for texts, bare in zip(part.texts(), is_bare, strict=True)
            ]
            rows = part.joined([column.filled("NULL") for column in literals], between)
            yield rows if count else f"INSERT INTO {style.table}{names} VALUES{rows[1:]}"
            start += len(part)
            count += len(part)
            if count == ROWS:
                yield ";\n"
                count = 0
    if count:
        yield ";\n"


def _escape_quotes(text: str) -> str:
    """Double each single quote, for use inside an SQL string literal."""
    return text.replace("'", "''")


def _escaped_literal(literal: str) -> str:
    """Rewrite a string literal with backslash escapes.

    NUL has no escape, so it is inserted by `concat_ws`; a long chain of `||` would nest too deeply.
    """
    escaped = literal.replace("\\", "\\\\").replace("\r", "\\r").replace("\n", "\\n")
    if "\0" not in escaped:
        return f"E{escaped}"
    parts = escaped.replace("\0", "', E'")
    return f"concat_ws(chr(0), E{parts})"


FORMAT = Format(render)
