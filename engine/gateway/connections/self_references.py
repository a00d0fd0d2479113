"""Writes the rows of a temporary table that references itself in rounds, one level of the hierarchy at a time.

DuckDB checks a foreign key against the table as it was before the statement, so it rejects a statement that inserts or
deletes a row together with its parent. Each round must commit before the next. The last one takes whatever rows are
left, such as those of a cycle, so that DuckDB reports their violation.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ...parser.constraints import ForeignKeyClause, extract_foreign_keys, text_after_name
from ...types import fold, quote_identifier

Run = Callable[[str], int]
"""This runs a write and returns its row count."""


def references_to_itself(name: str, definition: str) -> list[ForeignKeyClause]:
    """Return the foreign keys in DuckDB's CREATE TABLE of the table `name` whose parent is that table."""
    links = (
        extract_foreign_keys(text_after_name(definition, "TABLE"))[1] if "REFERENCES" in definition else []
    )
    return [link for link in links if fold(link.parent[-1]) == fold(name)]


def insert_in_rounds(
    run: Run, insert: Callable[[str], str], waiting: str, links: Sequence[ForeignKeyClause]
) -> int:
    """Move the rows of the table `waiting` to their table, parents first, and return the row count.

    `insert` returns the INSERT of the rows of a FROM clause.
    """
    is_ready = (
        f"NOT EXISTS (FROM {waiting} AS parent WHERE parent.rowid <> child.rowid AND ({_linked(links)}))"
    )
    ready, count = f"FROM {waiting} AS child WHERE {is_ready}", 0
    while True:
        count += run(insert(f"{ready} ORDER BY child.rowid ASC"))
        if not run(f"DELETE {ready}"):
            return count + run(insert(f"FROM {waiting} WHERE true"))


def delete_in_rounds(run: Run, table: str, condition: str, links: Sequence[ForeignKeyClause]) -> int:
    """Delete the rows, called `parent`, that meet a condition, children first, and return the row count."""
    delete, count = f"DELETE FROM {table} AS parent WHERE ({condition})", 0
    while deleted := run(f"{delete} AND NOT EXISTS (FROM {table} AS child WHERE {_linked(links)})"):
        count += deleted
    return count + run(delete)


def _linked(links: Sequence[ForeignKeyClause]) -> str:
    """Return the condition that the row `child` references the row `parent` by one of these keys."""
    return " OR ".join(
        " AND ".join(
            f"child.{quote_identifier(own)} = parent.{quote_identifier(other)}"
            for own, other in zip(link.columns, link.parent_columns, strict=True)
        )
        for link in links
    )
