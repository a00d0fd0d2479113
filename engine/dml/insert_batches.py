"""Combines many rows into a few INSERT statements, which DuckDB need not parse row by row.

The rows come from `executemany`, or from pipelined messages of PostgreSQL's protocol. Each source
decides whether its values mean the same in a batch.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Any

from ..catalog.objects import Table
from ..catalog.triggers import triggers_of
from ..executor.context import Context
from ..gateway.schema.columns import insertable_columns
from ..gateway.shards.names import user_table
from ..lazy import dataclass
from ..parser.insert import InsertParts
from ..types import Column, fold, quote_identifier
from ..wal.rows import INPUT_ROWS


@dataclass(frozen=True, slots=True)
class InsertTarget:
    """An `InsertTarget` is a catalog table and the columns that an INSERT gives values for."""

    table: Table
    columns: tuple[Column, ...]

    @property
    def head(self) -> str:
        """Return the SQL `INSERT INTO schema.table (columns)`."""
        return f"INSERT INTO {user_table(self.table)} ({', '.join(quote_identifier(col.name) for col in self.columns)})"


def target_of(context: Context, parts: InsertParts) -> InsertTarget | None:
    """Return an INSERT's table and columns, or None if the table may be temporary or a name is invalid."""
    table = context.gateway.find_placed(parts.name)
    if table is None or fold(table.name) in context.temporaries.names:
        return None
    known = {fold(entry.column.name): entry.column for entry in insertable_columns(context.gateway, table)}
    names = [fold(name) for name in parts.columns or known]
    if len(known.keys() & names) != len(names):
        return None
    return InsertTarget(table, tuple(known[name] for name in names))


def from_arrow(head: str) -> str:
    """Return the INSERT that loads the Arrow rows which are passed with it."""
    return f"{head} SELECT * FROM {quote_identifier(INPUT_ROWS)}"


def multirow_inserts(head: str, rows: Sequence[Sequence[Any]], size: int) -> Iterator[tuple[str, list[Any]]]:
    """Yield INSERTs of up to `size` rows with their parameters. All but the last have the same text."""
    for start in range(0, len(rows), size):
        some = rows[start : start + size]
        marks = f"({', '.join('?' * len(some[0]))})"
        yield f"{head} VALUES {', '.join([marks] * len(some))}", list(chain.from_iterable(some))


def has_statement_trigger(context: Context, parts: InsertParts) -> bool:
    """Return whether a table of the INSERT's name has a statement-level trigger, which would notice batching."""
    triggers = triggers_of(context.gateway.catalog)
    return any(
        trigger.table[2] == fold(parts.name[-1]) and not trigger.parts.for_each_row for trigger in triggers
    )
