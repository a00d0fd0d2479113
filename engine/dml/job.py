"""Defines what both bulk load paths share: a job, its outcome, and some SQL.

`load.py` streams the rows as Arrow batches, and `staged_load.py` handles the types that Arrow would alter.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from ..catalog.objects import Table
from ..errors import NoShardError
from ..gateway.participants.interface import Write
from ..gateway.participants.placed_rows import shard_sql
from ..gateway.schema.columns import column_of
from ..gateway.shards.names import shard_table
from ..lazy import dataclass
from ..parser.returning import split_returning
from ..parser.sort_keys import sort_terms, time_position
from ..sharding.values import sql_literal
from ..storage.sorted_loads import load_order
from ..types import Column, Parameters, Row, quote_identifier
from .returning_order import hash_of

SHARD = "__duckraft_shard"
"""This extra column carries each row's shard number."""


@dataclass(frozen=True, slots=True)
class Load:
    """A `Load` describes a bulk insert. `query` returns exactly the `columns` of `table`, with their types.

    - `verb` is `INSERT INTO`, `INSERT OR REPLACE INTO` or similar, and `tail` has the ON CONFLICT and RETURNING
      clauses.
    - `identified_by` has the columns that identify RETURNING rows if a shard reorders them (`returning_order.py`).
    - `unique` has the key columns of an upsert. Of several rows with the same key, the first wins.
    - `has_condition` says that the upsert's WHERE may skip other rows too.
    - `row_offset` is the row offset for round robin, so that a small load continues where the last one ended.
    - `is_batch` and `reads_tables` are as in `WriteTarget`.
    """

    table: Table
    columns: tuple[str, ...]
    query: str
    parameters: Parameters = None
    verb: str = "INSERT INTO"
    target_alias: str = ""
    tail: str = ""
    returning: bool = False
    identified_by: tuple[str, ...] = ()
    unique: tuple[str, ...] = ()
    has_condition: bool = False
    row_offset: int = 0
    is_batch: bool = False
    reads_tables: bool = True

    @property
    def keeps_first(self) -> bool:
        """Return whether row order matters, because the first of several rows with the same key wins.

        As in DuckDB, that is guaranteed within one batch, but not across row groups.
        """
        return self.verb != "INSERT INTO" or self.tail[:2].upper() == "ON"

    @property
    def order_by(self) -> str:
        """Return the clause that sorts the rows for a shard, or "" if it has no sort key or their order matters."""
        is_reordered = not (self.keeps_first or self.returning or self.table.is_distributed)
        key, columns = self.table.sort_key, self._typed_columns
        terms = sort_terms(key, columns) if is_reordered else []
        return load_order(terms, time_position(key, columns)) if terms else ""

    @property
    def _typed_columns(self) -> list[Column]:
        """Return the loaded columns with their types."""
        return [Column(name, column_of(self.table, name).type) for name in self.columns]

    @property
    def write(self) -> Write:
        """Return the INSERT that each shard runs. It sorts the rows, unless their order matters."""
        conflict = split_returning(self.tail)[0]
        names = ", ".join(map(quote_identifier, self.columns))
        ending = self.order_by or conflict

        def sql(shard: int, rows: str) -> str:
            target = shard_table(self.table, shard) + self.target_alias
            return f"{self.verb} {target} ({names}) SELECT * FROM {rows} {ending}".rstrip()

        returning = self.tail[len(conflict) :].rstrip() + (
            f", {hash_of(self.identified_by)}" if self.identified_by else ""
        )
        return Write(self.table, sql, self._typed_columns, self.parameters, returning, self.keeps_first)

    def in_lock_order(self, shards: Iterable[int]) -> list[int]:
        """Sort shard numbers in locking order: by replication group name for a distributed table, else by number."""
        return sorted(shards, key=self.table.groups.__getitem__ if self.table.groups else None)

    def numbered_query(self, placement: str | None = None) -> str:
        """Return the SQL of the rows to load, with each row's shard number, or NULL for none, as the last column.

        `placement` is an optional select item to put before it.
        """
        added = filter(None, (placement, f"CAST({shard_sql(self.table)} AS USMALLINT) AS {SHARD}"))
        return f"SELECT *, {', '.join(added)} FROM ({self.query}\n)"


@dataclass(frozen=True, slots=True)
class LoadResult:
    """`LoadResult` is the outcome of a load: its row count, and the rows and columns of RETURNING.

    `lost` counts the rows that were skipped because an earlier row had the same key.
    """

    count: int
    returned: list[Row]
    columns: Sequence[Column]
    lost: int = 0


def no_shard_error(table: Table, key: Sequence[Any]) -> NoShardError:
    """Return the error for a row that belongs to no shard. `key` has its values in shard key order."""
    named = ", ".join(
        f"{name} = {sql_literal(value)}" for name, value in zip(table.shard_key, key, strict=True)
    )
    last = "a final MAXVALUE range" if table.strategy.kind == "range" else "a DEFAULT SHARD"
    return NoShardError(
        f'no shard of table "{table.name}" found for row with {named}',
        detail=f"The table is defined with {table.strategy.clause()}.",
        hint=f"Add {last} to the table, or omit the row. No rows were changed.",
    )
