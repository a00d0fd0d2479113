"""An INSERT gets a column list if it has fewer values than its table has columns.

    INSERT INTO t VALUES (1, 'a')      INSERT INTO t ("id", "name") VALUES (1, 'a')

PostgreSQL fills the trailing columns with their defaults, so old statements survive ADD COLUMN. DuckDB rejects them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import cache

from ....commands.describe import describe, parameter_count
from ....errors import ProgrammingError
from ....executor.context import Context
from ....parser.brackets import NESTING
from ....parser.edits import Edit, edited
from ....parser.insert import parse_insert
from ....parser.lexer import Kind, read_lexemes, significant
from ....parser.names import name_at
from ....parser.reader import Reader
from ....parser.target import name_of_target
from ....types import quote_identifier
from ..column_names import select_items
from .tables import table_named, writable_columns

_PART = r'(?>"(?:[^"]|"")+"|\w+)'
_UNLISTED = re.compile(
    rf"\binsert\s++(?:into\s++(?P<name>{_PART}(?:\s*+\.\s*+{_PART})*)\s*+(?:as\s++{_PART}\s*+)?)?"
    r"(?=(?P<values>values\s*+\()|[(\s]*+(?:select|with|table|values\s*+\()\b)",
    re.IGNORECASE,
)
"""This matches the start of an INSERT without a column list. Inside a MERGE it has no table name."""


def with_column_lists(context: Context, sql: str, translate: Callable[[str], str]) -> str:
    """Return the SQL with a column list added to each INSERT that has fewer values than its table has columns.

    `translate` translates a query whose columns must be counted.
    """
    edits = list(_edits(context, sql, translate))
    return edited(sql, edits) if edits else sql


def _edits(context: Context, sql: str, translate: Callable[[str], str]) -> Iterator[Edit]:
    """Yield an edit that lists the leading columns for each INSERT with no column list and too few values."""
    starts = cache(lambda: {lexeme.start for lexeme in significant(sql)})
    for found in _UNLISTED.finditer(sql):
        if found.start() and found.start() not in starts():
            continue  # It is inside a string or a comment.
        named = name_at(significant(found["name"]), 0) if found["name"] else None
        name = name_of_target(sql) if named is None else named[0]
        if found["values"]:
            count = _row_width(sql, found.end("values"))
        else:
            count = _query_width(context, sql, found, translate)
        columns = _columns(context, name, count) if name and count else []
        if 0 < count < len(columns):
            yield Edit(found.end(), found.end(), f" ({', '.join(map(quote_identifier, columns[:count]))}) ")


def _row_width(sql: str, start: int) -> int:
    """Count the values of the row that has been opened at `start`. The other rows may be too many to read."""
    depth, count = 0, 1
    for lexeme in read_lexemes(sql, start):
        if lexeme.kind is Kind.SYMBOL:
            depth += NESTING.get(lexeme.text, 0)
            count += depth == 0 and lexeme.text == ","
            if depth < 0:
                break
    return count


def _query_width(context: Context, sql: str, found: re.Match[str], translate: Callable[[str], str]) -> int:
    """Count the columns of an INSERT's query. Return 0 if it is invalid, which running the statement reports."""
    reader = Reader(sql[found.end() :])
    if reader.word(0) == "SELECT" and reader.word(2) != "ON":
        ends = (at for at in range(reader.end) if reader.depths[at] < 0 or _ends_query(reader, at))
        lexemes = reader.lexemes[: next(ends, reader.end)]
        if not any(lexeme.text == "*" or lexeme.upper in ("COLUMNS", "UNNEST") for lexeme in lexemes):
            return sum(first < last for first, last in select_items(lexemes, 1))
    if (parts := parse_insert(sql)) is None or parts.body_start < found.start():
        return 0
    query = context.frontend.to_bind(translate(parts.query))
    try:
        return len(describe(context, query, [None] * parameter_count(query)).columns or ())
    except ProgrammingError:
        return 0


def _ends_query(reader: Reader, at: int) -> bool:
    """Return whether the lexeme is a top-level FROM, ON or RETURNING, which ends an INSERT's select list."""
    return reader.depths[at] == 0 and reader.word(at) in ("FROM", "ON", "RETURNING")


def _columns(context: Context, name: tuple[str, ...], count: int) -> list[str]:
    """Return the columns that an INSERT can fill, or none if the table is unknown or `count` values are enough."""
    table = table_named(context, name)
    if table is not None and len(table.columns) <= count:
        return []
    return [column.name for column in writable_columns(context, name)]
