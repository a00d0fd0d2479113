"""A bulk load on either path: the job, its outcome, and the statements that both paths share.

Leaves to others: moving the rows (`load.py` as a stream of Arrow batches, `staged_load.py` for types that Arrow
changes).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from ...catalog.model import Table
from ...errors import NoShardError
from ...gateway.columns import column_of
from ...gateway.participants.interface import Write
from ...gateway.participants.placed_rows import shard_sql
from ...gateway.shards.names import shard_table
from ...lazy import dataclass
from ...parser.returning import split_returning
from ...parser.sort_keys import order_by, sort_terms
from ...sharding.values import sql_literal
from ...types import Column, Parameters, Row, quote_identifier
from .returning_order import hash_of

SHARD = "__duckraft_shard"
"""The column that carries a row's shard number beside the columns of the query."""


@dataclass(frozen=True, slots=True)
class Load:
    """What to load. query: gives exactly the columns `columns` of `table`, already of their types.

    dealt: how many rows a spread table has already, so that small loads go on where the last one ended.
    tail: `ON CONFLICT …` and `RETURNING …`, as in INSERT. verb: `INSERT INTO`, `INSERT OR REPLACE INTO`, ….
    told_by: the columns that tell the rows of RETURNING apart where a shard mixes them up, see `returning_order.py`.
    unique: where rows in conflict change others, the columns of the key; of several rows with one, the first counts.
    has_condition: whether others may be left out as well. is_batch, reads_tables: as in `WriteTarget`.
    handed: the select list of the user's query, if that reads nothing but the rows that were handed in.
    """

    table: Table
    columns: tuple[str, ...]
    query: str
    parameters: Parameters = None
    verb: str = "INSERT INTO"
    target_alias: str = ""
    tail: str = ""
    returning: bool = False
    told_by: tuple[str, ...] = ()
    unique: tuple[str, ...] = ()
    has_condition: bool = False
    dealt: int = 0
    is_batch: bool = False
    reads_tables: bool = True
    handed: str = ""

    @property
    def keeps_first(self) -> bool:
        """Whether the order of the rows decides: of those with one key, the first is inserted.

        As in DuckDB, that is certain for what it reads in one go, and not from one row group to the next.
        """
        return self.verb != "INSERT INTO" or self.tail[:2].upper() == "ON"

    @property
    def write(self) -> Write:
        """The INSERT that each shard runs for its rows. It sorts them, unless their order matters."""
        conflict = split_returning(self.tail)[0]
        names = ", ".join(map(quote_identifier, self.columns))
        columns = [Column(name, column_of(self.table, name).type) for name in self.columns]
        is_reordered = not (self.keeps_first or self.returning or self.table.is_distributed)
        terms = sort_terms(self.table.sort_key, columns) if is_reordered else []

        def sql(shard: int, rows: str) -> str:
            target = shard_table(self.table, shard) + self.target_alias
            ending = order_by(terms) if terms else conflict
            return f"{self.verb} {target} ({names}) SELECT * FROM {rows} {ending}".rstrip()

        returning = self.tail[len(conflict) :] + (f", {hash_of(self.told_by)}" if self.told_by else "")
        return Write(self.table, sql, columns, self.parameters, returning, self.keeps_first)

    def in_lock_order(self, shards: Iterable[int]) -> list[int]:
        """Sort shards of the table. Replication groups are locked in the order of their names."""
        return sorted(shards, key=self.table.groups.__getitem__ if self.table.groups else None)

    def numbered_query(self, placement: str | None = None) -> str:
        """The query with each row's shard number last, NULL for a row without a shard. placement: goes before it."""
        added = filter(None, (placement, f"CAST({shard_sql(self.table)} AS USMALLINT) AS {SHARD}"))
        return f"SELECT *, {', '.join(added)} FROM ({self.query}\n)"


@dataclass(frozen=True, slots=True)
class Loaded:
    """What was loaded: the number of rows, and what RETURNING gave, with its columns.

    lost: how many rows did not count, because one before them had their key.
    """

    count: int
    returned: list[Row]
    columns: Sequence[Column]
    lost: int = 0


def no_shard(table: Table, key: Sequence[Any]) -> NoShardError:
    """The error for a row whose key no shard takes. key: its values, in the order of the shard key."""
    named = ", ".join(
        f"{name} = {sql_literal(value)}" for name, value in zip(table.shard_key, key, strict=True)
    )
    last = "a final MAXVALUE range" if table.strategy.kind == "range" else "a DEFAULT SHARD"
    return NoShardError(
        f'no shard of table "{table.name}" found for row with {named}',
        detail=f"The table is defined with {table.strategy.clause()}.",
        hint=f"Add {last} to the table, or omit the row. No rows were changed.",
    )
